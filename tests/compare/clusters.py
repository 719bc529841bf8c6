"""Runs clusters of three nodes of Waymark or Kafka on loopback, and the load driver against them."""

import json
import os
import signal
import subprocess
import time
from abc import ABC, abstractmethod
from pathlib import Path

from . import tools
from .processes import (
    HOST,
    PATIENCE,
    Command,
    Failure,
    Process,
    kill,
    processor_seconds,
    refuse_busy,
    remove,
    resident_mb,
    run,
    spawn,
    wait_until,
)

Figures = dict[str, float]

NODES = (1, 2, 3)
# A node listens at the first port of the run, plus one of these, plus its id.
CLIENT, PEER, WAYMARK_KAFKA, METRICS, BROKER, CONTROLLER = range(0, 60, 10)
# At a distance, brokers have a listener for each other, and peers call a relay on the next ports.
BROKER_PEER = BROKER + len(NODES)
RELAYED = len(NODES)
WAYMARK_LISTENERS = (CLIENT, PEER, PEER + RELAYED, WAYMARK_KAFKA, METRICS)
KAFKA_LISTENERS = (BROKER, BROKER_PEER, BROKER_PEER + RELAYED, CONTROLLER)

KAFKA_SETTINGS = """
process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PEER:PLAINTEXT
default.replication.factor=3
min.insync.replicas=2
offsets.topic.replication.factor=3
transaction.state.log.replication.factor=3
transaction.state.log.min.isr=2
group.initial.rebalance.delay.ms=0
group.share.min.heartbeat.interval.ms=1000
# By default, the files of a deleted topic would go a minute later, during another measurement.
log.segment.delete.delay.ms=200
log.initial.task.delay.ms=0
"""
# Longer than Kafka's broker.session.timeout.ms, so that brokers that were fenced after a suspension are back.
RECOVERY_SECONDS = 10
# Kafka's three brokers use less than this while they have nothing to do.
IDLE_CORES = 0.25


def settle() -> None:
    """Lets the disk finish what has been written or freed, so that the next measurement does not pay for it."""
    for _ in range(5):
        began = time.monotonic()
        os.sync()
        if time.monotonic() - began < 0.1:
            return
        time.sleep(0.3)


