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


class Room(unittest.TestCase):
    def make_room(self, before: int, after: int) -> list[str]:
        """What pgBackRest is told, with so many bytes free before and after that."""
        pgbackrest = mock.Mock()
        usage = lambda _: mock.Mock(free=after if pgbackrest.called else before)
        with (
            mock.patch.object(backup, "pgbackrest", pgbackrest),
            mock.patch.object(backup, "REPOSITORY", "/"),
            mock.patch.object(backup.shutil, "disk_usage", usage),
            mock.patch.object(backup.repository, "described", return_value={"backup": [{}]}),
        ):
            backup.make_room("shop", lambda _: None)
        return [call.args[1] for call in pgbackrest.mock_calls]

    def test_what_has_expired_leaves_a_full_repository_before_a_backup(self) -> None:
        self.assertEqual(self.make_room(backup.ROOM, backup.ROOM), [])
        self.assertEqual(self.make_room(0, backup.ROOM), ["expire"])

    def test_one_that_stays_full_is_a_fault_of_its_own(self) -> None:
        with self.assertRaises(backup.Failure) as raised:
            self.make_room(0, 1000)
        self.assertEqual(raised.exception.code, "full")


class Remembered(unittest.TestCase):
    def missing(self, earlier: list[str], now: list[str]) -> list[str]:
        notes = {"shop": {}, "shop.look": {"newest": "first", "missing": earlier, "lead": [2, 5]}}
        repository = mock.Mock(newest_backup=lambda _: "first", look=lambda *_: {"missing": now})
        with mock.patch.multiple(
            backup,
            declared=lambda: {"stanzas": ["shop"]},
            noted=notes.get,
            info=lambda _: {},
            repository=repository,
            owner=mock.Mock(read_conflict=lambda _: None),
        ):
            return backup.describe_all()["shop"]["missing"]

    def test_what_was_missing_is_looked_for_again_before_it_is_told(self) -> None:
        self.assertEqual(self.missing(["1 WAL file"], []), [])
        self.assertEqual(self.missing(["1 WAL file"], ["2 WAL files"]), ["2 WAL files"])

    def test_otherwise_the_last_look_is_enough(self) -> None:
        self.assertEqual(self.missing([], ["1 WAL file"]), [])


if __name__ == "__main__":
    unittest.main()
