"""Runs what the files of deploy/ run, as plain processes: the same command lines, environments, users, paths, probes and signals.

Each host has a network namespace, a name and a read-only root with nothing but the program, the C library and its data. Hosts learn
each other's names only after the nodes have started, and one comes back from its restart with a new address. Needs root and Linux
namespaces, and says so where they cannot be had.

    processes.py PROGRAM
"""

import base64
import concurrent.futures
import ctypes
import http.client
import io
import itertools
import json
import os
import pathlib
import re
import shlex
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable

import yaml

import isolation

DEPLOY = pathlib.Path(__file__).resolve().parent.parent
PATIENCE = 60
# Where the C library and its loader are.
LIBRARIES = ["lib", "lib64", "usr/lib", "usr/lib64"]
LOOPBACK = "127.0.0.1"
ZONE = "topology.kubernetes.io/zone"
# Objects of Kubernetes by kind and name.
Objects = dict[tuple[str, str], dict]


def run(*words, **options):
    return subprocess.run([str(word) for word in words], check=True, **options)


def until_ready(title, host, is_ready):
    end = time.monotonic() + PATIENCE
    while not (answer := is_ready(host)):
        if time.monotonic() > end or host.process.poll() is not None:
            sys.exit(f"{title}: {host.names[0]} is not ready within {PATIENCE} s: {host.end_of_log()}")
        time.sleep(0.1)
    return answer


