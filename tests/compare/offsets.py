"""Defines the rows with many committed offsets, and what they cost commits, a producer, memory and a restart."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from .clusters import Cluster, Figures
from .processes import PATIENCE, Failure, kill, peak_mb, written_mb
from .rows import Row

# The producer runs for so many times --secs, which by default covers two checkpoints of each shard.
PRODUCER_TIME = 12
# Before that, idle groups get so many times --secs for their last checkpoint.
SETTLING_TIME = 7
# A restart has ended once the offsets of so many groups can be read.
SAMPLE_GROUPS = 500
# Storing or reading offsets may take a second for so many requests.
SLOWEST_RATE = 100


@dataclass(frozen=True)
class OffsetLoad:
    """Each group commits an offset in every partition, in each round."""

    name: str
    groups: int
    rounds: int
    partitions: int = 12
    # Whether these groups keep committing beside the producer. Otherwise 64 other groups commit as fast as they can.
    keeps_committing: bool = False

    def drive(self, cluster: Cluster, mode: str, secs: float, groups: int) -> Figures:
        return cluster.drive(mode, secs, topic="offsets", parts=self.partitions, groups=groups, rounds=self.rounds)

    def measure(self, cluster: Cluster, secs: float) -> Figures:
        stored = self.drive(cluster, "store-offsets", self.groups * self.rounds / SLOWEST_RATE, self.groups)
        figures = {"rate": stored["per_second"], "slowest": stored["max_ms"], "failed": stored["failed"]}
        if not self.keeps_committing:
            time.sleep(SETTLING_TIME * secs)
        figures |= self.produce(cluster, PRODUCER_TIME * secs)
        memory = max(map(peak_mb, cluster.nodes.values()))
        figures["restart"] = self.restart(cluster)
        read = self.drive(cluster, "check-offsets", self.groups / SLOWEST_RATE, self.groups)
        figures["failed"] += read["failed"]
        figures["memory"] = max(memory, *map(peak_mb, cluster.nodes.values()))
        return {f"{self.name}-{measure}": value for measure, value in figures.items()}

    def produce(self, cluster: Cluster, secs: float) -> Figures:
        cluster.drive("create", topic="small")
        before = sum(map(written_mb, cluster.nodes.values()))
        with ThreadPoolExecutor() as pool:
            produced = pool.submit(cluster.drive, "rate", secs, topic="small", rate=1000, size=100)
            if self.keeps_committing:
                commits = self.drive(cluster, "commit-all", secs, self.groups)
            else:
                commits = cluster.drive("commit", secs, topic="small")
        written = sum(map(written_mb, cluster.nodes.values())) - before
        return {"p99": produced.result()["p99_ms"], "commits": commits["per_second"], "written": written / secs}

    def restart(self, cluster: Cluster) -> float:
        """Kills all nodes, and returns the seconds from their start until they serve offsets."""
        kill(list(cluster.nodes.values()))
        began = time.monotonic()
        cluster.spawn_missing_nodes()
        while self.drive(cluster, "check-offsets", 1, min(self.groups, SAMPLE_GROUPS))["failed"]:
            if time.monotonic() > began + PATIENCE:
                raise Failure(f"the offsets cannot be read {PATIENCE} s after a restart")
            time.sleep(0.2)
        return time.monotonic() - began


LOADS = (
    OffsetLoad("empty", groups=500, rounds=1),
    OffsetLoad("history", groups=5_000, rounds=20),
    OffsetLoad("wide", groups=50, rounds=64, partitions=2_000, keeps_committing=True),
    OffsetLoad("groups", groups=100_000, rounds=1),
    OffsetLoad("million", groups=1_000_000, rounds=1),
)
# The heap that Kafka has here is too small for a million groups.
STAGES = tuple(
    (Row(load.name, load.measure, includes_kafka=load.groups < 1_000_000, needs_new_cluster=True),) for load in LOADS
)
NAMES = [load.name for load in LOADS]
