"""A worker of a share group, and its jobs."""

from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field

from .member import Member
from .records import Message, message_fields
from .stream import Stream


@dataclass(frozen=True)
class Job(Message):
    """A locked record. Each outcome returns at once; its future becomes True if the cluster has confirmed it."""

    # Its failed deliveries plus one.
    delivery_count: int
    _stream: Stream = field(repr=False, compare=False)
    _ack_id: str = field(repr=False, compare=False)

    def accept(self) -> Future[bool]:
        """The job is done."""
        return self._stream.settle(self._ack_id, "accept")

    def release(self) -> Future[bool]:
        """This delivery has failed, and the job comes again."""
        return self._stream.settle(self._ack_id, "release")

    def reject(self) -> Future[bool]:
        """No delivery can succeed, so the job is given up."""
        return self._stream.settle(self._ack_id, "reject")

    def renew(self) -> None:
        """The job needs another five minutes."""
        self._stream.renew(self._ack_id)


class Queue(Member):
    def __iter__(self) -> Iterator[Job]:
        while taken := self._take(most_bytes=0):
            delivery, stream = taken[0], self._stream
            fields = message_fields(delivery)
            yield Job(**fields, delivery_count=delivery.delivery_count, _stream=stream, _ack_id=delivery.ack_id)