class Network:
    """A bridge that joins the hosts, and the names by which they know each other."""

    def __init__(self):
        self.hosts = []
        run("ip", "link", "add", "bridge", "type", "bridge")
        run("ip", "link", "set", "bridge", "up")
        # This script calls the hosts from here, as a client on another machine does.
        run("ip", "addr", "add", "10.0.0.254/24", "dev", "bridge")

    def tell_names(self):
        """From here on, names resolve."""
        lines = [f"{host.address} {' '.join(host.names)}\n" for host in self.hosts]
        for host in self.hosts:
            (host.root / "etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(lines))


class Host:
    """A machine or container: what it runs sees its own files, address and name."""

    numbers = itertools.count(1)

    def __init__(self, network, names, program, user, data, environment):
        self.number = next(self.numbers)
        self.names, self.user, self.environment = names, user, {"PATH": "/usr/bin", **environment}
        self.address = f"10.0.0.{self.number}"
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="host-"))
        self.root.chmod(0o755)
        self.process = None
        # What runs before it is asked to stop.
        self.before_stop = None
        # The port that its deployment opens to Kafka's clients.
        self.kafka_port = None
        self.registry_port = None
        # Whether only clients on the same host reach that port.
        self.is_local = False
        # A further Kafka port, and the name and port at which clients outside reach it.
        self.published = None
        # The port that its deployment publishes for the console.
        self.console_port = None
        # The groups that its user has joined.
        self.groups = []
        self.network = network
        network.hosts.append(self)
        self.furnish(program, data)
        self.connect()

    def furnish(self, program, data):
        for folder in LIBRARIES:
            source = pathlib.Path("/") / folder
            target = self.root / folder
            if source.is_symlink():
                target.parent.mkdir(parents=True, exist_ok=True)
                target.symlink_to(os.readlink(source))
            elif source.is_dir():
                target.mkdir(parents=True, exist_ok=True)
                run("mount", "--bind", source, target)
        for folder in ["usr/bin", "etc", "dev", "proc"]:
            (self.root / folder).mkdir(parents=True, exist_ok=True)
        (self.root / "usr/bin/waymark").write_bytes(program.read_bytes())
        (self.root / "usr/bin/waymark").chmod(0o755)
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        for device in ["null", "urandom"]:
            (self.root / "dev" / device).touch()
            run("mount", "--bind", f"/dev/{device}", self.root / "dev" / device)
        run("mount", "-t", "proc", "proc", self.root / "proc")
        # The one folder that it may write to.
        self.volume = pathlib.Path(tempfile.mkdtemp(prefix="volume-"))
        os.chown(self.volume, self.user, self.user)
        self.mount(self.volume, data, "rw")

    def mount(self, folder: pathlib.Path, target: str, mode: str = "ro") -> None:
        inside = self.root / target.lstrip("/")
        inside.mkdir(parents=True, exist_ok=True)
        run("mount", "--bind", "-o", mode, folder, inside)

    def connect(self):
        space = f"host{self.number}"
        run("ip", "netns", "add", space)
        run("ip", "link", "add", space, "type", "veth", "peer", "name", "eth0", "netns", space)
        run("ip", "link", "set", space, "master", "bridge", "up")
        for words in ["addr add {}/24 dev eth0", "link set eth0 up", "link set lo up"]:
            run("ip", "-n", space, *words.format(self.address).split())

    def change_address(self):
        """As a pod or container that is made anew: the old address answers no more."""
        old, self.address = self.address, f"10.0.0.{100 + self.number}"
        for verb, address in [("del", old), ("add", self.address)]:
            run("ip", "-n", f"host{self.number}", "addr", verb, f"{address}/24", "dev", "eth0")

    def connect_to_kafka(self, port):
        if not self.is_local:
            return socket.create_connection((self.address, port), PATIENCE)

        def from_inside():
            with open(f"/run/netns/host{self.number}") as space:
                assert ctypes.CDLL(None).setns(space.fileno(), 0) == 0, "the host's network cannot be entered"
            return socket.create_connection((LOOPBACK, port), PATIENCE)

        # Only this thread enters the host's network, and its socket stays there.
        with concurrent.futures.ThreadPoolExecutor() as threads:
            return threads.submit(from_inside).result()

    def words(self, command):
        """A command as the host's user runs it, which cannot change the root."""
        groups = ",".join(map(str, [self.user, *self.groups]))
        inside = (
            f"hostname {self.names[0]} && mount --rbind {self.root} {self.root} && cd {self.root}"
            f" && mount -o remount,bind,ro {self.root}"
            f" && exec chroot --userspec={self.user}:{self.user} --groups={groups} {self.root} {shlex.join(command)}"
        )
        return ["ip", "netns", "exec", f"host{self.number}", "unshare", "--uts", "--mount", "sh", "-c", inside]

    def start(self, command):
        self.log = open(self.root.with_suffix(".log"), "ab")
        environment = {**self.environment}
        self.process = subprocess.Popen(self.words(command), env=with_tools(environment), stderr=self.log)

    def call(self, command, text="", timeout=None, **environment):
        environment = with_tools({**self.environment, **environment})
        return subprocess.run(self.words(command), env=environment, input=text, text=True, capture_output=True, timeout=timeout)

    def said(self, *command, text=""):
        done = self.call(list(command), text)
        if done.returncode != 0:
            sys.exit(f"{self.names[0]}: {' '.join(command)}: {done.stdout}{done.stderr}")
        return done.stdout

    def stop(self, which):
        """Sends the signal, and wants an orderly end."""
        if self.before_stop:
            self.said(*self.before_stop)
        self.process.send_signal(which)
        code = self.process.wait(PATIENCE)
        if code != 0:
            sys.exit(f"{self.names[0]} ended with {code}: {self.end_of_log()}")

    def end_of_log(self):
        return self.root.with_suffix(".log").read_text()[-2000:]


