"""A member of a group, which outlives its streams: it opens the next one when one ends."""

import math
import os
import socket
import threading
import time
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass
from types import TracebackType
from typing import Self

from .connection import FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS, Connection, Deadline
from .errors import OutcomeUnknown, WaymarkError, is_retriable
from .holds import Hold
from .stream import KEEPALIVE_MS, Request, Stream
from .trouble import LOGGER, WARNING_INTERVAL_SECONDS, printable
from .v1 import apps_pb2

MAX_PROCESSING_SECONDS = 3600
TOPIC_CHECK_SECONDS = 0.5
# After a stop, leaving waits so long for a record that the loop has passed on, or may have forgotten.
DRAIN_SECONDS = 20
# A node that works has committed and left the group by then.
LEAVE_SECONDS = 10
# A signal handler may stop the member just before its own thread begins to wait.
LONGEST_WAIT_SECONDS = 1
# The node keeps 48 characters of a member's name.
HOST_CHARACTERS = 40


@dataclass(frozen=True)
class MemberOptions:
    idle_seconds: float | None
    max_processing_seconds: float
    wait_for_topics: bool
    # Of the first join.
    timeout: float | None

    def __post_init__(self) -> None:
        if not self.max_processing_seconds > 0:
            raise ValueError(f"max_processing_seconds must be above 0, not {self.max_processing_seconds!r}")


