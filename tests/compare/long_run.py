"""Keeps a cluster of Waymark under a mixed load, and judges whether its throughput and its resources stay level."""

import csv
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from statistics import mean

from .clusters import Cluster, Figures
from .processes import Failure, disk_mb, open_files, resident_mb, spawn
from .results import number
from .rows import VALUE_BYTES, saturate

# By default, retention acts every five minutes, in which this load fills most disks.
SETTINGS = '[broker]\nretention_interval = "2 s"\n'
PARTITIONS = 12
MOST_RETAINED_BYTES, LEAST_RETAINED_BYTES = 128 << 20, 1 << 20
LEAST_FREE_BYTES = 2 << 30
# The run has six periods. The first is for filling caches and logs; the last is compared with the second.
PERIODS = 6
TOLERANCE = 0.2


@dataclass(frozen=True)
class Drift:
    """The means of one measure in the second period and in the last."""

    measure: str
    early: float
    late: float

    def is_level(self) -> bool:
        return self.early > 0 and abs(self.late - self.early) <= TOLERANCE * self.early


def drifts(samples: list[Figures], seconds: float) -> list[Drift]:
    period = seconds / PERIODS
    early = [sample for sample in samples if period < sample["second"] <= 2 * period]
    late = [sample for sample in samples if sample["second"] > seconds - period]
    if not early or not late:
        raise Failure("the run has too few samples for a verdict")
    return [
        Drift(measure, mean(sample[measure] for sample in early), mean(sample[measure] for sample in late))
        for measure in samples[0]
        if measure != "second"
    ]


def table(found: list[Drift]) -> Iterator[str]:
    yield "| measure | second sixth | last sixth | change | within a fifth |"
    yield "|---|---|---|---|---|"
    for drift in found:
        change = f"{drift.late / drift.early - 1:+.1%}" if drift.early else "–"
        verdict = "yes" if drift.is_level() else "NO"
        yield f"| {drift.measure} | {number(drift.early)} | {number(drift.late)} | {change} | {verdict} |"


def retained_bytes(rate: int, seconds: float) -> int:
    """Returns a partition's limit, which the load reaches in the first half of the first period."""
    written = rate * VALUE_BYTES / PARTITIONS * seconds / PERIODS / 2
    return max(LEAST_RETAINED_BYTES, min(MOST_RETAINED_BYTES, round(written)))


def measure_half_of_max(cluster: Cluster) -> float:
    cluster.prepare()
    most = saturate(cluster, 10, topic="bulk")["mb_per_second"]
    cluster.clear()
    print(f"`max` is {number(most)} MB/s.")
    return most / 2


def resources(cluster: Cluster) -> Figures:
    cluster.check_alive()
    if shutil.disk_usage(cluster.folder).free < LEAST_FREE_BYTES:
        raise Failure(f"the disk of {cluster.folder} is nearly full")
    return (
        {f"memory_mb_{node}": resident_mb(process) for node, process in cluster.nodes.items()}
        | {f"open_files_{node}": open_files(process) for node, process in cluster.nodes.items()}
        | {f"disk_mb_{node}": disk_mb(cluster.data(node)) for node in cluster.nodes}
    )


def sample_load(cluster: Cluster, rate: int, seconds: float) -> Iterator[Figures]:
    """Runs the load, and adds the nodes' resources to each of its lines of rates."""
    options: dict[str, object] = {"topic": "stream", "parts": PARTITIONS, "secs": seconds, "rate": rate}
    options |= {"linger": "5ms", "readers": 2, "clients": 8, "retention_bytes": retained_bytes(rate, seconds)}
    options["every"] = f"{min(5, seconds / PERIODS / 5):.3f}s"
    driver = spawn(cluster.driver_command("mixed", options), subprocess.PIPE, None)
    for line in driver.stdout or ():
        figures = json.loads(line)
        if "second" in figures:
            yield {"second": figures["second"]} | figures | resources(cluster)
        else:
            print("Written and checked: " + ", ".join(f"{count:,.0f} {name}" for name, count in figures.items()) + ".")
    if driver.wait() != 0:
        raise Failure("the load has failed")


def long_run(cluster: Cluster, minutes: float, mb_per_second: float | None, file: Path) -> bool:
    """Writes the samples to the file, prints the verdict, and tells whether the run has passed."""
    mb_per_second = mb_per_second or measure_half_of_max(cluster)
    print(f"{minutes:g} min at {number(mb_per_second)} MB/s. The samples go to {file}.")
    cluster.prepare()
    samples: list[Figures] = []
    with file.open("w", encoding="utf-8", newline="", buffering=1) as output:
        writer = csv.writer(output, lineterminator="\n")
        for sample in sample_load(cluster, max(1, round(mb_per_second * 1e6 / VALUE_BYTES)), minutes * 60):
            if not samples:
                writer.writerow(sample)
            writer.writerow(f"{value:.1f}" for value in sample.values())
            if not samples or sample["second"] // 60 > samples[-1]["second"] // 60:
                print(", ".join(f"{name} {value:.0f}" for name, value in sample.items()), file=sys.stderr)
            samples.append(sample)
    found = drifts(samples, minutes * 60)
    print("", *table(found), sep="\n")
    return all(drift.is_level() for drift in found)
