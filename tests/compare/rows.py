"""Defines the rows of the comparison: the load of each, and the measures that it yields."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from statistics import harmonic_mean, mean
from uuid import uuid4

from . import tools
from .clusters import Cluster, Figures, settle
from .processes import PATIENCE, Command, Failure, last_lines, run, wait_until

VALUE_BYTES = 1024
# Loads that end after a number of records get so many for each second of --secs.
PERF_TEST_RECORDS, READ_RECORDS, RESTART_RECORDS = 60_000, 200_000, 400_000
# Reading the topic takes one to three seconds, which is too short for one figure.
READ_PASSES, CONSUMER_PERF_TEST_PASSES = 8, 3
# Kafka's reads keep getting cheaper for so many passes, but too slowly for two consecutive rounds to disagree.
REHEARSED_READ_PASSES = 60


@dataclass(frozen=True)
class Row:
    name: str
    # Takes the cluster and the seconds that count.
    measure: Callable[[Cluster, float], Figures]
    # The measures that must agree in two rounds before Kafka counts as warm. Without any, the row has no warm-up.
    steady: tuple[str, ...] = ()
    includes_kafka: bool = True
    # Between the nodes. The rows of a stage agree in it.
    round_trip_ms: int = 0
    # What the row needs of tests/libraries/pins.txt, beside the load driver.
    library: str | None = None
    # Whether the row leaves behind what would burden the next turn. Then Kafka, too, gets a new cluster for each turn.
    needs_new_cluster: bool = False
    # A load that Kafka runs once, before the first round of the row's warm-up.
    rehearse: Callable[[Cluster, float], object] | None = None


def saturate(cluster: Cluster, secs: float, **options: object) -> Figures:
    return cluster.drive("max", secs, inflight=65536, linger="5ms", **options)


def fill(cluster: Cluster, records: int) -> None:
    """Adds to what the row `max` has left, if that is less."""
    cluster.drive("fill", topic="bulk", records=records, inflight=65536, linger="5ms")


def tool_command(cluster: Cluster, name: str, *options: object) -> Command:
    tool = [*tools.java("kafka-tools", "-Xmx512m"), f"org.apache.kafka.tools.{name}"]
    return [*tool, "--bootstrap-server", cluster.bootstrap, *options]


def producer_totals(output: str, records: int) -> tuple[int, float]:
    """Returns the records and seconds of kafka-producer-perf-test: from its summary, or else its lines of progress."""
    lines = re.findall(r"^(\d+) records sent, ([\d.]+) records/sec(.*)", output, re.MULTILINE)
    summaries = [line for line in lines if "99th" in line[2]]
    parts = [(int(count), float(per_second)) for count, per_second, _ in summaries or lines if float(per_second)]
    if not parts or (parts[0][0] != records if summaries else "Exception" in output):
        raise Failure(f"kafka-producer-perf-test has failed to send records:\n{last_lines(output)}")
    return sum(count for count, _ in parts), sum(count / per_second for count, per_second in parts)


def consumer_rate(output: str, records: int) -> float:
    """Reads the MB/s while fetching from the table of kafka-consumer-perf-test."""
    table = [line.split(", ") for line in output.splitlines() if ", " in line][-2:]
    figures = dict(zip(*table, strict=False)) if len(table) == 2 else {}
    if int(figures.get("data.consumed.in.nMsg", 0)) < records:
        raise Failure(f"kafka-consumer-perf-test has not read {records} records:\n{output}")
    return float(figures["fetch.nMsg.sec"]) * VALUE_BYTES / 1e6


def perf_test(cluster: Cluster, secs: float) -> Figures:
    records = round(secs * PERF_TEST_RECORDS)
    cluster.drive("create", topic="perf")
    load = ["--topic", "perf", "--num-records", records, "--record-size", VALUE_BYTES, "--throughput", -1]
    before = cluster.cpu_seconds()
    command = tool_command(cluster, "ProducerPerformance", *load, "--reporting-interval", 500)
    # Kafka with fsync would take minutes.
    sent, seconds = producer_totals(run(command, max(20, 4 * secs), may_be_cut_short=True), records)
    spent = cluster.cpu_seconds() - before
    # The tool's own MB have 2**20 bytes.
    megabytes = sent * VALUE_BYTES / 1e6
    return {"perf-test": megabytes / seconds, "perf-test-cpu": spent / megabytes * 1e3}


def throughput(cluster: Cluster, secs: float) -> Figures:
    result = saturate(cluster, secs, topic="bulk")
    return {
        "throughput-12": result["mb_per_second"],
        "cpu-per-gb": result["cpu_seconds_per_gb"],
        "throughput-12-p99": result["p99_ms"],
    }


def prepare_reading(cluster: Cluster, secs: float) -> int:
    """Returns the records that the topic has at least. They have been read once, so every system has them cached."""
    records = round(secs * READ_RECORDS)
    fill(cluster, records)
    settle()
    cluster.drive("read", 20, topic="bulk")
    return records


def read(cluster: Cluster, secs: float, passes: int = READ_PASSES) -> Figures:
    prepare_reading(cluster, secs)
    results = [cluster.drive("read", 20, topic="bulk") for _ in range(passes)]
    return {
        "read": harmonic_mean(result["mb_per_second"] for result in results),
        "read-cpu": mean(result["cpu_seconds_per_gb"] for result in results),
    }


def consumer_perf_test(cluster: Cluster, secs: float) -> Figures:
    # The same number for all systems, because the tool's JVM gets faster as it runs.
    records = prepare_reading(cluster, secs)
    load = ["--topic", "bulk", "--num-records", records]
    # A new Kafka may take longer for its first group than the tool waits by default.
    command = tool_command(cluster, "ConsumerPerformance", *load, "--timeout", 60_000)
    outputs = [run([*command, "--group", f"perf-{uuid4()}"], secs + PATIENCE) for _ in range(CONSUMER_PERF_TEST_PASSES)]
    return {"consumer-perf-test": harmonic_mean(consumer_rate(output, records) for output in outputs)}


def fleet(cluster: Cluster, secs: float) -> Figures:
    result = cluster.drive("fleet", secs, topic="fleet", clients=50, rate=3000, linger="5ms")
    return {"fleet-cores": result["cores"], "fleet-p99": result["p99_ms"]}


def memory(cluster: Cluster, _secs: float) -> Figures:
    fresh, cluster.fresh_mb = cluster.fresh_mb, None
    return ({"memory-fresh": fresh} if fresh else {}) | {"memory-loaded": cluster.largest_mb()}


def one(cluster: Cluster, secs: float) -> Figures:
    return {"latency-p50": cluster.drive("one", secs, topic="small", warm_up="1s")["p50_ms"]}


def rate(cluster: Cluster, secs: float) -> Figures:
    result = cluster.drive("rate", secs, topic="small", warm_up="2s", rate=20000, linger="5ms")
    return {"rate-p99": result["p99_ms"], "rate-cores": result["cores"]}


def commit(cluster: Cluster, secs: float) -> Figures:
    return {"commits": cluster.drive("commit", secs, topic="small", warm_up="1s")["per_second"]}


def transactions(cluster: Cluster, secs: float) -> Figures:
    return {
        f"transactions-{count}": cluster.drive("txn", secs, topic="small", warm_up="4s", clients=count)["per_second"]
        for count in (1, 32)
    }


def failover(cluster: Cluster, _secs: float) -> Figures:
    # In its first ten seconds, the client's own limit on requests for metadata would set the figure.
    result = cluster.drive("gap", 2, topic="failover", warm_up="10s")
    wait_until("the killed node has ended", lambda: cluster.nodes[int(result["killed_node"])].poll() is not None)
    cluster.start_missing_nodes()
    return {"failover": result["longest_gap_ms"]}


def partitions(cluster: Cluster, secs: float) -> Figures:
    figures = {"many-12": saturate(cluster, secs, topic="many")["mb_per_second"]}
    for count in (1000, 10000):
        cluster.clear()
        # Fewer than the larger topic has segments.
        cluster.open_files = 4096
        cluster.prepare()
        # Twice as long, because a record waits for seconds here.
        result = saturate(cluster, 2 * secs, topic="many", parts=count)
        figures |= {
            f"throughput-{count}": result["mb_per_second"],
            f"share-{count}": result["mb_per_second"] / figures["many-12"],
            f"throughput-{count}-p99": result["p99_ms"],
            f"memory-{count}": cluster.largest_mb(),
        }
    return figures


def restart(cluster: Cluster, secs: float) -> Figures:
    # From --secs 5 on: 2 GB, and 15 s.
    secs = min(secs, 5)
    fill(cluster, round(secs * RESTART_RECORDS))
    cluster.restart()
    result = saturate(cluster, 3 * secs, topic="bulk", warm_up="0s")
    return {"restart": result["mb_per_second"], "restart-p99": result["p99_ms"]}


# In a turn, one system runs the rows of one stage on one cluster. Failover leaves a cold broker, so it is Kafka's last.
# A p99 varies too much to tell a warm Kafka, so loads at a set rate go by processor time.
STAGES = (
    (
        Row("perf-test", perf_test, ("perf-test",), library="kafka-tools"),
        Row("max", throughput, ("throughput-12",)),
        Row("read", read, ("read",), rehearse=partial(read, passes=REHEARSED_READ_PASSES)),
        Row("consumer-perf-test", consumer_perf_test, ("consumer-perf-test",), library="kafka-tools"),
        Row("fleet", fleet, ("fleet-cores",)),
        Row("memory", memory),
    ),
    (
        Row("one", one, ("latency-p50",)),
        Row("rate", rate, ("rate-cores",)),
        Row("commit", commit, ("commits",)),
        Row("txn", transactions, ("transactions-1", "transactions-32")),
    ),
    (Row("failover", failover),),
    (Row("partitions", partitions, includes_kafka=False),),
    (Row("restart", restart, includes_kafka=False),),
)
NAMES = [row.name for stage in STAGES for row in stage]


def select(names: list[str], among: Sequence[Sequence[Row]] = STAGES) -> list[list[Row]]:
    """Returns the stages with these rows. `memory` brings along the rows before it."""
    chosen = set(names) | set(NAMES[: NAMES.index("memory")] if "memory" in names else [])
    stages = ([row for row in stage if row.name in chosen] for stage in among)
    return [stage for stage in stages if stage]
