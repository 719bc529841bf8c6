"""Defines the rows with a round trip between the nodes: small loads, and one node in trouble."""

import re
import subprocess
import time
from pathlib import Path

from . import tools
from .clusters import NODES, Cluster, Figures, Waymark
from .faults import Load, mostly_stopped
from .processes import PATIENCE, Failure, last_lines, run, spawn, wait_until
from .rows import VALUE_BYTES, Row, tool_command

REGIONS_MS, ZONES_MS = 30, 2
TOPIC = "distant"
# Seconds of load before a fault.
CALM = 5
# Seconds that a cluster gets to notice a stopped node.
NOTICE = 15
# A fault outlasts the last send by at most so many seconds, so that a stalled load ends too.
OVERTIME = 15
DRAIN_RATE = 1000
HEALTH_NOTE = "slower than its peers"


def one(cluster: Cluster, secs: float) -> Figures:
    return {"far-one-p50": cluster.drive("one", secs, topic=TOPIC, warm_up="2s")["p50_ms"]}


def fleet(cluster: Cluster, secs: float) -> Figures:
    result = cluster.drive("fleet", secs, topic=TOPIC, clients=5, rate=500)
    return {"far-fleet-p50": result["p50_ms"], "far-fleet-p99": result["p99_ms"]}


def rate(cluster: Cluster, secs: float) -> Figures:
    return {"far-rate-p50": cluster.drive("rate", secs, topic=TOPIC, rate=1000)["p50_ms"]}


def transactions(cluster: Cluster, secs: float) -> Figures:
    # Twice as long, because there are so few.
    return {"far-transactions": cluster.drive("txn", 2 * secs, topic=TOPIC, warm_up="1s", clients=1)["per_second"]}


def commit(cluster: Cluster, secs: float) -> Figures:
    return {"far-commits": cluster.drive("commit", secs, topic=TOPIC, warm_up="1s")["per_second"]}


def leaderships(cluster: Cluster) -> dict[int, float]:
    counts = cluster.drive("leaders", topic=TOPIC)
    return {node: counts.get(str(node), 0) for node in NODES}


def busiest_node(cluster: Cluster) -> int:
    counts = leaderships(cluster)
    return max(NODES, key=lambda node: counts[node])


def start_driver(cluster: Cluster, mode: str, secs: float, warm_up: int = CALM, **options: object) -> Load:
    options |= {"topic": TOPIC, "secs": secs, "warm_up": f"{warm_up}s", "cue": f"{CALM}s"}
    return Load(cluster.driver_command(mode, options), cluster.folder)


def slow_syncs(cluster: Cluster, secs: float) -> Figures:
    marker = cluster.slow_syncs_marker(busiest_node(cluster))
    load = start_driver(cluster, "rate", 2 * secs, rate=20000)
    marker.touch()
    load.wait_at_most(2 * secs + OVERTIME)
    marker.unlink()
    return {"slow-syncs-wait": load.figures()["longest_wait_ms"]}


def has_health_note(cluster: Waymark) -> bool:
    """The note counts whether or not the cluster is healthy."""
    health = spawn(cluster.operator("health"), subprocess.PIPE, subprocess.STDOUT)
    wait_until("the check of health has ended", lambda: health.poll() is not None)
    return HEALTH_NOTE in health.communicate()[0]


def stopped_node(cluster: Cluster, secs: float) -> Figures:
    node = busiest_node(cluster)
    load = start_driver(cluster, "fleet", secs, CALM + NOTICE, clients=5, rate=1000)
    with mostly_stopped(cluster.nodes[node]):
        load.wait_at_most(NOTICE + secs + OVERTIME)
        note = {"stopped-note": float(has_health_note(cluster))} if isinstance(cluster, Waymark) else {}
    return {"stopped-p99": load.figures()["p99_ms"]} | note


def drain_and_undrain(cluster: Cluster, node: int, load: Load) -> None:
    assert isinstance(cluster, Waymark)
    run(cluster.operator("drain", node), PATIENCE)
    time.sleep(1)
    run(cluster.operator("undrain", node), PATIENCE)
    while not load.has_ended():
        if leaderships(cluster)[node]:
            return
        load.wait_at_most(1)
    raise Failure(f"the load has ended before node {node} led again; raise --secs:\n{last_lines(load.output())}")


def drain(cluster: Cluster, secs: float) -> Figures:
    node = busiest_node(cluster)
    load = start_driver(cluster, "rate", 2 * secs, rate=DRAIN_RATE)
    drain_and_undrain(cluster, node, load)
    return {"drain-wait": load.figures()["longest_wait_ms"]}


def longest_java_wait(output: str) -> float:
    """Reads the summary of kafka-producer-perf-test for the time after its warm-up."""
    summary = re.search(r"^\d+ steady state records sent, .* ([\d.]+) ms max latency, .*99th", output, re.MULTILINE)
    # The tool prints the stack trace of a failed record. Its log lines on retries begin otherwise.
    if not summary or re.search(r"^[\w.]+Exception", output, re.MULTILINE):
        raise Failure(f"kafka-producer-perf-test has failed to send records:\n{last_lines(output)}")
    return float(summary[1])


def drain_java(cluster: Cluster, secs: float) -> Figures:
    node = busiest_node(cluster)
    options = ["--topic", TOPIC, "--record-size", VALUE_BYTES, "--throughput", DRAIN_RATE, "--reporting-interval", 200]
    options += ["--warmup-records", CALM * DRAIN_RATE, "--num-records", round((CALM + 2 * secs) * DRAIN_RATE)]
    options += ["--command-property", "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"]
    load = Load(tool_command(cluster, "ProducerPerformance", *options), cluster.folder, "In steady state.")
    drain_and_undrain(cluster, node, load)
    return {"drain-java-wait": longest_java_wait(load.output())}


def drain_librdkafka(cluster: Cluster, secs: float) -> Figures:
    node = busiest_node(cluster)
    program = [tools.library("confluent-kafka") / "bin/python", Path(__file__).with_name("librdkafka_rate.py")]
    load = Load([*program, cluster.bootstrap, TOPIC, DRAIN_RATE, CALM, 2 * secs], cluster.folder)
    drain_and_undrain(cluster, node, load)
    return {"drain-librdkafka-wait": load.figures()["longest_wait_ms"]}


# Waymark remembers a slow node, so each such row has a stage, and thus a cluster, of its own.
STAGES = (
    (
        Row("one", one, ("far-one-p50",), round_trip_ms=REGIONS_MS),
        Row("fleet", fleet, ("far-fleet-p50",), round_trip_ms=REGIONS_MS),
        Row("rate", rate, ("far-rate-p50",), round_trip_ms=REGIONS_MS),
        Row("txn", transactions, ("far-transactions",), round_trip_ms=REGIONS_MS),
        Row("commit", commit, ("far-commits",), round_trip_ms=REGIONS_MS),
    ),
    (Row("slow-syncs", slow_syncs, ("slow-syncs-wait",), round_trip_ms=ZONES_MS),),
    (Row("stopped", stopped_node, round_trip_ms=ZONES_MS),),
    (
        Row("drain", drain, includes_kafka=False, round_trip_ms=ZONES_MS),
        Row("drain-java", drain_java, includes_kafka=False, round_trip_ms=ZONES_MS, library="kafka-tools"),
        Row(
            "drain-librdkafka",
            drain_librdkafka,
            includes_kafka=False,
            round_trip_ms=ZONES_MS,
            library="confluent-kafka",
        ),
    ),
)
NAMES = [row.name for stage in STAGES for row in stage]
