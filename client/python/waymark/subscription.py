"""A member of a consumer group, which acknowledges records or consumes them in atomic writes."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from .connection import Connection
from .errors import OutcomeUnknown, WaymarkError
from .member import Member
from .records import Message, Writable, encode_all, message_fields
from .stream import Stream
from .v1 import apps_pb2

# Leaves room for a batch's output in a request of 4 MiB.
BATCH_BYTES = 1 << 20


@dataclass(frozen=True)
class Delivery(Message):
    """A record of a subscription."""

    _ack: Callable[[], None] = field(repr=False, compare=False)

    def ack(self) -> None:
        """Says that the record is done. Any thread may call it, in any order."""
        self._ack()


class Batch(tuple[Delivery, ...]):
    """The records that had arrived when the program asked."""

    _transact: Callable[[list[apps_pb2.TopicRecord]], bool]

    def ack(self) -> None:
        for delivery in self:
            delivery.ack()

    def transact(
        self, topic: str | Mapping[str, Iterable[Writable]], records: Iterable[Writable] | None = None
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
        return self._transact([apps_pb2.TopicRecord(topic=name, record=record) for name, record in encoded])


class Subscription(Member):
    def __init__(
        self, connection: Connection, opening: apps_pb2.SubscribeRequest, writer: str | None, idle_seconds: float | None
    ) -> None:
        self._writer = writer
        self._ticket = ""
        self._ticket_request = apps_pb2.TicketRequest(writer=writer)
        self._replacement: WaymarkError | None = None
        # The stream and the ack ids of the batch that awaits its transaction.
        self._unconsumed: tuple[Stream, list[str]] | None = None
        super().__init__(connection, opening, idle_seconds)

    def __iter__(self) -> Iterator[Delivery]:
        if self._writer is not None:
            raise TypeError("a subscription with a writer commits only by batch.transact: loop over batches()")
        while taken := self._take(most_bytes=0):
            yield self._delivery(self._stream, taken[0])

    def batches(self) -> Iterator[Batch]:
        while True:
            if self._replacement:
                raise self._replacement
            if self._unconsumed and self._unconsumed[0].end is None:
                raise TypeError("the last batch is not consumed: call its transact, with no records if it has none")
            if not (taken := self._take(BATCH_BYTES)):
                return
            yield self._batch(self._stream, taken)

    def _delivery(self, stream: Stream, delivery: apps_pb2.Delivery) -> Delivery:
        ack_id = delivery.ack_id

        def ack() -> None:
            if self._writer is not None:
                raise TypeError("ack commits nothing in a subscription with a writer: call batch.transact")
            stream.needs_ok = True
            stream.ack(ack_id)

        return Delivery(**message_fields(delivery), _ack=ack)

    def _batch(self, stream: Stream, taken: list[apps_pb2.Delivery]) -> Batch:
        batch = Batch(self._delivery(stream, delivery) for delivery in taken)
        source = (stream, [delivery.ack_id for delivery in taken])
        batch._transact = lambda records: self._transact(source, records)
        if self._writer is not None:
            self._unconsumed = source
        return batch

    def _open(self) -> None:
        # A new ticket ends the writer's unfinished transaction, so the stream starts at final offsets.
        if self._writer is not None and not self._is_stopped:
            self._ticket = (
                self._ticket or self._connection.attempt("GetTicket", self._ticket_request, apps_pb2.Ticket).ticket
            )
        super()._open()

    def _transact(self, source: tuple[Stream, list[str]], records: list[apps_pb2.TopicRecord]) -> bool:
        self._check_process()
        stream, ack_ids = source
        if self._writer is None:
            raise TypeError("transact needs a subscription with a name for its writer: subscribe with writer=")
        if self._replacement:
            raise self._replacement
        if source is not self._unconsumed:
            raise TypeError("only the latest batch can transact, and only once: put all its records into one call")
        if stream.end:
            return False
        try:
            self._commit(records, ack_ids)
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
        for ack_id in ack_ids:
            stream.ack(ack_id)
        return True

    def _commit(self, records: list[apps_pb2.TopicRecord], ack_ids: list[str]) -> None:
        connection = self._connection
        deadline = connection.deadline()
        ticket, self._ticket = self._ticket, ""
        ticket = ticket or connection.ticket(self._ticket_request, deadline)
        # After any failure the ticket is exchanged. Asking by name would replace a writer that has replaced this one.
        self._ticket_request = apps_pb2.TicketRequest(aborted_ticket=ticket)
        request = apps_pb2.TransactRequest(ticket=ticket, records=records, consumed=ack_ids)
        answer = connection.write(lambda _: connection.attempt("Transact", request, apps_pb2.Ticket), deadline)
        self._ticket = answer.ticket
