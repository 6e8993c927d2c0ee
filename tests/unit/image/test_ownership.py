"""Run by image.test.ts."""

import sys
import unittest
from unittest import mock

with mock.patch.dict(sys.modules, psycopg2=mock.MagicMock(), yaml=mock.MagicMock()):  # which only the image has
    import ownership
    from ownership import OWNER_TIMEOUT, is_free, is_replaced


class Owner(unittest.TestCase):
    def test_a_repository_is_free_without_an_owner_for_its_owner_and_after_long_silence(self) -> None:
        now = 1_000_000
        for marker, expected in [
            ({}, True),
            ({"cluster": "own", "at": now}, True),
            ({"cluster": "other", "at": now - 60}, False),
            ({"cluster": "other", "at": now + 3600}, False),  # its clock is ahead
            ({"cluster": "other", "at": now - OWNER_TIMEOUT - 1}, True),
        ]:
            with self.subTest(marker=marker):
                self.assertEqual(is_free(marker, "own", now), expected)

    def test_only_another_folder_at_the_same_path_is_taken_for_a_missing_disk(self) -> None:
        share = {"folder": "/mnt/nas", "inode": 2}
        for previous, folder, expected in [
            (share, {"folder": "/mnt/nas", "inode": 917}, True),
            (share, share, False),
            (share, {"folder": "/mnt/new", "inode": 917}, False),
            (share, {"folder": "", "inode": ""}, False),  # a bucket or a volume
            (share, {}, False),  # its container just begins
            ({}, share, False),
        ]:
            with self.subTest(previous=previous, folder=folder):
                self.assertEqual(is_replaced(previous, folder, {}), expected)

    def test_a_copy_of_the_last_folder_is_taken_but_not_what_a_move_has_left_below_the_mount_point(self) -> None:
        previous, folder = {"folder": "/mnt/nas", "inode": 2}, {"folder": "/mnt/nas", "inode": 917}
        for written_in, expected in [({"inode": 2}, False), ({"inode": 917}, True), ({}, False)]:
            with self.subTest(written_in=written_in):
                self.assertEqual(is_replaced(previous, folder, {"cluster": "own", "at": 1, **written_in}), expected)


if __name__ == "__main__":
    unittest.main()


class Partners(unittest.TestCase):
    def claim(self, marker: dict, own: str, certificate: str) -> tuple[bool, dict]:
        with mock.patch.multiple(ownership, has_standby=lambda: True, read_text=lambda _: certificate):
            return ownership.shared_ownership(marker, own)

    def test_only_containers_that_have_had_the_same_certificate_share_a_repository(self) -> None:
        _, marker = self.claim({}, "main", "first")
        self.assertFalse(self.claim(marker, "stranger", "other")[0])
        is_partner, marker = self.claim(marker, "standby", "first")
        self.assertTrue(is_partner)
        _, marker = self.claim(marker, "main", "rotated")
        self.assertTrue(self.claim(marker, "standby", "first")[0])
