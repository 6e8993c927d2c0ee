import unittest

from faults import FaultTimer, find_faults
from thresholds import Sample, parse_samples


class Labels(unittest.TestCase):
    def test_a_value_is_read_as_it_was_before_it_was_escaped(self) -> None:
        (sample,) = parse_samples(r'queue{statement="alter table \"User\"\nadd \\n"} 1')
        self.assertEqual(sample.labels, {"statement": 'alter table "User"\nadd \\n'})


class DuringAnUpgrade(unittest.TestCase):
    def test_a_container_that_a_step_replaces_is_reported_only_if_it_stays_away(self) -> None:
        now = [0.0]
        timer = FaultTimer(lambda: now[0])
        primary = [Sample("patroni_primary", {}, 1), Sample("patroni_postgres_running", {}, 1)]
        scraped = {"pg-1": primary, "pg-2": None, "backup-other": None}
        config = {"nodes": ["pg-1", "pg-2"], "entrances": [], "limits": [], "planned": ["backup-other"]}

        def reported_at(seconds: float) -> list[str]:
            now[0] = seconds
            return [each.text for each in timer(find_faults(scraped, config))]

        self.assertEqual(reported_at(0), [])
        self.assertEqual(reported_at(130), ["pg-2 does not answer"])
        self.assertEqual(reported_at(300), ["backup-other does not answer", "pg-2 does not answer"])
