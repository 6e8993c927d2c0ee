"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(
    sys.modules, psycopg2=mock.MagicMock(), psutil=mock.MagicMock(), yaml=mock.MagicMock()
):  # which only the image has
    import backup_service
    import backup_status
    import last_scan
    import recovery_window
    import take_backup
    import wal

DAMAGED = "WARN: invalid page checksum found in file pg-2:/data/base/5/6 at page 0"


class Window(unittest.TestCase):
    def scan(self, files: list[int], first_retained: int | None, fork: int = 0) -> tuple[int | None, list[str]]:
        """The repository has one backup, which needs segment 3. `files` are of timeline 1, which ends in `fork`."""
        archive = dict.fromkeys(("start", "stop"), "000000010000000000000003")
        backup = {"label": "F", "reference": None, "timestamp": {"stop": 100}, "archive": archive}
        history = wal.History(2, ((1, fork * wal.SEGMENT + 8),)) if fork else wal.History(1)
        primary = recovery_window.PrimaryState(history.timeline, first_retained) if first_retained else None
        with mock.patch.multiple(
            recovery_window,
            info=lambda _: {"backup": [backup], "monthly": []},
            wal_files=lambda _: {wal.file_name(1, each): each for each in files},
            read_history=lambda *_: history,
        ):
            scan = recovery_window.scan_repository("shop", primary)
        return scan["since"], scan["missing"]

    def test_wal_that_the_primary_has_yet_to_archive_is_not_missing(self) -> None:
        self.assertEqual(self.scan([3, 4], 5), (100, []))
        self.assertEqual(self.scan([3, 4, 7], 5), (100, []))

    def test_an_archive_that_ends_too_early_has_no_window(self) -> None:
        self.assertEqual(self.scan([3, 4], 6), (None, ["1 WAL file is missing, 0000000000000005"]))
        self.assertEqual(self.scan([], None), (None, ["1 WAL file is missing, 0000000000000003"]))

    def test_a_file_of_the_previous_timeline_does_not_fill_a_gap(self) -> None:
        self.assertEqual(self.scan([3, 4, 5], 5, fork=5), (100, []))
        self.assertEqual(self.scan([3, 4, 5], 6, fork=5), (None, ["1 WAL file is missing, 0000000000000005"]))

    def test_an_old_scan_or_one_of_another_repository_does_not_count(self) -> None:
        scan = {"location": "here", "expires": 200}
        for now, location, expected in ((199, "here", scan), (201, "here", {}), (199, "there", {})):
            with (
                mock.patch.object(last_scan, "read_state", return_value=scan),
                mock.patch.object(last_scan, "location", return_value=location),
                mock.patch.object(last_scan.time, "monotonic", return_value=now),
            ):
                self.assertEqual(last_scan.read_scan("shop"), expected)


class Service(unittest.TestCase):
    def test_a_failure_is_retried_even_if_its_state_was_cleared_or_never_written(self) -> None:
        for error in (take_backup.Failure("refused"), OSError("no state")):
            with (
                mock.patch.multiple(backup_service, attempt=mock.Mock(side_effect=error), read_state=lambda _: {}),
                mock.patch("builtins.print"),
            ):
                self.assertEqual(backup_service.run_due_work("shop", {}), 5)


