"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    from proof import explain

FOUND = """btree index "app.public.names_name":
    ERROR:  item order invariant violated for index "names_name"
    DETAIL:  Lower index tid=(1,1) (points to heap tid=(0,8)) higher index tid=(1,2).
btree index "app.Sales.by name":
    ERROR:  item order invariant violated for index "by name"
"""
SAID = """WARNING:  collation "de-DE-x-icu" has version mismatch
HINT:  Rebuild all objects affected by this collation and run ALTER COLLATION pg_catalog."de-DE-x-icu" REFRESH VERSION, or
"""


class Explained(unittest.TestCase):
    def test_a_fault_of_the_live_database_names_the_index_and_its_remedy(self) -> None:
        failure = explain(FOUND, SAID)
        said = str(failure)
        self.assertEqual(failure.code, "live database")
        self.assertIn("live database", said)
        self.assertIn('"app.public.names_name": item order invariant violated', said)
        self.assertIn("in app: reindex index public.names_name; then ", said)
        self.assertIn('reindex index "Sales"."by name"', said)
        self.assertIn('ALTER COLLATION pg_catalog."de-DE-x-icu" REFRESH VERSION', said)

    def test_a_damaged_table_has_no_such_remedy(self) -> None:
        found = 'heap table "app.public.t", block 0, offset 1:\n    xmin 5 precedes relation freeze threshold\n'
        said = str(explain(found, ""))
        self.assertIn("precedes relation freeze threshold", said)
        self.assertNotIn("reindex", said)

    def test_whatever_else_fails_is_passed_on(self) -> None:
        failure = explain("", "pg_amcheck: error: connection refused")
        self.assertEqual((str(failure), failure.code), ("pg_amcheck: pg_amcheck: error: connection refused", None))


if __name__ == "__main__":
    unittest.main()
