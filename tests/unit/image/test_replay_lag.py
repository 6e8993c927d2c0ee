import math
import unittest

from replay_lag import ReplayLag


def lags(*samples: tuple[int, int, float]) -> list[float]:
    """Each sample has the primary's position, the replayed position and the time."""
    lag = ReplayLag()
    return [lag.measure(*each) for each in samples]


class Lag(unittest.TestCase):
    def test_an_idle_primary_causes_no_lag_even_at_its_next_write(self) -> None:
        self.assertEqual(lags((10, 10, 0), (10, 10, 3600), (20, 10, 3601)), [0, 0, 0])

    def test_the_lag_is_the_age_of_the_oldest_position_that_is_not_replayed(self) -> None:
        self.assertEqual(lags((10, 10, 0), (20, 10, 1), (30, 15, 5), (40, 20, 7), (40, 40, 9)), [0, 0, 4, 2, 0])

    def test_a_standby_that_starts_behind_lags_until_it_has_what_the_primary_had_then(self) -> None:
        self.assertEqual(lags((50, 10, 0), (60, 40, 1), (70, 50, 2)), [math.inf, math.inf, 1])

    def test_wal_that_a_failover_has_lost_is_not_awaited(self) -> None:
        self.assertEqual(lags((10, 10, 0), (90, 10, 1), (12, 12, 30)), [0, 0, 0])