def with_tools(environment):
    """What builds a host needs the tools of this machine; the program's PATH is in its own root."""
    return {**environment, "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}


def kafka_brokers(host, port):
    """Calls Metadata v1 for no topics, and returns the name and port of each broker."""
    # API key, version, correlation id, no client id, no topics.
    request = struct.pack(">hhihi", 3, 1, 1, -1, 0)
    with host.connect_to_kafka(port) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        with connection.makefile("rb") as stream:
            answer = io.BytesIO(stream.read(struct.unpack(">i", stream.read(4))[0]))
    number = lambda size: int.from_bytes(answer.read(size), "big", signed=True)
    text = lambda: answer.read(max(number(2), 0)).decode()
    assert number(4) == 1, "the correlation id"
    brokers = [(number(4), text(), number(4), text()) for _ in range(number(4))]
    return [(name, port) for _id, name, port, _rack in sorted(brokers)]


def check_kafka_addresses(title, hosts):
    """Each node answers at its Kafka port, and advertises each node by a name that resolves to it and by that port."""
    for asked in hosts:
        # Metadata leaves a node out until the others have noticed that it is back.
        brokers = until_ready(title, asked, lambda host: len(listed := kafka_brokers(host, host.kafka_port)) == len(hosts) and listed)
        for host, (name, port) in zip(hosts, brokers, strict=True):
            names = [LOOPBACK] if host.is_local else host.names
            assert name in names and port == host.kafka_port, f"{title}: {asked.names[0]} advertises {brokers}"
        if asked.published:
            brokers = kafka_brokers(asked, asked.published[0])
            assert brokers == [host.published[1] for host in hosts], f"{title}: {asked.names[0]} advertises {brokers} outside"
    print(f"{title}: Kafka's clients reach every node at its advertised address")


def ask_console(connection: http.client.HTTPConnection, route: str, body: dict | None = None, cookie: str = "") -> http.client.HTTPResponse:
    headers = {"Content-Type": "application/json", "Cookie": cookie}
    connection.request("GET" if body is None else "POST", f"/api/v1/{route}", body and json.dumps(body), headers)
    return connection.getresponse()


def check_console(title: str, host: Host) -> None:
    connection = http.client.HTTPConnection(host.address, host.console_port, PATIENCE)
    assert not json.load(ask_console(connection, "console"))["read_only"]
    assert b'"name":"t"' in ask_console(connection, "topic/list").read()
    print(f"{title}: the published console shows the topics, and takes changes")


def check_registry(title: str, host: Host) -> None:
    connection = http.client.HTTPConnection(host.address, host.registry_port, PATIENCE)
    connection.request("POST", "/subjects/t-value/versions", json.dumps({"schema": '"long"'}))
    assert json.load(connection.getresponse())["id"] == 1
    print(f"{title}: the published schema registry takes a schema")


def serve_and_restart(title, network, hosts, command, is_ready, which):
    """A cluster that is formed though names come late, serves, and goes on while each of its nodes restarts."""
    for host in hosts:
        host.start(command)
    time.sleep(1)
    network.tell_names()
    for host in hosts:
        until_ready(title, host, is_ready)
    first, last = hosts[0], hosts[-1]
    first.said("waymark", "topic", "create", "t", "--partitions", "3")
    first.said("waymark", "produce", "t", text="1\n2\n3\n")
    for host in hosts:
        host.stop(which)
        if host is first and len(hosts) > 1:
            # The others keep running, so they must resolve its name anew.
            host.change_address()
            network.tell_names()
        host.start(command)
        until_ready(title, host, is_ready)
        last.said("waymark", "cluster", "health", "--wait", "60s")
    # Through the last node, whoever leads: each one knows an address at which the others are reached.
    read = last.said("waymark", "consume", "t", "-e").split()
    assert sorted(read) == ["1", "2", "3"], read
    check_kafka_addresses(title, hosts)
    if first.console_port:
        check_console(title, first)
    if first.registry_port:
        check_registry(title, first)
    for host in hosts:
        # The hook would wait minutes for the nodes that have already stopped for good.
        host.before_stop = None
        host.stop(which)
    print(f"{title}: formed, served, and restarted node by node")


def image():
    """What the container file sets for every process in its image."""
    text = (DEPLOY / "Containerfile").read_text().replace("\\\n", " ")
    last = text.rsplit("\nFROM ", 1)[1]
    value = lambda key: re.search(rf"^{key} (.+)$", last, re.MULTILINE).group(1)
    return {
        "environment": dict(pair.split("=", 1) for pair in value("ENV").split()),
        "user": int(value("USER").split(":")[0]),
        "data": value("VOLUME"),
        "command": yaml.safe_load(value("ENTRYPOINT")) + yaml.safe_load(value("CMD")),
        "signal": signal.Signals[value("STOPSIGNAL")],
    }


def compose(program):
    network, of_image = Network(), image()
    services = yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"]
    assert [name for name, it in services.items() if "build" in it] == ["waymark-1"], "several builds of one tag collide"
    hosts, probes = [], {}
    for name, service in services.items():
        if not service["image"].startswith("waymark:"):
            continue
        assert service["image"] == services["waymark-1"]["image"] and service["pull_policy"] == "never", name
        assert service["read_only"] and service["volumes"] == [f"{name}:{of_image['data']}"], name
        environment = {**of_image["environment"], **service["environment"]}
        assert "0.0.0.0" not in str(environment), f"{name} listens on IPv4 only"
        assert all(port.startswith(f"{LOOPBACK}:") for port in service["ports"]), name
        host = Host(network, [service["hostname"]], program, of_image["user"], of_image["data"], environment)
        hosts.append(host)
        host.kafka_port = int(environment["WAYMARK_LISTEN_KAFKA"].rsplit(":", 1)[1])
        _address, outer, inner = service["ports"][-1].split(":")
        host.published = int(inner), ("localhost", int(outer))
        probes[host] = service["healthcheck"]["test"][1:]
    [hosts[0].console_port] = [int(it.split(":")[2]) for it in services["waymark-1"]["ports"] if it.startswith(f"{LOOPBACK}:7301:")]
    [hosts[0].registry_port] = [int(it.split(":")[2]) for it in services["waymark-1"]["ports"] if it.startswith(f"{LOOPBACK}:8081:")]
    is_ready = lambda host: host.call(probes[host]).returncode == 0
    serve_and_restart("compose.yaml", network, hosts, of_image["command"], is_ready, of_image["signal"])


def expanded(text: str, environment: dict[str, str]) -> str:
    """Replaces $(NAME) and $$, as the kubelet does in variables and arguments."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: environment[found[1]] if found[1] else "$", text)


def configure(host: Host, pod: dict, objects: Objects, index: int = 0, zone: str = "") -> None:
    """As the kubelet: gives a host the environment of a pod, and the files of its Secrets and ConfigMaps."""
    [container] = pod["containers"]
    known = {
        "metadata.namespace": "default",
        "metadata.labels['apps.kubernetes.io/pod-index']": str(index),
        f"metadata.labels['{ZONE}']": zone,
    }
    # What Kubernetes tells of a service that somebody has called waymark-node.
    environment = {**image()["environment"], "WAYMARK_NODE_SERVICE_HOST": "10.0.0.1", "WAYMARK_NODE_PORT": "tcp://10.0.0.1:7001"}
    for variable in container.get("env", []):
        value = variable.get("value") or known[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        environment[variable["name"]] = expanded(value, environment)
    host.environment = environment
    for volume in pod.get("volumes", []):
        [mount] = [it for it in container["volumeMounts"] if it["name"] == volume["name"]]
        assert "subPath" not in mount, "the kubelet would never update these files"
        folder = pathlib.Path(tempfile.mkdtemp(prefix="projected-"))
        folder.chmod(0o755)
        projected = volume.get("projected") or {"defaultMode": 0o644, "sources": [{"configMap": volume["configMap"]}]}
        for name, content in projected_files(projected, objects).items():
            (folder / name).write_bytes(content)
            (folder / name).chmod(projected["defaultMode"])
            os.chown(folder / name, 0, pod["securityContext"].get("fsGroup", 0))
        host.mount(folder, mount["mountPath"])


def projected_files(volume: dict, objects: Objects) -> dict[str, bytes]:
    files = {}
    for source in volume["sources"]:
        kind, decode = ("Secret", base64.b64decode) if "secret" in source else ("ConfigMap", str.encode)
        [reference] = source.values()
        data = objects[kind, reference["name"]]["data"]
        paths = {it["key"]: it["path"] for it in reference.get("items", [])} or {key: key for key in data}
        files.update({path: decode(data[key]) for key, path in paths.items()})
    return files


def by_kind_and_name(documents: Iterable[dict]) -> Objects:
    return {(it["kind"], it["metadata"]["name"]): it for it in documents}


def pods(network, program, objects=None, existing=0):
    """The pods of a StatefulSet, by default the manifests': their hosts, their command, and whether one of them is ready.

    It leaves out the first `existing` pods.
    """
    objects = objects or by_kind_and_name(yaml.safe_load_all((DEPLOY / "kubernetes/waymark.yaml").read_text()))
    spec = objects["StatefulSet", "waymark"]["spec"]
    pod = spec["template"]["spec"]
    container = pod["containers"][0]
    assert ("Service", spec["serviceName"]) in objects and container["securityContext"]["readOnlyRootFilesystem"]
    [data] = [it["mountPath"] for it in container["volumeMounts"] if it["name"] == "data"]
    hosts = []
    for index in range(spec["ordinals"]["start"] + existing, spec["ordinals"]["start"] + spec["replicas"]):
        name = f"waymark-{index}"
        names = [name, f"{name}.{spec['serviceName']}.default.svc"]
        host = Host(network, names, program, pod["securityContext"]["runAsUser"], data, {})
        configure(host, pod, objects, index)
        host.kafka_port = {it["name"]: it["containerPort"] for it in container["ports"]}.get("kafka")
        host.before_stop = container["lifecycle"]["preStop"]["exec"]["command"]
        hosts.append(host)
    probes = [container[name]["grpc"] for name in ["startupProbe", "livenessProbe", "readinessProbe"]]

    def is_ready(host):
        """As the kubelet: gRPC's health service, at the pod's own address."""
        def answers(probe):
            at = {"WAYMARK_LISTEN_CLIENT": f"{host.address}:{probe['port']}"}
            return host.call(["waymark", "probe", probe.get("service") or "ready"], **at).returncode == 0

        return all(map(answers, probes))

    return hosts, image()["command"][:1] + container["args"], is_ready


def kubernetes(program):
    network = Network()
    serve_and_restart("kubernetes/waymark.yaml", network, *pods(network, program), image()["signal"])


def unit(program):
    """One node as systemd runs it; with a configuration that no restart can help, it says so by its exit code."""
    text = (DEPLOY / "waymark.service").read_text()
    value = lambda key: re.search(rf"^{key}=(.+)$", text, re.MULTILINE).group(1)
    network = Network()
    # A user that systemd makes up.
    host = Host(network, ["server"], program, 61234, f"/var/lib/{value('StateDirectory')}", {})
    command = shlex.split(value("ExecStart"))
    config = host.root / command[-1].lstrip("/")
    config.parent.mkdir()
    config.write_text((DEPLOY / "debian/node.toml").read_text())
    address, port = re.search(r'^kafka = "(.+):(\d+)"$', config.read_text(), re.MULTILINE).groups()
    assert address == LOOPBACK, "without authentication, a fresh installation is reached from its own machine only"
    host.kafka_port, host.is_local = int(port), True
    is_ready = lambda host: host.call(["waymark", "probe", "ready", "--config", command[-1]]).returncode == 0
    serve_and_restart("waymark.service", network, [host], command, is_ready, signal.SIGTERM)
    host.user, service = 0, host.user
    host.said("waymark", "recover", "--config", command[-1])
    host.user = service
    host.start(command)
    until_ready("waymark.service", host, is_ready)
    host.stop(signal.SIGTERM)
    print("waymark.service: the node starts after root has looked at its disk")
    config.write_text("[node]\nidentity = 1\n")
    refused = host.call(command)
    assert refused.returncode == int(value("RestartPreventExitStatus")), refused
    print("waymark.service: a configuration that cannot be used ends the restarts")


def main():
    program = pathlib.Path(sys.argv[1]).resolve()
    isolation.run_each("the processes of deploy/", [compose, kubernetes, unit], program)


if __name__ == "__main__":
    main()