class Source(unittest.TestCase):
    def run_backup(self, *answers: str | Exception) -> list[str]:
        """The pgBackRest commands after its first backup."""
        pgbackrest = mock.Mock(side_effect=[*answers, "", ""])
        listed = [{"backup": [{"label": label, "type": "full"}]} for label in ("first", "second")]
        with (
            mock.patch.object(take_backup, "pgbackrest", pgbackrest),
            mock.patch.object(take_backup, "raw_info", side_effect=listed),
        ):
            take_backup.run_backup("shop", "diff", [], lambda _: None)
        return [" ".join(each for each in call.args[1:] if "--log" not in each) for call in pgbackrest.mock_calls[1:]]

    def test_a_sound_standby_spares_the_primary(self) -> None:
        self.assertEqual(self.run_backup(""), [])
        self.assertRaises(take_backup.Failure, self.run_backup, take_backup.Failure("No space left on device"))

    def test_one_that_lags_is_passed_over(self) -> None:
        late = take_backup.Failure("timeout before standby replayed to 0/4E000028")
        self.assertEqual(self.run_backup(late), ["backup --type=diff --backup-standby=n"])

    def test_the_remains_of_a_later_full_backup_lead_to_a_full_one(self) -> None:
        refused = take_backup.Failure("new backup label 'A_C' is not later than latest backup label 'B'")
        self.assertEqual(self.run_backup(refused), ["backup --type=full"])

    def test_a_damaged_backup_goes_only_for_a_sound_one(self) -> None:
        again = "backup --type=full --backup-standby=n"
        named = "annotate --set=second --annotation=avoided=pg-2:/data/base/5/6"
        self.assertEqual(self.run_backup(DAMAGED, ""), [again, named, "expire --set=first"])
        self.assertEqual(self.run_backup(DAMAGED, DAMAGED), [again])


class DiskSpace(unittest.TestCase):
    def free_disk_space(self, before: int, after: int) -> list[str]:
        """The pgBackRest commands, with so many bytes free before and after them."""
        pgbackrest = mock.Mock()
        usage = lambda _: mock.Mock(free=after if pgbackrest.called else before)
        with (
            mock.patch.object(take_backup, "pgbackrest", pgbackrest),
            mock.patch.object(take_backup, "REPOSITORY", "/"),
            mock.patch.object(take_backup, "expire_monthly"),
            mock.patch.object(take_backup.shutil, "disk_usage", usage),
            mock.patch.object(take_backup, "raw_info", return_value={"backup": [{}]}),
        ):
            take_backup.free_disk_space("shop", lambda _: None)
        return [call.args[1] for call in pgbackrest.mock_calls]

    def test_what_has_expired_leaves_a_full_repository_before_a_backup(self) -> None:
        self.assertEqual(self.free_disk_space(take_backup.MIN_FREE, take_backup.MIN_FREE), [])
        self.assertEqual(self.free_disk_space(0, take_backup.MIN_FREE), ["expire"])

    def test_one_that_stays_full_is_a_fault_of_its_own(self) -> None:
        with self.assertRaises(take_backup.Failure) as raised:
            self.free_disk_space(0, 1000)
        self.assertEqual(raised.exception.code, "full")


class Remembered(unittest.TestCase):
    def missing(self, earlier: list[str], now: list[str], files: int = 5) -> list[str]:
        notes = {"shop": {}, "shop.look": {"newest": "first", "missing": earlier, "lead": [2, 5]}}
        with mock.patch.multiple(
            backup_status,
            read_schedule=lambda: {"stanzas": ["shop"]},
            read_state=notes.get,
            local_record=lambda _: {},
            read_scan=lambda _: notes["shop.look"],
            info=lambda _: {"monthly": [], "archive": [{"min": wal.file_name(1, 1), "max": wal.file_name(1, files)}]},
            newest_label=lambda _: "first",
            scan_location=lambda *_: {"missing": now},
            **dict.fromkeys(
                ("require_reachable", "newest_wal", "archived_at", "read_conflict", "read_record"), lambda *_: None
            ),
        ):
            return backup_status.describe_all()["shop"]["missing"]

    def test_a_scan_with_missing_files_is_repeated_before_it_is_reported(self) -> None:
        self.assertEqual(self.missing(["1 WAL file"], []), [])
        self.assertEqual(self.missing(["1 WAL file"], ["2 WAL files"]), ["2 WAL files"])

    def test_a_large_archive_is_never_listed_for_a_report(self) -> None:
        self.assertEqual(self.missing(["1 WAL file"], [], files=130_000), ["1 WAL file"])

    def test_otherwise_the_last_scan_is_enough(self) -> None:
        self.assertEqual(self.missing([], ["1 WAL file"]), [])


if __name__ == "__main__":
    unittest.main()
