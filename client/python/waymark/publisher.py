"""Publishes to one topic, one request at a time. Callers that wait meanwhile share the next request."""

import threading
from collections import deque
from copy import copy
from dataclasses import dataclass
from itertools import islice

from .connection import Connection
from .errors import OutcomeUnknown, WaymarkError
from .records import Placement
from .v1 import apps_pb2, records_pb2

# A larger call travels alone, so that sharing never takes a request over the node's limits.
SHARED_BYTES = 1 << 20
SHARED_RECORDS = 10_000


@dataclass(eq=False)
class Call:
    records: list[records_pb2.LogRecord]
    size: int
    deadline: float
    outcome: list[Placement] | Exception | None = None


class Publisher:
    def __init__(self, connection: Connection, topic: str) -> None:
        self._connection = connection
        self._topic = topic
        self._ticket = ""
        self._changed = threading.Condition()
        self._waiting: deque[Call] = deque()
        self._sending: Call | None = None

    def publish(self, records: list[records_pb2.LogRecord]) -> list[Placement]:
        """Sends for all who wait, or waits for the thread that does."""
        call = Call(records, sum(record.ByteSize() for record in records), self._connection.deadline())
        try:
            with self._changed:
                self._waiting.append(call)
            while call.outcome is None:
                self._take_turn(call)
        finally:
            with self._changed:
                if call.outcome is None and call in self._waiting:
                    self._waiting.remove(call)
        if isinstance(call.outcome, Exception):
            # Each thread needs its own traceback.
            raise copy(call.outcome)
        return call.outcome

    def _take_turn(self, own: Call) -> None:
        calls: list[Call] = []
        try:
            with self._changed:
                self._changed.wait_for(lambda: own.outcome is not None or self._sending is None)
                if own.outcome is not None:
                    return
                self._sending = own
                calls = self._next_calls()
            self._send(calls)
        finally:
            with self._changed:
                for call in calls:
                    if call.outcome is None:
                        why = "the records may be stored: the thread that was sending them was interrupted"
                        call.outcome = OutcomeUnknown("CANCELLED", why)
                if self._sending is own:
                    self._sending = None
                    self._changed.notify_all()

    def _next_calls(self) -> list[Call]:
        calls: list[Call] = []
        size = count = 0
        while self._waiting:
            size += self._waiting[0].size
            count += len(self._waiting[0].records)
            if calls and (size > SHARED_BYTES or count > SHARED_RECORDS):
                break
            calls.append(self._waiting.popleft())
        return calls

    def _send(self, calls: list[Call]) -> None:
        records = [record for call in calls for record in call.records]
        has_old_ticket = bool(self._ticket)
        try:
            placements = iter(self._request(records, max(call.deadline for call in calls)))
        except Exception as error:
            if len(calls) > 1 and _has_stored_nothing(error):
                # Halving finds the bad record with few requests, each of which costs a ticket.
                self._send(calls[: len(calls) // 2])
                self._send(calls[len(calls) // 2 :])
            elif has_old_ticket and (_has_stored_nothing(error) or _is_refusal(error, "NOT_FOUND")):
                # The ticket may be at fault: it holds the topic's id and limits as they were.
                self._send(calls)
            else:
                for call in calls:
                    call.outcome = error
        else:
            for call in calls:
                call.outcome = list(islice(placements, len(call.records)))

    def _request(self, records: list[records_pb2.LogRecord], deadline: float) -> list[Placement]:
        # Only a success leaves a ticket, so no other request can ever use this one.
        ticket, self._ticket = self._ticket, ""
        ticket = ticket or self._connection.ticket(apps_pb2.TicketRequest(topic=self._topic), deadline)
        request = apps_pb2.PublishRequest(topic=self._topic, ticket=ticket, records=records)

        def attempt(is_repeat: bool) -> apps_pb2.Published:
            request.retry = is_repeat
            return self._connection.attempt("Publish", request, apps_pb2.Published)

        published = self._connection.write(attempt, deadline)
        self._ticket = published.ticket
        return [Placement(at.partition, at.offset if at.HasField("offset") else None) for at in published.placements]


def _has_stored_nothing(error: Exception) -> bool:
    return _is_refusal(error, "INVALID_ARGUMENT")


def _is_refusal(error: Exception, code: str) -> bool:
    return isinstance(error, WaymarkError) and error.code == code and not isinstance(error, OutcomeUnknown)
