import unittest

from site_lag import SiteLag


class Lag(unittest.TestCase):
    def test_counts_from_the_oldest_wal_that_is_not_replayed(self) -> None:
        lag = SiteLag()
        for now, written, replayed, expected in [
            (0, 100, [0], None),  # still cloning
            (10, 100, [100, 50], (0, 0)),
            (20, 100, [], (0, 0)),  # the link is broken, but nothing is written
            (30, 200, [], (0, 100)),
            (40, 300, [], (10, 200)),
            (55, 300, [200], (15, 100)),
            (60, 300, [300], (0, 0)),
        ]:
            lag.update(written, replayed, now)
            self.assertEqual(lag.seconds_and_bytes, expected)
