"""A worker of a share group, and its jobs."""

from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field

from .holds import Hold
from .member import Member
from .records import Message, decode
from .stream import Stream

# The node keeps 256 bytes.
_MOST_ERROR_CHARACTERS = 256


def error_text(error: BaseException | str | None) -> str:
    text = "" if error is None else str(error)
    if isinstance(error, BaseException):
        text = f"{type(error).__name__}: {text}" if text else type(error).__name__
    # A lone surrogate, as in the name of a file, would keep the outcome from being sent.
    return text[:_MOST_ERROR_CHARACTERS].encode(errors="replace").decode()


@dataclass(frozen=True)
class Job(Message):
    """A locked record. Each outcome returns at once; its future becomes True if the cluster has confirmed it."""

    # Its failed deliveries plus one.
    delivery_count: int
    # These are fields, so that `dataclasses.replace` keeps them.
    _stream: Stream = field(repr=False, compare=False)
    _hold: Hold = field(repr=False, compare=False)

    def accept(self) -> Future[bool]:
        """The job is done."""
        return self._stream.settle(self._hold, "accept")

    def release(self, error: BaseException | str | None = None) -> Future[bool]:
        """This delivery has failed, and the job comes again. If it is given up, its dead letter shows the error."""
        return self._stream.settle(self._hold, "release", error_text(error))

    def reject(self, error: BaseException | str | None = None) -> Future[bool]:
        """No delivery can succeed, so the job is given up. Its dead letter shows the error."""
        return self._stream.settle(self._hold, "reject", error_text(error))

    def renew(self) -> None:
        """Restarts the time limits of the job."""
        self._stream.renew(self._hold)


class Queue(Member):
    def __iter__(self) -> Iterator[Job]:
        for stream, (hold,) in self._loop(most_bytes=0):
            yield self._item(stream, hold)

    def _item(self, stream: Stream, hold: Hold) -> Job:
        return decode(Job, hold.delivery, delivery_count=hold.delivery.delivery_count, _stream=stream, _hold=hold)
