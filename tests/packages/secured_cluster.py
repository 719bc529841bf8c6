"""Three nodes with TLS and ACLs, behind a haproxy that ends TLS and gives each call to the next node."""

import json
import os
import random
import signal
import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from programs import PATIENCE_SECONDS, Command, run

NODES = (1, 2, 3)
# Below the ports of outgoing connections, one of which could take that of a stopped node.
PORTS = range(19_000, 32_000)
PROXY = """
defaults
    mode http
    timeout connect 2s
    timeout client 60s
    timeout server 60s
frontend apps
    bind 127.0.0.1:{port} ssl crt {folder}/proxy.pem alpn h2
    default_backend nodes
backend nodes
    balance roundrobin
    option httpchk GET /health
"""
SERVER = (
    "    server node-{node} 127.0.0.1:{client} ssl ca-file {ca} alpn h2"
    " check port {metrics} check-proto h1 no-check-ssl inter 500ms rise 1 fall 1\n"
)


def free_ports() -> Iterator[int]:
    for port in random.sample(PORTS, len(PORTS)):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        yield port


class SecuredCluster:
    def __init__(self, folder: Path, variables: Mapping[str, str]) -> None:
        self.folder = folder
        self.certs = folder / "certs"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self._variables = {"WAYMARK_CONSOLE_ADDRESS": "off", **variables}
        self._free_ports = free_ports()
        kinds = ("client", "peer", "metrics")
        self.ports = {node: {kind: next(self._free_ports) for kind in kinds} for node in NODES}
        options = [word for node in NODES for word in ("--config", self._configure(node))]
        run(["waymark", "cert", "init", self.certs, "--host", "localhost", *options])

    def start(self, node: int) -> None:
        self._spawn(f"node-{node}", ["waymark", "node", "--config", self.certs / f"node-{node}/node.toml"])

    def end(self, node: int, how: signal.Signals) -> int:
        process = self.processes[f"node-{node}"]
        process.send_signal(how)
        return process.wait(PATIENCE_SECONDS)

    def start_proxy(self) -> str:
        """Returns its address."""
        port = next(self._free_ports)
        identity = [(self.certs / "node-1" / name).read_text() for name in ("tls.crt", "tls.key")]
        (self.folder / "proxy.pem").write_text("".join(identity))
        servers = [SERVER.format(node=node, ca=self.certs / "ca.crt", **self.ports[node]) for node in NODES]
        (self.folder / "haproxy.cfg").write_text(PROXY.format(port=port, folder=self.folder) + "".join(servers))
        self._spawn("proxy", ["haproxy", "-db", "-f", self.folder / "haproxy.cfg"])
        return f"localhost:{port}"

    def run(self, words: str) -> str:
        """Runs a command as the administrator."""
        return run(["waymark", *words.split(), "--profile", self.certs / "user-admin/profile.properties"])

    def profile(self, name: str, settings: str) -> str:
        """Writes a profile with TLS and these further settings, and returns its path."""
        (self.folder / name).write_text(f"security.protocol=SASL_SSL\nssl.ca.location=certs/ca.crt\n{settings}\n")
        return str(self.folder / name)

    def add_user(self, name: str) -> str:
        """Returns the settings of its login."""
        return "\n".join(line for line in self.run(f"user add {name}").splitlines() if line.startswith("sasl"))

    def _configure(self, node: int) -> Path:
        address = {kind: f'"127.0.0.1:{port}"' for kind, port in self.ports[node].items()}
        text = f"[node]\nid = {node}\ndata = {json.dumps(str(self.folder / f'data-{node}'))}\n"
        text += f"[listen]\nclient = {address['client']}\npeer = {address['peer']}\n"
        text += f"[metrics]\naddress = {address['metrics']}\n"
        # Build machines are short of disk, and the tests write little.
        text += '[store]\nmin_free_bytes = "64 MiB"\ncritical_free_bytes = "32 MiB"\n'
        for other, ports in self.ports.items():
            text += f"[[cluster.nodes]]\nid = {other}\n"
            text += f'client = "127.0.0.1:{ports["client"]}"\npeer = "127.0.0.1:{ports["peer"]}"\n'
        (self.folder / f"node-{node}.toml").write_text(text)
        return self.folder / f"node-{node}.toml"

    def _spawn(self, name: str, command: Command) -> None:
        with (self.folder / f"{name}.log").open("a") as log:
            variables = {**os.environ, **self._variables}
            self.processes[name] = subprocess.Popen(command, env=variables, stdout=log, stderr=log)


@contextmanager
def secured_cluster(folder: Path, variables: Mapping[str, str]) -> Iterator[SecuredCluster]:
    cluster = SecuredCluster(folder, variables)
    try:
        for node in NODES:
            cluster.start(node)
        cluster.run("cluster health --wait 60s")
        yield cluster
    except BaseException:
        for name in cluster.processes:
            print(f"The end of {name}'s log:", *(folder / f"{name}.log").read_text().splitlines()[-25:], sep="\n")
        raise
    finally:
        for process in cluster.processes.values():
            process.kill()
            process.wait()
