"""A member of a consumer group, which acknowledges records or consumes them in atomic writes."""

import time
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from .connection import Connection, Deadline
from .errors import OutcomeUnknown, WaymarkError
from .holds import Hold
from .member import Member, MemberOptions
from .records import Message, Writable, decode, encode_all
from .stream import Stream
from .v1 import apps_pb2

# Leaves room for a batch's output in a request of 4 MiB.
BATCH_BYTES = 1 << 20


@dataclass(frozen=True)
class Delivery(Message):
    """A record of a subscription."""

    # A field, so that `dataclasses.replace` keeps it, and a function, so that `asdict` does not copy the stream.
    _source: Callable[[], tuple[Stream, Hold]] = field(repr=False, compare=False)
    _is_atomic: bool = field(repr=False, compare=False)

    @property
    def _hold(self) -> Hold:
        return self._source()[1]

    @property
    def delivery_count(self) -> int:
        """This member's nacks of the record, plus one."""
        return self._hold.delivery.delivery_count or 1

    def ack(self) -> bool:
        """Says that the record is done. Any thread may call it, in any order. False: it can no longer be sent."""
        self._refuse_writer()
        stream, hold = self._source()
        stream.needs_ok = True
        return stream.ack(hold)

    def nack(self) -> None:
        """Hands the record back. It comes again after a back-off, and its partition waits for it."""
        self._refuse_writer()
        stream, hold = self._source()
        stream.nack(hold)

    def renew(self) -> None:
        """Restarts the time limits of the record."""
        stream, hold = self._source()
        stream.renew(hold)

    def _refuse_writer(self) -> None:
        if self._is_atomic:
            raise TypeError("ack commits nothing in a subscription with a writer: call batch.transact")


class Batch(tuple[Delivery, ...]):
    """The records that had arrived when the program asked."""

    _transact: Callable[[list[apps_pb2.TopicRecord], float | None], bool]

    def ack(self) -> bool:
        return all([delivery.ack() for delivery in self])

    def nack(self) -> None:
        for delivery in self:
            delivery.nack()

    def transact(
        self,
        topic: str | Mapping[str, Iterable[Writable]],
        records: Iterable[Writable] | None = None,
        *,
        timeout: float | None = None,
    ) -> bool:
        """Stores the records and consumes this batch, all or none. A mapping gives the records of several topics.

        False: nothing has happened, and the batch's records come again, here or at another member.
        """
        outputs: Mapping[str, Iterable[Writable]]
        if isinstance(topic, str) and records is not None:
            outputs = {topic: records}
        elif isinstance(topic, Mapping) and records is None:
            outputs = topic
        else:
            # A forgotten output must not consume the batch.
            raise TypeError("transact takes a topic and a list of records, which may be empty, or lists by topic")
        encoded = ((name, record) for name, output in outputs.items() for record in encode_all(output))
        return self._transact([apps_pb2.TopicRecord(topic=name, record=record) for name, record in encoded], timeout)


class Subscription(Member):
    def __init__(
        self, connection: Connection, opening: apps_pb2.SubscribeRequest, writer: str | None, options: MemberOptions
    ) -> None:
        self._writer = writer
        self._ticket = ""
        self._ticket_request = apps_pb2.TicketRequest(writer=writer)
        self._replacement: WaymarkError | None = None
        # The stream and the records of the batch that awaits its transaction.
        self._unconsumed: tuple[Stream, list[Hold]] | None = None
        super().__init__(connection, opening, options)

    def __iter__(self) -> Iterator[Delivery]:
        self._refuse_writer()
        for stream, (hold,) in self._loop(most_bytes=0):
            yield self._item(stream, hold)

    def batches(self) -> Iterator[Batch]:
        for stream, taken in self._loop(BATCH_BYTES):
            yield self._batch(stream, taken)

    def _refuse_writer(self) -> None:
        if self._writer is not None:
            raise TypeError("a subscription with a writer commits only by batch.transact: loop over batches()")

    def _take(self, most_bytes: int, owner: Hashable) -> tuple[Stream, list[Hold]] | None:
        if self._replacement:
            raise self._replacement
        if self._unconsumed and self._unconsumed[0].end is None:
            raise TypeError("the last batch is not consumed: call its transact, with no records if it has none")
        return super()._take(most_bytes, owner)

    def _item(self, stream: Stream, hold: Hold) -> Delivery:
        return decode(Delivery, hold.delivery, _source=lambda: (stream, hold), _is_atomic=self._writer is not None)

    def _batch(self, stream: Stream, taken: list[Hold]) -> Batch:
        batch = Batch([self._item(stream, hold) for hold in taken])
        source = (stream, taken)
        batch._transact = lambda records, timeout: self._transact(source, records, timeout)
        if self._writer is not None:
            self._unconsumed = source
        return batch

    def _open(self, seconds: float) -> None:
        began = time.monotonic()
        # A new ticket ends the writer's unfinished transaction, so the stream starts at final offsets.
        if self._writer is not None and not self._is_stopped:
            self._ticket = self._ticket or self._connection.attempt_ticket(self._ticket_request, seconds)
        super()._open(max(seconds - (time.monotonic() - began), 0.001))

    def _transact(
        self, source: tuple[Stream, list[Hold]], records: list[apps_pb2.TopicRecord], timeout: float | None
    ) -> bool:
        self._check_process()
        stream, taken = source
        deadline = self._connection.deadline(timeout)
        if self._writer is None:
            raise TypeError("transact needs a subscription with a name for its writer: subscribe with writer=")
        if self._replacement:
            raise self._replacement
        if source is not self._unconsumed:
            raise TypeError("only the latest batch can transact, and only once: put all its records into one call")
        if stream.end:
            return False
        try:
            self._commit(records, [hold.ack_id for hold in taken], deadline)
        except BaseException as error:
            code = error.code if isinstance(error, WaymarkError) else None
            if isinstance(error, WaymarkError) and code == "FAILED_PRECONDITION":
                # A new ticket would in turn replace the writer that has replaced this one.
                self._replacement = error
            # After a plain refusal the program may try other records for this batch. Otherwise the offsets decide.
            if code in (None, "ABORTED") or isinstance(error, OutcomeUnknown):
                stream.abandon("a transaction has failed")
            if code == "ABORTED":
                return False
            raise
        self._unconsumed = None
        with self._changed:
            # The offsets are committed, so nothing comes again if the stream has ended meanwhile.
            for hold in taken if stream.end is None else ():
                stream.ack(hold)
        return True

    def _commit(self, records: list[apps_pb2.TopicRecord], ack_ids: list[str], deadline: Deadline) -> None:
        connection = self._connection
        ticket, self._ticket = self._ticket, ""
        ticket = ticket or connection.ticket(self._ticket_request, deadline)
        # After any failure the ticket is exchanged. Asking by name would replace a writer that has replaced this one.
        self._ticket_request = apps_pb2.TicketRequest(aborted_ticket=ticket)
        request = apps_pb2.TransactRequest(ticket=ticket, records=records, consumed=ack_ids)
        self._ticket = connection.write("AppService/Transact", request, apps_pb2.Ticket, deadline).ticket
