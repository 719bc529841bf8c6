"""Tests the order of turns, the warm-up, the table, and the reading of the output of Kafka's tools."""

import io
import tempfile
import unittest
from contextlib import redirect_stderr
from itertools import groupby
from pathlib import Path
from unittest.mock import Mock, patch

from . import comparison
from .comparison import Comparison, is_warm
from .processes import Failure
from .results import Results, table
from .rows import Row, consumer_rate, producer_totals, select


class ComparisonTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.file = Path(folder.name) / "results.csv"

    def run_counting(self, values: list[float], most_warm_ups: int) -> Comparison:
        """Runs two rounds of a row that yields these values."""
        rest = iter(values)
        run = Comparison({"waymark": Mock(), "kafka-default": Mock()}, Results(self.file), 2, 1, most_warm_ups)
        with patch.object(comparison, "settle"), redirect_stderr(io.StringIO()):
            run.run_stage([Row("row", lambda _cluster, _secs: {"read": next(rest)}, ("read",))])
        return run

    def test_kafka_is_warm_once_the_last_two_rounds_agree_in_every_measure(self) -> None:
        self.assertFalse(is_warm([{"a": 100}]))
        self.assertFalse(is_warm([{"a": 0}, {"a": 0}]))
        self.assertTrue(is_warm([{"a": 10}, {"a": 100}, {"a": 109}]))
        self.assertFalse(is_warm([{"a": 100}, {"a": 100}, {"a": 89}]))
        self.assertFalse(is_warm([{"a": 100, "b": 1}, {"a": 100, "b": 2}]))

    def test_the_systems_take_turns_in_rotating_order_after_the_warm_up(self) -> None:
        run = self.run_counting([10, 50, 52, 1, 2, 3, 4], most_warm_ups=6)
        expected = {"kafka-warm-up": [10, 50, 52], "waymark": [1, 4], "kafka-default": [2, 3]}
        self.assertEqual(Results(self.file).earlier, {"read": expected})
        self.assertEqual(run.warm_ups, ["`row` 3"])

    def test_a_warm_up_that_reaches_its_limit_says_so(self) -> None:
        run = self.run_counting([10, 50, 1, 2, 3, 4], most_warm_ups=2)
        self.assertEqual(run.warm_ups, ["`row` 2 (no two agreed)"])

    def test_only_kafka_rehearses_a_row_and_only_before_its_first_round(self) -> None:
        kafka, calls = Mock(), Mock()
        calls.measure.return_value = {"read": 1}
        run = Comparison({"waymark": Mock(), "kafka-default": kafka}, Results(self.file), 1, 5, most_warm_ups=6)
        with patch.object(comparison, "settle"), redirect_stderr(io.StringIO()):
            run.run_stage([Row("row", calls.measure, ("read",), rehearse=calls.rehearse)])
        self.assertEqual([name for name, *_ in calls.mock_calls], ["rehearse", *4 * ["measure"]])
        calls.rehearse.assert_called_once_with(kafka, 5)

    def test_kafka_is_suspended_only_for_the_turns_of_another_system(self) -> None:
        both, row = Mock(), Row("row", lambda _cluster, _secs: {"read": 1})
        clusters = {"waymark": both.waymark, "kafka-default": both.kafka, "kafka-fsync": both.kafka}
        with patch.object(comparison, "settle"), redirect_stderr(io.StringIO()):
            Comparison(clusters, Results(self.file), 1, 1, 0).run_stage([row])
        steps = (name for name, *_ in both.mock_calls if name.endswith(".prepare") or name == "kafka.suspend")
        self.assertEqual([name for name, _ in groupby(steps)], ["kafka.suspend", "waymark.prepare", "kafka.prepare"])

    def test_a_run_replaces_only_its_own_measures(self) -> None:
        self.file.write_text("measure,system,round 1,round 2\nread,before,1,2\nother,waymark,333488,4\n")
        Results(self.file).add("waymark", {"read": 5.12345})
        lines = ["measure,system,round 1,round 2", "read,waymark,5.123,", "other,waymark,333488,4"]
        self.assertEqual(self.file.read_text().splitlines(), lines)

    def test_the_table_has_medians_ranges_and_ratios(self) -> None:
        header, _, read, restart = table(
            {
                "restart": {"waymark": [3], "before": [4]},
                "read": {"kafka-warm-up": [1], "kafka-default": [100], "before": [400], "waymark": [900, 150, 200]},
            }
        )
        self.assertEqual(
            header, "| measure | waymark | before | kafka-default | waymark ÷ before | waymark ÷ kafka-default |"
        )
        self.assertEqual(read, "| `read`, MB/s | 200 (150–900) | 400 | 100 | 0.50 | 2.00 |")
        self.assertEqual(restart, "| `restart`, MB/s | 3.00 | 4.00 | – | 0.75 | – |")

    def test_without_an_older_program_ratios_are_to_the_first(self) -> None:
        self.assertEqual(next(table({"read": {"b": [1], "a": [2]}})), "| measure | b | a | a ÷ b |")

    def test_memory_brings_along_the_rows_before_it(self) -> None:
        self.assertEqual([len(stage) for stage in select(["txn", "memory"])], [6, 1])

    def test_the_producer_counts_by_its_summary_or_by_its_progress_if_it_was_cut_short(self) -> None:
        progress = "100 records sent, 50.0 records/sec\n300 records sent, 300.0 records/sec\n"
        summary = "900 records sent, 100.0 records/sec (0.1 MB/sec), 5 ms avg latency, 9 ms 99th, 9 ms 99.9th.\n"
        self.assertEqual(producer_totals(progress + summary, 900), (900, 9))
        self.assertEqual(producer_totals(progress, 900), (400, 3))
        for output in ("", progress + summary, progress + "TimeoutException"):
            self.assertRaises(Failure, producer_totals, output, 901)

    def test_a_consumer_that_misses_records_fails(self) -> None:
        output = "start.time, data.consumed.in.nMsg, fetch.nMsg.sec\n12:00:00, 900, 1000.0\n"
        self.assertAlmostEqual(consumer_rate(output, 900), 1.024)
        self.assertRaises(Failure, consumer_rate, output, 901)
        self.assertRaises(Failure, consumer_rate, "", 900)