class Cluster(ABC):
    """What the rows need of either system."""

    def __init__(self, folder: Path, port: int, listener: int, peer_listener: int) -> None:
        self.folder, self.port = folder, port
        self.bootstrap = self.addresses(listener)
        self.peer_listener = peer_listener
        self.round_trip_ms = 0
        self.relay: Process | None = None
        self.nodes: dict[int, Process] = {}
        self.topics: set[str] = set()
        self.open_files = 0
        self.is_suspended = False
        # The largest node's memory before any load. A cluster that several rounds share has it for the first only.
        self.fresh_mb: float | None = None

    @abstractmethod
    def command(self, node: int) -> Command:
        """Returns the command that runs a node."""

    @abstractmethod
    def await_health(self) -> None:
        """Waits until all nodes serve."""

    @abstractmethod
    def prepare(self) -> None:
        """Makes the cluster ready for a turn."""

    @abstractmethod
    def clear(self) -> None:
        """Frees the disk of what a turn has written."""

    def suspend(self) -> None:
        """Freezes the nodes until their next turn, because even idle nodes slow down another system."""
        self.is_suspended = bool(self.nodes)
        for process in self.nodes.values():
            process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Continues suspended nodes, and waits until they have recovered."""
        if not self.is_suspended:
            return
        self.is_suspended = False
        for process in self.nodes.values():
            process.send_signal(signal.SIGCONT)
        time.sleep(RECOVERY_SECONDS)
        self.await_health()
        wait_until("the resumed nodes are idle", lambda: self.cores_in_use() < IDLE_CORES)

    def cpu_seconds(self) -> float:
        """Returns the CPU time that all nodes have used so far."""
        return sum(map(processor_seconds, self.nodes.values()))

    def cores_in_use(self) -> float:
        """Measures the load of all nodes for one second."""
        before = self.cpu_seconds()
        time.sleep(1)
        return self.cpu_seconds() - before

    def address(self, listener: int, node: int) -> str:
        return f"{HOST}:{self.port + listener + node}"

    def addresses(self, listener: int) -> str:
        return ",".join(self.address(listener, node) for node in NODES)

    def data(self, node: int) -> Path:
        return self.folder / f"data-{node}"

    def set_round_trip(self, milliseconds: int) -> None:
        """Holds from the next turn on. Nodes that have started without a relay never use one."""
        if milliseconds != self.round_trip_ms:
            self.stop_relay()
        self.round_trip_ms = milliseconds

    def start_relay(self) -> None:
        if self.round_trip_ms and not self.relay:
            command = [tools.load_driver(), "relay", "-addr", self.addresses(self.peer_listener)]
            command += ["-listen", self.addresses(self.peer_listener + RELAYED), f"-round-trip={self.round_trip_ms}ms"]
            self.relay = spawn(command, subprocess.DEVNULL, None)

    def stop_relay(self) -> None:
        if self.relay:
            kill([self.relay])
        self.relay = None

    def slow_syncs_marker(self, node: int) -> Path:
        """While this file exists, a node at a distance syncs slowly."""
        return self.folder / f"slow-syncs-{node}"

    def launcher(self, node: int) -> Command:
        if not self.round_trip_ms:
            return []
        return ["env", f"LD_PRELOAD={tools.slow_syncs_library()}", f"SLOW_SYNCS_WHILE={self.slow_syncs_marker(node)}"]

    def spawn_node(self, node: int) -> None:
        with (self.folder / f"{node}.log").open("a") as log:
            command = [*self.launcher(node), *self.command(node)]
            self.nodes[node] = spawn(command, log, subprocess.STDOUT, self.open_files)

    def spawn_missing_nodes(self) -> None:
        for node in NODES:
            if node not in self.nodes or self.nodes[node].poll() is not None:
                self.spawn_node(node)

    def start_missing_nodes(self) -> None:
        self.spawn_missing_nodes()
        self.await_health()

    def stop(self) -> None:
        kill(list(self.nodes.values()))
        self.nodes.clear()
        self.is_suspended = False
        self.stop_relay()

    def discard(self) -> None:
        """Stops the nodes and removes their data."""
        self.stop()
        self.topics.clear()
        self.open_files = 0
        remove(self.folder)
        settle()

    def restart(self) -> None:
        for process in self.nodes.values():
            process.terminate()
        wait_until("the nodes have stopped", lambda: all(node.poll() is not None for node in self.nodes.values()))
        self.start_missing_nodes()

    def check_alive(self) -> None:
        for node, process in self.nodes.items():
            if process.poll() is not None:
                raise Failure(f"node {node} of {self.folder.name} has ended with status {process.returncode}")

    def largest_mb(self) -> float:
        return max(map(resident_mb, self.nodes.values()))

    def driver_command(self, mode: str, options: dict[str, object]) -> Command:
        processes = " ".join(str(self.nodes[node].pid) for node in NODES)
        flags = [f"-{name.replace('_', '-')}={value}" for name, value in options.items()]
        return [tools.load_driver(), mode, "-addr", self.bootstrap, "-pids", processes, *flags]

    def drive(self, mode: str, secs: float = 1, **options: object) -> Figures:
        """Runs a mode of tests/load_driver with these flags."""
        if "topic" in options:
            self.topics.add(str(options["topic"]))
        figures: Figures = json.loads(run(self.driver_command(mode, {"secs": secs, **options}), secs + 2 * PATIENCE))
        return figures


class Waymark(Cluster):
    """Starts anew for each turn."""

    def __init__(self, folder: Path, port: int, program: Path, settings: str = "") -> None:
        super().__init__(folder, port, WAYMARK_KAFKA, PEER)
        self.program, self.settings = program, settings

    def command(self, node: int) -> Command:
        return [self.program, "node", "--config", self.folder / f"{node}.toml"]

    def await_health(self) -> None:
        run(self.operator("health", "--wait", "60s"), PATIENCE)

    def operator(self, *words: object) -> Command:
        return [self.program, "cluster", *words, "--bootstrap", self.addresses(CLIENT)]

    def listeners(self, node: int, peer: int = PEER) -> str:
        names = {"client": CLIENT, "peer": peer, "kafka": WAYMARK_KAFKA}
        return "".join(f'{name} = "{self.address(listener, node)}"\n' for name, listener in names.items())

    def configure(self, node: int, membership: str) -> None:
        # Release 0.3.0 knows all of these settings.
        (self.folder / f"{node}.toml").write_text(
            f"[node]\nid = {node}\ndata = {json.dumps(str(self.data(node)), ensure_ascii=False)}\n"
            f"[listen]\n{self.listeners(node)}"
            f'[metrics]\naddress = "{self.address(METRICS, node)}"\n'
            f'[console]\naddress = "off"\n{membership}{self.settings}'
        )

    def join(self, node: int) -> None:
        """Starts a further node, which ends with the others."""
        refuse_busy(self.port + listener + node for listener in (CLIENT, PEER, WAYMARK_KAFKA, METRICS))
        self.configure(node, f'[cluster]\nseeds = ["{self.address(PEER, NODES[0])}"]\n')
        self.spawn_node(node)

    def active_nodes(self) -> set[int]:
        described = json.loads(run(self.operator("describe", "--output", "json"), PATIENCE))
        return {node["node_id"] for node in described["nodes"] if node["phase"] == "active"}

    def prepare(self) -> None:
        self.folder.mkdir()
        self.start_relay()
        peer = PEER + RELAYED if self.round_trip_ms else PEER
        listed = "".join(f"[[cluster.nodes]]\nid = {node}\n{self.listeners(node, peer)}" for node in NODES)
        for node in NODES:
            self.configure(node, listed)
        self.start_missing_nodes()
        settle()
        self.fresh_mb = self.largest_mb()

    def clear(self) -> None:
        self.discard()


class Kafka(Cluster):
    """Runs from its first turn to the end, with fsync or without, so that its compiler warms up only once."""

    def __init__(self, folder: Path, port: int) -> None:
        super().__init__(folder, port, BROKER, BROKER_PEER)
        self.syncs = False

    def command(self, node: int) -> Command:
        return [*tools.java("kafka-server", "-Xms512m", "-Xmx1g"), "kafka.Kafka", self.folder / f"{node}.properties"]

    def await_health(self) -> None:
        self.drive("create", topic="ready", parts=len(NODES))

    def prepare(self) -> None:
        self.start_relay()
        self.resume()
        if not self.nodes:
            self.format()
            self.start_missing_nodes()
            self.fresh_mb = self.largest_mb()
        self.drive("configure", set=f"log.flush.interval.messages={1 if self.syncs else 2**63 - 1}")

    def listeners(self, node: int) -> str:
        bound = advertised = f"PLAINTEXT://{self.address(BROKER, node)}"
        if self.round_trip_ms:
            bound += f",PEER://{self.address(BROKER_PEER, node)}"
            advertised += f",PEER://{self.address(BROKER_PEER + RELAYED, node)}"
        return (
            f"listeners={bound},CONTROLLER://{self.address(CONTROLLER, node)}\nadvertised.listeners={advertised}\n"
            f"inter.broker.listener.name={'PEER' if self.round_trip_ms else 'PLAINTEXT'}"
        )

    def format(self) -> None:
        self.folder.mkdir()
        voters = ",".join(f"{node}@{self.address(CONTROLLER, node)}" for node in NODES)
        tool = [*tools.java("kafka-server", "-XX:TieredStopAtLevel=1"), "kafka.tools.StorageTool"]
        for node in NODES:
            file = self.folder / f"{node}.properties"
            file.write_text(
                f"node.id={node}\nlog.dirs={self.data(node)}\ncontroller.quorum.voters={voters}\n"
                f"{self.listeners(node)}{KAFKA_SETTINGS}"
            )
            run([*tool, "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", file], PATIENCE)

    def delete(self, topic: str) -> None:
        self.drive("delete", topic=topic)
        self.topics.remove(topic)
        wait_until(f"Kafka has deleted {topic}", lambda: not any(self.folder.glob(f"data-*/{topic}-[0-9]*")))

    def clear(self) -> None:
        for topic in sorted(self.topics):
            self.delete(topic)
        settle()
