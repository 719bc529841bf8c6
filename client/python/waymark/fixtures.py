"""Fixtures for pytest, which give each test a cluster of its own."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from . import isolation
from .app import App, connect
from .settings import DEFAULT_ADDRESS

VARIABLES = ("BOOTSTRAP", "KAFKA_BOOTSTRAP", "REGISTRY_URL", "CONSOLE_URL", "HTTP_URL", "PROFILE")
MARK = "waymark-addresses"
# `cat` ends with its input, so the cluster also goes if pytest is killed.
HOLD = f'echo "{MARK} ' + " ".join(f"$WAYMARK_{name}" for name in VARIABLES) + '"; exec cat'
PATIENCE_SECONDS = 60
# The three nodes that `waymark dev` starts by default.
DEV_ADDRESSES = f"{DEFAULT_ADDRESS},127.0.0.1:7002,127.0.0.1:7003"

# pytest's option --waymark-program replaces it.
_default_program = "waymark"


@dataclass(frozen=True)
class Cluster:
    """A temporary cluster and its addresses."""

    program: str
    bootstrap: str
    kafka_bootstrap: str
    registry_url: str
    console_url: str
    http_url: str
    # The administrator's profile with `--secure`, and otherwise empty.
    profile: str

    def run(self, *arguments: str) -> str:
        """Runs a command against this cluster, such as `run("topic", "create", "orders")`, and returns its output."""
        variables = {**os.environ, "WAYMARK_BOOTSTRAP": self.bootstrap, "WAYMARK_PROFILE": self.profile}
        command = [self.program, *arguments]
        ran = subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if ran.returncode != 0:
            raise RuntimeError(f"{command} has exited with {ran.returncode}: {ran.stderr}")
        return ran.stdout


@contextmanager
def temporary_cluster(*options: str, program: str | None = None) -> Iterator[Cluster]:
    """Runs `waymark dev --temporary` with further options, for a fixture of your own."""
    program = program or _default_program
    path = shutil.which(program)
    if path is None:
        raise RuntimeError(f"{program} is not found: put it on the PATH, or give pytest --waymark-program=FILE")
    command = [path, "dev", "--temporary", *options, "--", "sh", "-c", HOLD]
    with (
        tempfile.TemporaryFile("w+") as log,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as process,
    ):
        try:
            line = next((line for line in process.stdout or () if line.startswith(MARK)), None)
            if line is None:
                log.seek(0)
                raise RuntimeError(f"`waymark dev --temporary` did not start a cluster: {log.read()}")
            yield Cluster(path, *line.rstrip("\n").split(" ", len(VARIABLES))[1:])
        finally:
            try:
                # A forked child may keep the input open.
                process.terminate()
                process.communicate(timeout=PATIENCE_SECONDS)
            finally:
                process.kill()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--waymark-program", default="waymark", metavar="FILE", help="the waymark binary for the fixtures")


def pytest_configure(config: pytest.Config) -> None:
    global _default_program
    _default_program = config.getoption("waymark_program")


def _own_address() -> str:
    return os.environ.get("WAYMARK_BOOTSTRAP") or DEV_ADDRESSES


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """The other fixtures of a test may run before its cluster exists, and after it is gone."""
    with pytest.MonkeyPatch.context() as patch:
        if "waymark_cluster" in getattr(item, "fixturenames", ()):
            patch.setattr(isolation, "current", isolation.RunningTest(None, _own_address()))
        yield


@pytest.fixture
def waymark_cluster(pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """An empty cluster. `waymark.connect()` without an address reaches it, even if that was called before the test."""
    with temporary_cluster(program=pytestconfig.getoption("waymark_program")) as cluster:
        monkeypatch.setattr(isolation, "current", isolation.RunningTest(cluster.bootstrap, _own_address()))
        for name in VARIABLES:
            monkeypatch.setenv(f"WAYMARK_{name}", getattr(cluster, name.lower()))
        monkeypatch.delenv("WAYMARK_PROFILE")
        yield cluster


@pytest.fixture
def waymark_app(waymark_cluster: Cluster) -> Iterator[App]:
    """A connection to the test's cluster."""
    with connect(waymark_cluster.bootstrap) as app:
        yield app
