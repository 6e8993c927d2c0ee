import itertools
import unittest

from site_rule import Knowledge, Report, confirms, decide, may_write

PRIMARY = Report("pg-1", term=5, is_leader=True, is_writable=True, system="7")
STANDBY = Report("pg-3", term=5, is_standby=True, system="7", position=100)


class Decisions(unittest.TestCase):
    def test_of_two_primaries_only_the_lower_term_steps_down(self) -> None:
        newer = PRIMARY._replace(term=6)
        self.assertEqual(
            [decide(PRIMARY, newer), decide(newer, PRIMARY), decide(PRIMARY, PRIMARY)], ["follow", None, None]
        )

    def test_no_site_follows_a_replaced_primary_or_another_database(self) -> None:
        self.assertEqual(decide(STANDBY, PRIMARY), "follow")
        self.assertIsNone(decide(STANDBY, PRIMARY._replace(term=4)))
        self.assertIsNone(decide(PRIMARY, PRIMARY._replace(term=6, system="8")))

    def test_a_handover_promotes_only_its_candidate_once_and_with_all_wal(self) -> None:
        for to, lsn, term in itertools.product(("pg-3", "pg-4"), (99, 100), (5, 6)):
            stopped = Report("pg-1", term, handover={"to": to, "lsn": lsn}, is_standby=True)
            self.assertEqual(decide(STANDBY, stopped), "promote" if (to, lsn, term) == ("pg-3", 99, 6) else None)

    def test_only_a_standby_or_empty_site_of_no_higher_term_confirms(self) -> None:
        replies = [STANDBY, Report("pg-3", is_empty=True), STANDBY._replace(term=6), STANDBY._replace(is_standby=False)]
        self.assertEqual([confirms(PRIMARY, each) for each in replies], [True, True, False, False])

    def test_a_node_without_a_lease_confirms_nothing(self) -> None:
        self.assertFalse(confirms(PRIMARY, STANDBY._replace(has_lease=False)))


class Permission(unittest.TestCase):
    def test_a_restarted_site_waits_for_confirmation_unless_it_is_alone(self) -> None:
        asked = Knowledge(has_asked=True)
        self.assertFalse(may_write({"term": 5}, asked, None, 0))
        self.assertTrue(may_write({"term": 5}, Knowledge(confirmed_at=0), None, 999))
        self.assertTrue(may_write({"term": 5, "alone": True}, asked, 30, 999))

    def test_a_running_site_needs_the_link_only_with_fencing(self) -> None:
        running = Knowledge(has_seen_primary=True, confirmed_at=0)
        self.assertEqual(
            [may_write({"term": 5}, running, fencing, 40) for fencing in (None, 60, 30)], [True, True, False]
        )

    def test_a_higher_term_overrides_everything(self) -> None:
        self.assertFalse(may_write({"term": 5, "alone": True}, Knowledge(6, True, True, 0), None, 0))