class Member:
    def __init__(self, connection: Connection, opening: Request, options: MemberOptions) -> None:
        name = f"{socket.gethostname()[:HOST_CHARACTERS]}-{os.getpid()}".encode(errors="ignore").decode()
        opening.options.CopyFrom(
            apps_pb2.StreamOptions(member_name=name, keepalive_ms=KEEPALIVE_MS, accepts_recalls=True)
        )
        self._connection = connection
        self._opening = opening
        self._options = options
        self._process = os.getpid()
        self._changed = threading.Condition()
        self._is_stopped = False
        # The program has asked for a clean stop, so leaving waits for all that it holds.
        self._is_draining = False
        self._is_closed = False
        self._on_close: Callable[[Member], None] = lambda _: None
        self._awaits_topics = options.wait_for_topics
        self._topic_warning_at = 0.0
        self._in_hand: list[Hold] = []
        # Says whether handlers are running or about to.
        self._has_handlers: Callable[[], bool] | None = None
        self._join(connection.deadline(options.timeout))

    def stop(self) -> None:
        """Ends the loop after the record in hand. Any thread or signal handler may call it."""
        with self._changed:
            self._is_stopped = self._is_draining = True
            self._changed.notify_all()

    def close(self, timeout: float | None = None) -> None:
        """Leaves the group. After `stop`, it first waits for the records that other threads are working on.

        Raises OutcomeUnknown unless the node confirms what the last stream has said.
        """
        self._leave(timeout, threading.get_ident(), has_failed=False)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._leave(None, threading.get_ident(), has_failed=error is not None)

    def _leave(self, timeout: float | None, caller: Hashable, has_failed: bool) -> None:
        if self._process != os.getpid():
            return
        end_at = math.inf if timeout is None else time.monotonic() + timeout
        with self._changed:
            if self._is_closed:
                return
            self._is_closed = self._is_stopped = True
            self._changed.notify_all()
            stream = self._stream
        self._on_close(self)
        began = time.monotonic()
        drain_seconds = (timeout or DRAIN_SECONDS) if self._is_draining and not has_failed else -math.inf

        def is_awaited(hold: Hold) -> bool:
            # The thread that took a record from a loop may be an idle thread of a pool, so only a
            # handler's record is known to be worked on.
            if hold.owner == caller or (hold.owner is not None and hold not in self._in_hand):
                return hold.owner != caller
            return not hold.is_dropped and time.monotonic() < max(began, hold.since) + drain_seconds

        def is_finished() -> bool:
            holds = stream.holds.unsettled.values()
            # A handler that closes its own member cannot wait for itself.
            if self._has_handlers and not any(hold.owner == caller for hold in holds):
                return bool(stream.end) or not self._has_handlers()
            return bool(stream.end) or not any(map(is_awaited, holds))

        try:
            # The last part of the time is for the commit.
            self._wait_until(is_finished, end_at - min(1, (timeout or 0) / 2))
        finally:
            end = stream.finish(min(max(end_at - time.monotonic(), 0), LEAVE_SECONDS))
        # The program's own error matters more.
        if stream.lacks_confirmation() and not has_failed:
            why = f"the last acknowledgements are not confirmed, so their records may be redelivered: {end.message}"
            raise OutcomeUnknown(end.code, why)

    def _loop(self, most_bytes: int) -> Iterator[tuple[Stream, list[Hold]]]:
        while (taken := self._take(most_bytes, threading.get_ident())) or self._await_records():
            try:
                if taken:
                    yield taken
            except GeneratorExit:
                self._drop(taken[1] if taken else [])
                raise

    def _take(self, most_bytes: int, owner: Hashable) -> tuple[Stream, list[Hold]] | None:
        """Returns at least one record if any has come, and never waits."""
        self._check_process()
        with self._changed:
            for hold in self._in_hand:
                hold.owner = None
            stream = self._stream
            if self._is_stopped or not stream.holds.buffered:
                self._changed.notify_all()
                return None
            taken = self._in_hand = stream.holds.take(most_bytes, owner)
            return stream, taken

    def _drop(self, in_hand: list[Hold]) -> None:
        """The program has left its loop, so nothing may wait for the records that it had in hand."""
        # The garbage collector may call this in any thread, so it takes no lock.
        for hold in in_hand:
            hold.owner, hold.is_dropped = None, True

    def _await_records(self, is_ready: Callable[[], object] | None = None, is_idle: bool = True) -> bool:
        """Waits until a record can be taken, and opens new streams meanwhile. Returns False if the loop should end."""
        idle_seconds = math.inf if self._options.idle_seconds is None or not is_idle else self._options.idle_seconds
        idle_at = time.monotonic() + idle_seconds
        has_records = is_ready or (lambda: self._stream.holds.buffered)
        while True:
            with self._changed:
                has_news = self._wait_until(lambda: self._is_stopped or self._stream.end or has_records(), idle_at)
                stream = self._stream
                if self._is_stopped or not has_news:
                    return False
                if stream.end is None or (is_ready and is_ready()):
                    return True
            if self._is_topic_missing(stream.end):
                if time.monotonic() >= idle_at:
                    return False
                self._rejoin(TOPIC_CHECK_SECONDS)
                continue
            if stream.end.code != "OK" and not is_retriable(stream.end):
                raise stream.end
            if unfinished := len(stream.holds.unsettled):
                why = printable(str(stream.end))
                LOGGER.warning("%d unfinished records will be redelivered: their stream ended: %s", unfinished, why)
            if stream.has_fallen_silent:
                self._opening.options.replaces = stream.member_id
                self._connection.note_failure(stream.end, stream.address, time.monotonic() - stream.silence_limit)
            # Only a nack at an older node closes a stream here, and it needs a back-off.
            self._rejoin(LONGEST_PAUSE_SECONDS if stream.is_closing else FIRST_PAUSE_SECONDS)
            idle_at = time.monotonic() + idle_seconds

    def _wait_until(self, is_reached: Callable[[], object], end_at: float) -> bool:
        with self._changed:
            while not is_reached():
                if (seconds := end_at - time.monotonic()) <= 0:
                    return False
                self._changed.wait(min(seconds, LONGEST_WAIT_SECONDS))
            return True

    def _rejoin(self, pause: float) -> None:
        self._wait_until(lambda: self._is_stopped, time.monotonic() + pause)
        self._join(self._connection.deadline())

    def _join(self, deadline: Deadline) -> None:
        try:
            self._connection.retry(self._open, deadline)
        except WaymarkError as error:
            if not self._is_topic_missing(error):
                raise
            if isinstance(self._opening, apps_pb2.SubscribeRequest) and len(self._opening.topics) == 1:
                # All records of a topic that is created later are new.
                self._opening.from_latest = False
            if time.monotonic() >= self._topic_warning_at:
                self._topic_warning_at = time.monotonic() + WARNING_INTERVAL_SECONDS
                LOGGER.warning("waiting until the topic is created: %s", printable(error.message))
        else:
            self._awaits_topics = False
            self._opening.options.replaces = ""

    def _is_topic_missing(self, error: WaymarkError) -> bool:
        return self._awaits_topics and error.code == "NOT_FOUND"

    def _open(self, seconds: float) -> None:
        began, limit = time.monotonic(), self._options.max_processing_seconds
        with self._changed:
            if self._is_stopped:
                return
            opening = type(self._opening).FromString(self._opening.SerializeToString())
            previous: Stream | None = getattr(self, "_stream", None)
            stream = self._stream = Stream(
                self._connection, opening, self._changed, join_seconds=seconds, max_processing_seconds=limit
            )
            stream.needs_ok = previous is not None and previous.lacks_confirmation()
            try:
                self._wait_until(lambda: stream.has_joined or stream.end or self._is_stopped, math.inf)
            except BaseException:
                stream.abandon("the application was interrupted")
                raise
        if stream.end and not stream.has_joined and not self._is_stopped:
            self._connection.note_failure(stream.end, stream.address, began)
            raise stream.end
        self._connection.trouble.note_success()

    def _check_process(self) -> None:
        if self._process != os.getpid():
            raise WaymarkError("FAILED_PRECONDITION", "a stream does not survive a fork: open one in this process")
