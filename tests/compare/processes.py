"""Starts, watches and ends child processes, and reads what Linux knows about them and their files."""

import os
import resource
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO

Process = subprocess.Popen[str]
Command = Sequence[object]

HOST = "127.0.0.1"
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# The seconds that a cluster may take for a step that is not measured.
PATIENCE = 120

_children: list[Process] = []


class Failure(Exception):
    """Ends the run with a message for its user."""


def spawn(command: Command, output: IO[str] | int, errors: IO[str] | int | None, open_files: int = 0) -> Process:
    """Starts a process that ends with the scratch folder at the latest."""

    def limit_files() -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (open_files, open_files))

    words = [str(word) for word in command]
    limit = limit_files if open_files else None
    try:
        child = subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=output, stderr=errors, text=True, preexec_fn=limit
        )
    except (OSError, subprocess.SubprocessError) as error:
        raise Failure(f"cannot start {words[0]}: {error}") from error
    _children.append(child)
    return child


def run(command: Command, seconds: float, may_be_cut_short: bool = False) -> str:
    """Returns the output of a command that must succeed. It is killed after so many seconds."""
    child = spawn(command, subprocess.PIPE, subprocess.PIPE)
    shown = " ".join(map(str, command))
    try:
        output, errors = child.communicate(timeout=seconds)
    except subprocess.TimeoutExpired:
        child.kill()
        output, errors = child.communicate()
        if may_be_cut_short:
            return errors + output
        raise Failure(f"not finished after {seconds:.0f} s: {shown}") from None
    if child.returncode != 0:
        raise Failure(f"exit status {child.returncode} of {shown}\n{last_lines(output + errors)}")
    return output


def kill(processes: Sequence[Process]) -> None:
    for process in processes:
        process.kill()
    for process in processes:
        process.wait()


def last_lines(text: str) -> str:
    return "\n".join(text.splitlines()[-10:])


def wait_until(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not is_done():
        if time.monotonic() > deadline:
            raise Failure(f"waited {PATIENCE} s in vain until {what}")
        time.sleep(0.1)


def remove(folder: Path) -> None:
    """Removes many folders at once, because a file system may wait for the disk after each file that it frees."""
    leaves = [parent for parent, folders, _ in os.walk(folder) if not folders and parent != str(folder)]
    with ThreadPoolExecutor(32) as pool:
        list(pool.map(shutil.rmtree, leaves))
    shutil.rmtree(folder)


@contextmanager
def scratch_folder(parent: Path | None) -> Iterator[Path]:
    """Makes a new folder for the clusters. Ends all children and removes it afterwards, also after a signal."""

    def ignore_signals() -> None:
        for number in ENDING_SIGNALS:
            signal.signal(number, signal.SIG_IGN)

    def leave(number: int, _frame: object) -> None:
        ignore_signals()
        raise SystemExit(128 + number)

    for number in ENDING_SIGNALS:
        # Under nohup, SIGHUP stays ignored.
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, leave)
    if parent:
        parent.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="waymark-compare-", dir=parent)).resolve()
    try:
        yield folder
    finally:
        ignore_signals()
        kill(_children)
        remove(folder)


def refuse_busy(ports: Iterable[int]) -> None:
    for port in ports:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((HOST, port))
            except OSError as error:
                raise Failure(f"cannot use port {port}: {error.strerror}. Choose other ports with --port.") from None


def resident_mb(process: Process) -> float:
    pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
    return pages * resource.getpagesize() / 2**20


def counter(process: Process, file: str, name: str) -> int:
    """Reads a line of the form `NAME: NUMBER` from one of the process's files in /proc."""
    lines = dict(line.split(":", 1) for line in Path(f"/proc/{process.pid}/{file}").read_text().splitlines())
    return int(lines[name].split()[0])


def peak_mb(process: Process) -> float:
    return counter(process, "status", "VmHWM") * 1024 / 1e6


def written_mb(process: Process) -> float:
    return counter(process, "io", "write_bytes") / 1e6


def processor_seconds(process: Process) -> float:
    user, system = Path(f"/proc/{process.pid}/stat").read_text().rpartition(") ")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def open_files(process: Process) -> int:
    return len(os.listdir(f"/proc/{process.pid}/fd"))


def disk_mb(folder: Path) -> float:
    """Counts a file with several hard links once, and its holes not at all."""
    blocks = {}
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(FileNotFoundError):
                status = os.lstat(os.path.join(parent, name))
                blocks[status.st_ino] = status.st_blocks
    return sum(blocks.values()) * 512 / 1e6
