"""Decides who runs when: Kafka's warm-up, and the turns of the systems in each round."""

import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from .clusters import Cluster, Figures, Kafka, settle
from .results import KAFKA_DEFAULT, KAFKA_FSYNC, KAFKAS, WARM_UP, Results, number
from .rows import Row

# Two rounds agree if the larger value is at most so many times the smaller.
AGREEMENT = 1.1


def is_warm(rounds: Sequence[Figures]) -> bool:
    """Tells whether the last two rounds agree in every measure."""
    if len(rounds) < 2:
        return False
    before, last = rounds[-2:]
    return all(0 < max(before[name], value) <= AGREEMENT * min(before[name], value) for name, value in last.items())


def rotated(systems: list[str], round_index: int) -> list[str]:
    """Lets another system begin each round, so that none always follows the same one."""
    first = round_index % len(systems)
    return systems[first:] + systems[:first]


@dataclass
class Comparison:
    # Both of Kafka's names stand for one cluster.
    clusters: dict[str, Cluster]
    results: Results
    rounds: int
    secs: float
    most_warm_ups: int
    # For each row, how its warm-up went.
    warm_ups: list[str] = field(default_factory=list)
    began: float = field(default_factory=time.monotonic)

    def run_stage(self, rows: list[Row]) -> None:
        systems = [name for name in self.clusters if name not in KAFKAS or rows[0].includes_kafka]
        for system in systems:
            self.clusters[system].set_round_trip(rows[0].round_trip_ms)
        if kafkas := [name for name in (KAFKA_DEFAULT, KAFKA_FSYNC) if name in systems]:
            self.warm_up(kafkas[0], [row for row in rows if row.steady])
        for index in range(self.rounds if systems else 0):
            for system in rotated(systems, index):
                cluster = self.prepare(system)
                for row in rows:
                    # Otherwise a row would pay for the pages that Kafka has left unwritten.
                    settle()
                    self.results.add(system, self.measure(row, cluster, f"round {index + 1}, {system}"))
                if any(row.needs_new_cluster for row in rows):
                    cluster.discard()
                else:
                    cluster.clear()

    def warm_up(self, system: str, rows: list[Row]) -> None:
        """Repeats each row until two of its rounds in a row agree."""
        history: dict[Row, list[Figures]] = {row: [] for row in rows}
        for index in range(self.most_warm_ups):
            if not (cold := [row for row in rows if not is_warm(history[row])]):
                break
            cluster = self.prepare(system)
            for row in cold:
                if row.rehearse and index == 0:
                    row.rehearse(cluster, self.secs)
                figures = self.measure(row, cluster, f"warm-up {index + 1}, {system}")
                history[row].append({name: figures[name] for name in row.steady})
                self.results.add(WARM_UP, history[row][-1])
            cluster.clear()
        for row, rounds in history.items():
            if rounds:
                self.warm_ups.append(f"`{row.name}` {len(rounds)}{'' if is_warm(rounds) else ' (no two agreed)'}")

    def prepare(self, system: str) -> Cluster:
        cluster = self.clusters[system]
        for other in self.clusters.values():
            if other is not cluster:
                other.suspend()
        if isinstance(cluster, Kafka):
            cluster.syncs = system == KAFKA_FSYNC
        cluster.prepare()
        return cluster

    def measure(self, row: Row, cluster: Cluster, turn: str) -> Figures:
        began = time.monotonic()
        figures = row.measure(cluster, self.secs)
        cluster.check_alive()
        now = time.monotonic()
        minutes, seconds = divmod(round(now - self.began), 60)
        values = ", ".join(f"{name} {number(value)}" for name, value in figures.items())
        print(f"{minutes:2}:{seconds:02} {turn}, {row.name} ({now - began:.0f} s): {values}", file=sys.stderr)
        return figures
