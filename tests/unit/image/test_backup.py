"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock()):  # which only the image has
    import backup

DAMAGED = "WARN: invalid page checksum found in file pg-2:/data/base/5/6 at page 0"


class Source(unittest.TestCase):
    def copy(self, *answers: str | Exception) -> list[str]:
        """What pgBackRest is told after its first backup."""
        pgbackrest = mock.Mock(side_effect=[*answers, "", ""])
        listed = [{"backup": [{"label": label, "type": "full"}]} for label in ("first", "second")]
        with (
            mock.patch.object(backup, "pgbackrest", pgbackrest),
            mock.patch.object(backup.repository, "described", side_effect=listed),
        ):
            backup.copy("shop", "diff", [], lambda _: None)
        return [" ".join(each for each in call.args[1:] if "--log" not in each) for call in pgbackrest.mock_calls[1:]]

    def test_a_sound_standby_spares_the_primary(self) -> None:
        self.assertEqual(self.copy(""), [])
        self.assertRaises(backup.Failure, self.copy, backup.Failure("No space left on device"))

    def test_one_that_lags_is_passed_over(self) -> None:
        late = backup.Failure("timeout before standby replayed to 0/4E000028")
        self.assertEqual(self.copy(late), ["backup --type=diff --backup-standby=n"])

    def test_a_damaged_backup_goes_only_for_a_sound_one(self) -> None:
        again = "backup --type=full --backup-standby=n"
        named = "annotate --set=second --annotation=avoided=pg-2:/data/base/5/6"
        self.assertEqual(self.copy(DAMAGED, ""), [again, named, "expire --set=first"])
        self.assertEqual(self.copy(DAMAGED, DAMAGED), [again])


if __name__ == "__main__":
    unittest.main()
