"""Tests the faults of the rows at a distance, their addresses, and the reading of their results."""

import signal
import sys
import tempfile
import time
import unittest
from pathlib import Path
from unittest.mock import Mock, call, patch

from . import distance, tools
from .clusters import Kafka
from .faults import Load, mostly_stopped
from .processes import PATIENCE, Failure, run
from .results import table


class DistanceTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)

    def test_the_rows_of_a_stage_agree_in_their_clusters(self) -> None:
        for stage in distance.STAGES:
            self.assertEqual(len({(row.round_trip_ms, row.includes_kafka) for row in stage}), 1)

    def test_only_brokers_at_a_distance_call_the_relay(self) -> None:
        kafka = Kafka(self.folder, 17000)
        self.assertNotIn("PEER", kafka.listeners(1))
        kafka.set_round_trip(30)
        self.assertIn("advertised.listeners=PLAINTEXT://127.0.0.1:17041,PEER://127.0.0.1:17047", kafka.listeners(1))

    def test_the_marker_slows_both_kinds_of_sync(self) -> None:
        cluster = Kafka(self.folder, 17000)
        cluster.set_round_trip(2)
        marker = cluster.slow_syncs_marker(1)
        marker.touch()
        script = "import os, sys, time; file = open(sys.argv[1]); began = time.monotonic();"
        script += "os.fsync(file); os.fdatasync(file); print(time.monotonic() - began)"
        self.addCleanup(tools.slow_syncs_library.cache_clear)
        with patch.object(tools, "TARGET", self.folder):
            took = run([*cluster.launcher(1), sys.executable, "-c", script, marker], PATIENCE)
        self.assertGreaterEqual(float(took), 0.6)

    def test_a_stopped_node_runs_again_after_a_failure(self) -> None:
        node = Mock()
        with self.assertRaises(Failure), mostly_stopped(node):
            while not node.send_signal.called:
                time.sleep(0.01)
            raise Failure
        self.assertEqual(node.send_signal.mock_calls[-2:], [call(signal.SIGSTOP), call(signal.SIGCONT)])

    def test_a_load_that_ends_before_its_fault_fails(self) -> None:
        self.assertRaisesRegex(Failure, "before the fault", Load, ["true"], self.folder)
        self.assertRaisesRegex(Failure, "exit status 1", Load, ["false"], self.folder)

    def test_the_note_counts_whatever_the_exit_status(self) -> None:
        for script, expected in (("echo node 1 is slower than its peers; exit 4", True), ("echo healthy", False)):
            cluster = Mock(operator=Mock(return_value=["sh", "-c", script]))
            self.assertEqual(distance.has_health_note(cluster), expected)

    def test_the_table_counts_the_rounds_with_a_note(self) -> None:
        self.assertIn("| 2 of 3 |", list(table({"stopped-note": {"waymark": [1, 0, 1]}}))[-1])

    def test_the_wait_of_java_leaves_out_the_warm_up(self) -> None:
        output = "15 records sent, 1 ms avg latency, 900.00 ms max latency, 9 ms 99th.\n"
        self.assertRaises(Failure, distance.longest_java_wait, output)
        output += "10 steady state records sent, 1 ms avg latency, 120.00 ms max latency, 9 ms 99th.\n"
        self.assertEqual(distance.longest_java_wait(output), 120)
        self.assertRaises(Failure, distance.longest_java_wait, "org.apache.TimeoutException: late\n" + output)
