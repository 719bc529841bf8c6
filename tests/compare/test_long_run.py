"""Tests the verdict of the long run, and its count of disk use."""

import os
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path

from .long_run import MOST_RETAINED_BYTES, drifts, retained_bytes
from .processes import Failure, disk_mb


def is_level(value_at: Callable[[int], float]) -> bool:
    (drift,) = drifts([{"second": second, "memory": value_at(second)} for second in range(5, 1801, 5)], 1800)
    return drift.is_level()


class LongRunTest(unittest.TestCase):
    def test_only_the_second_five_minutes_and_the_last_count(self) -> None:
        self.assertTrue(is_level(lambda second: 100 if 300 < second <= 600 or second > 1500 else 9999))

    def test_a_change_of_more_than_a_fifth_fails_in_either_direction(self) -> None:
        self.assertTrue(is_level(lambda second: 119 if second > 1500 else 100))
        self.assertFalse(is_level(lambda second: 121 if second > 1500 else 100))
        self.assertFalse(is_level(lambda second: 79 if second > 1500 else 100))

    def test_a_load_that_never_ran_fails(self) -> None:
        self.assertFalse(is_level(lambda _: 0))

    def test_a_run_that_ended_early_has_no_verdict(self) -> None:
        self.assertRaises(Failure, drifts, [{"second": 400, "memory": 1}], 1800)

    def test_a_short_run_retains_less(self) -> None:
        self.assertEqual(retained_bytes(60_000, 1800), MOST_RETAINED_BYTES)
        self.assertEqual(retained_bytes(60_000, 60), 25_600_000)

    def test_a_file_with_two_links_counts_once(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "a").write_bytes(os.urandom(1_000_000))
            os.link(folder / "a", folder / "b")
            self.assertAlmostEqual(disk_mb(folder), 1, delta=0.2)
