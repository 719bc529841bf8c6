"""Runs a load in the background, and slows a node down meanwhile."""

import json
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Event, Thread

from .clusters import Figures
from .processes import Command, Failure, Process, last_lines, spawn, wait_until

STOPPED_SECS, RUNNING_SECS = 0.45, 0.05


class Load:
    """A client that prints a line when the fault is due. The constructor waits for that line."""

    def __init__(self, command: Command, folder: Path, cue: str = "cue") -> None:
        self.file = folder / "load.txt"
        with self.file.open("w") as output:
            self.process = spawn(command, output, subprocess.STDOUT)
        wait_until("the load is warm", lambda: self.has_ended() or cue in self.file.read_text().splitlines())
        if self.has_ended():
            raise Failure(f"the load has ended before the fault:\n{last_lines(self.output())}")

    def has_ended(self) -> bool:
        return self.process.poll() is not None

    def wait_at_most(self, secs: float) -> None:
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(secs)

    def output(self) -> str:
        wait_until("the load has ended", self.has_ended)
        output = self.file.read_text()
        if self.process.returncode != 0:
            raise Failure(f"exit status {self.process.returncode} of the load:\n{last_lines(output)}")
        return output

    def figures(self) -> Figures:
        figures: Figures = json.loads(next(line for line in self.output().splitlines() if line.startswith("{")))
        return figures


@contextmanager
def mostly_stopped(process: Process) -> Iterator[None]:
    is_over = Event()

    def stop_and_go() -> None:
        while not is_over.is_set():
            process.send_signal(signal.SIGSTOP)
            is_over.wait(STOPPED_SECS)
            process.send_signal(signal.SIGCONT)
            is_over.wait(RUNNING_SECS)

    thread = Thread(target=stop_and_go, daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
