"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(
    sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock(), yaml=mock.MagicMock()
):  # which only the image has
    import restore_test
    from restore_test import Failure, RestorePoint, explain_amcheck

FOUND = """btree index "app.public.names_name":
    ERROR:  item order invariant violated for index "names_name"
    DETAIL:  Lower index tid=(1,1) (points to heap tid=(0,8)) higher index tid=(1,2).
btree index "app.Sales.by name":
    ERROR:  item order invariant violated for index "by name"
"""
SAID = """WARNING:  collation "de-DE-x-icu" has version mismatch
HINT:  Rebuild all objects affected by this collation and run ALTER COLLATION pg_catalog."de-DE-x-icu" REFRESH VERSION, or
"""


class RestoredCopy(unittest.TestCase):
    """The primary had 200,000 rows at the restore point."""

    def judge(self, rows: int, quiet: bool = True, amcheck: int = 0, checksums: Failure | None = None) -> None:
        replaced = {
            **dict.fromkeys(("restore", "stop", "run_in_each_database"), mock.Mock()),
            "query_restored": lambda *_, **__: [str(rows)],
            "execute": lambda *_: mock.Mock(returncode=amcheck, stdout=FOUND, stderr=""),
            "run": mock.Mock(side_effect=checksums),
        }
        backup = {"archive": {"start": "0" * 7 + "1" + "0" * 16}, "info": {"size": 1}}
        with mock.patch.multiple(restore_test, **replaced):
            restore_test.restore_copy(
                "shop",
                backup,
                RestorePoint("point", 1, 3, "app", {"orders": 200_000}, {"orders": "id"}, quiet),
                mock.Mock(),
            )

    def test_has_exactly_as_many_if_no_client_wrote(self) -> None:
        self.judge(200_000)
        self.assertRaisesRegex(Failure, "orders has 199999 rows instead of 200000", self.judge, 199_999)

    def test_has_nearly_as_many_if_clients_wrote(self) -> None:
        self.judge(197_000, quiet=False)
        self.assertRaises(Failure, self.judge, 196_999, quiet=False)

    def test_has_no_damaged_index_or_page(self) -> None:
        self.assertRaisesRegex(Failure, "names_name", self.judge, 200_000, amcheck=2)
        self.assertRaisesRegex(Failure, "checksum", self.judge, 200_000, checksums=Failure("wrong checksum"))


class Explained(unittest.TestCase):
    def test_a_fault_of_the_live_database_names_the_index_and_its_remedy(self) -> None:
        failure = explain_amcheck(FOUND, SAID)
        output = str(failure)
        self.assertEqual(failure.code, "live database")
        self.assertIn("live database", output)
        self.assertIn('"app.public.names_name": item order invariant violated', output)
        self.assertIn("in app: reindex index public.names_name; then ", output)
        self.assertIn('reindex index "Sales"."by name"', output)
        self.assertIn('ALTER COLLATION pg_catalog."de-DE-x-icu" REFRESH VERSION', output)

    def test_a_damaged_table_has_no_such_remedy(self) -> None:
        found = 'heap table "app.public.t", block 0, offset 1:\n    xmin 5 precedes relation freeze threshold\n'
        output = str(explain_amcheck(found, ""))
        self.assertIn("precedes relation freeze threshold", output)
        self.assertNotIn("reindex", output)

    def test_whatever_else_fails_is_passed_on(self) -> None:
        failure = explain_amcheck("", "pg_amcheck: error: connection refused")
        self.assertEqual((str(failure), failure.code), ("pg_amcheck: pg_amcheck: error: connection refused", None))


if __name__ == "__main__":
    unittest.main()
