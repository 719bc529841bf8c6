"""Calls one function for the records of a member, several at a time, and one at a time for each key."""

import inspect
import math
import time
from collections.abc import Callable, Hashable

from .errors import WaymarkError
from .holds import Hold, lane_of, name_of
from .queue import Job, Queue
from .subscription import Delivery, Subscription
from .trouble import LOGGER
from .v1 import apps_pb2

# The most that the window of a stream can be.
MOST_CONCURRENCY = 1000
# Stands for a handler whose thread or task has not begun yet.
STARTING = "starting"


def check_handler(handler: object, concurrency: int) -> None:
    if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise TypeError("the handler must not contain `yield`, because calling it would not run its body")
    if not isinstance(concurrency, int) or not 1 <= concurrency <= MOST_CONCURRENCY:
        raise ValueError(f"concurrency is a whole number from 1 to {MOST_CONCURRENCY}, not {concurrency!r}")


class Dispatcher:
    """`start` runs the handler elsewhere, and sees to it that `finish` is called."""

    def __init__(self, member: Subscription | Queue, concurrency: int, start: Callable[[Delivery | Job], None]) -> None:
        self._member = member
        self._concurrency = concurrency
        self._start = start
        self._busy_lanes: dict[Hashable, Hold] = {}
        member._has_handlers = lambda: self._hung() is None and bool(self._busy_lanes or self._can_start())

    def run(self) -> None:
        """Returns once the member has stopped, its handlers have ended, and it has left its group."""
        member = self._member
        with member:
            try:
                while not self._hung() and (self._dispatch() or self._await_work()):
                    pass
            finally:
                member.stop()
                while member._wait_until(self._has_news, math.inf) and not self._hung():
                    if not self._dispatch() and not self._busy_lanes:
                        break
            # To join again would take the record away from members that can still handle it.
            if hung := self._hung():
                why = f"the handler of {name_of(hung.delivery)} has run for longer than max_processing_seconds"
                raise WaymarkError("DEADLINE_EXCEEDED", f"{why}, so this member has left its group")

    def finish(self, item: Delivery | Job, error: BaseException | None) -> None:
        """An outcome that the handler has given by itself stands."""
        hold = item._hold
        if error is not None:
            LOGGER.warning("the handler has failed on %s, which is handed back", name_of(hold.delivery), exc_info=error)
        with self._member._changed:
            if isinstance(item, Job):
                _ = item.accept() if error is None else item.release(error)
            elif error is None:
                item.ack()
            else:
                item.nack()
            del self._busy_lanes[lane_of(hold.delivery)]
            self._member._changed.notify_all()

    def _await_work(self) -> bool:
        """Time in which handlers run does not count as idle."""
        is_idle = not self._busy_lanes
        is_ready = self._can_start if is_idle else self._has_news
        return self._member._await_records(is_ready, is_idle)

    def _has_news(self) -> bool:
        return self._can_start() or not self._busy_lanes or self._hung() is not None

    def _hung(self) -> Hold | None:
        before = time.monotonic() - self._member._options.max_processing_seconds
        with self._member._changed:
            return next((hold for hold in self._busy_lanes.values() if hold.since < before), None)

    def _is_free(self, delivery: apps_pb2.Delivery) -> bool:
        member = self._member
        is_due = not member._is_stopped or member._stream.holds.is_overtaken(delivery)
        return is_due and lane_of(delivery) not in self._busy_lanes

    def _can_start(self) -> bool:
        has_room = len(self._busy_lanes) < self._concurrency
        return has_room and self._member._stream.holds.first(self._is_free) is not None

    def _dispatch(self) -> bool:
        with self._member._changed:
            stream = self._member._stream
            has_room = len(self._busy_lanes) < self._concurrency
            hold: Hold | None = stream.holds.take_first(self._is_free, STARTING) if has_room else None
            if hold is None:
                return False
            self._busy_lanes[lane_of(hold.delivery)] = hold
        item = self._member._item(stream, hold)
        try:
            self._start(item)
        except Exception as error:
            self.finish(item, error)
            raise
        return True
