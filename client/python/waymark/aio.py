"""The package's API for asyncio. It has the same shape, and never blocks the event loop.

The connections, retries and streams are those of the blocking API, which run in threads of their own.
"""

import asyncio
import contextvars
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from types import TracebackType
from typing import Any, Self, overload

from . import app, queue, subscription
from .admin import Lag, TopicConfig
from .app import Topics
from .handlers import Dispatcher, check_handler
from .holds import Hold
from .member import MAX_PROCESSING_SECONDS, MemberOptions
from .records import Data, Headers, Message, Page, Placement, Writable, decode
from .signals import stopping_on_sigterm
from .stream import Stream
from .subscription import BATCH_BYTES, Delivery

__all__ = ["App", "Batch", "Delivery", "Job", "Queue", "Subscription", "connect"]


def _in_thread[Result](call: Callable[[], Result]) -> Future[Result]:
    """The loop's own executor has few threads, and a wait for records would keep one of them."""
    future: Future[Result] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(call())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=contextvars.copy_context().run, args=[run], name="waymark-call", daemon=True).start()
    return future


async def _call[Result](call: Callable[[], Result]) -> Result:
    return await asyncio.wrap_future(_in_thread(call))


async def _join[Blocking: (subscription.Subscription, queue.Queue)](join: Callable[[], Blocking]) -> Blocking:
    joining = _in_thread(join)
    try:
        return await asyncio.wrap_future(joining)
    except asyncio.CancelledError:
        # Nobody would ever close the member.
        joining.add_done_callback(lambda done: done.exception() or _in_thread(done.result().close))
        raise


def connect(address: str | None = None, **options: Any) -> App:
    """Takes the arguments of `waymark.connect`. It does no I/O on the network, and needs no running loop."""
    return App(app.connect(address, **options))


@dataclass(frozen=True)
class Job(Message):
    """A locked record. Each outcome is sent at once; await its result to learn whether the cluster has confirmed it."""

    # Its failed deliveries plus one.
    delivery_count: int
    _blocking: queue.Job = field(repr=False, compare=False)

    def accept(self) -> asyncio.Future[bool]:
        """The job is done."""
        return asyncio.wrap_future(self._blocking.accept())

    def release(self, error: BaseException | str | None = None) -> asyncio.Future[bool]:
        """This delivery has failed, and the job comes again. If it is given up, its dead letter shows the error."""
        return asyncio.wrap_future(self._blocking.release(error))

    def reject(self, error: BaseException | str | None = None) -> asyncio.Future[bool]:
        """No delivery can succeed, so the job is given up. Its dead letter shows the error."""
        return asyncio.wrap_future(self._blocking.reject(error))

    def renew(self) -> None:
        """Restarts the time limits of the job."""
        self._blocking.renew()


def _job_of(job: queue.Job) -> Job:
    return decode(Job, job._hold.delivery, delivery_count=job.delivery_count, _blocking=job)


class Batch(tuple[Delivery, ...]):
    """The records that had arrived when the program asked."""

    _blocking: subscription.Batch

    def ack(self) -> bool:
        return self._blocking.ack()

    def nack(self) -> None:
        self._blocking.nack()

    async def transact(
        self,
        topic: str | Mapping[str, Iterable[Writable]],
        records: Iterable[Writable] | None = None,
        *,
        timeout: float | None = None,
    ) -> bool:
        """Stores the records and consumes this batch, all or none. False: nothing has happened."""
        return await _call(partial(self._blocking.transact, topic, records, timeout=timeout))


class Member[Blocking: (subscription.Subscription, queue.Queue)]:
    def __init__(self, blocking: Blocking) -> None:
        self._blocking: Blocking = blocking
        # Outlasts a cancelled loop, so that no two threads open a stream.
        self._waiting: Future[bool] | None = None

    def stop(self) -> None:
        """Ends the loop after the record in hand."""
        self._blocking.stop()

    async def close(self, timeout: float | None = None) -> None:
        """Leaves the group. After `stop`, it first waits for the records that other tasks are working on."""
        await _call(partial(self._blocking._leave, timeout, asyncio.current_task(), False))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, _: BaseException | None, __: TracebackType | None
    ) -> None:
        await _call(partial(self._blocking._leave, None, asyncio.current_task(), kind is not None))

    async def _next(self, most_bytes: int) -> tuple[Stream, list[Hold]] | None:
        # A handler that never waits must not starve the other tasks.
        await asyncio.sleep(0)
        while not (taken := self._blocking._take(most_bytes, asyncio.current_task())):
            if self._waiting is None or self._waiting.done():
                self._waiting = _in_thread(self._blocking._await_records)
            if not await asyncio.wrap_future(self._waiting):
                return None
        return taken

    async def _loop[Result](
        self, most_bytes: int, present: Callable[[Stream, list[Hold]], Result]
    ) -> AsyncIterator[Result]:
        in_hand: list[Hold] = []
        try:
            while taken := await self._next(most_bytes):
                in_hand = taken[1]
                yield present(*taken)
        except GeneratorExit:
            self._blocking._drop(in_hand)
            raise


class Subscription(Member[subscription.Subscription]):
    def __aiter__(self) -> AsyncIterator[Delivery]:
        self._blocking._refuse_writer()
        return self._loop(0, lambda stream, taken: self._blocking._item(stream, taken[0]))

    def batches(self) -> AsyncIterator[Batch]:
        return self._loop(BATCH_BYTES, self._batch)

    def _batch(self, stream: Stream, taken: list[Hold]) -> Batch:
        blocking = self._blocking._batch(stream, taken)
        batch = Batch(blocking)
        batch._blocking = blocking
        return batch


class Queue(Member[queue.Queue]):
    def __aiter__(self) -> AsyncIterator[Job]:
        return self._loop(0, lambda stream, taken: _job_of(self._blocking._item(stream, taken[0])))


class App:
    """A cluster, as one program uses it. Each method is described at `waymark.App`."""

    def __init__(self, blocking: app.App) -> None:
        self._blocking = blocking

    @overload
    async def publish(
        self, topic: str, records: Iterable[Writable], *, timeout: float | None = None
    ) -> list[Placement]: ...

    @overload
    async def publish(
        self,
        topic: str,
        *,
        value: Data,
        key: Data = None,
        headers: Headers = (),
        timestamp_ms: int | None = None,
        timeout: float | None = None,
    ) -> Placement: ...

    async def publish(
        self, topic: str, records: Iterable[Writable] | None = None, *, timeout: float | None = None, **fields: Any
    ) -> Any:
        """To cancel it ends only the wait: the records may still be stored."""
        publisher, call = self._blocking._prepare(topic, records, timeout, fields)
        if call.records:
            publisher.submit(call, may_block=False)
        return await asyncio.wrap_future(call.future)

    async def run_subscriber(
        self,
        topics: Topics,
        handler: Callable[[Delivery], Awaitable[object]],
        *,
        group: str,
        concurrency: int = 1,
        from_latest: bool = False,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = True,
        timeout: float | None = None,
    ) -> None:
        """To cancel it stops it cleanly, as SIGTERM does: the running handlers finish first."""
        check_handler(handler, concurrency)
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        join = partial(self._blocking._join_for_handler, topics, group, concurrency, from_latest, options)
        await _run(await _join(join), handler, concurrency)

    async def run_worker(
        self,
        topics: Topics,
        handler: Callable[[Job], Awaitable[object]],
        *,
        group: str,
        concurrency: int = 1,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = False,
        timeout: float | None = None,
    ) -> None:
        """To cancel it stops it cleanly, as SIGTERM does: the running handlers finish first."""
        check_handler(handler, concurrency)
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        member = await _join(partial(self._blocking._join_queue, [topics], group, concurrency, options))
        await _run(member, lambda job: handler(_job_of(job)), concurrency)

    async def subscribe(
        self,
        *topics: Topics,
        group: str,
        writer: str | None = None,
        from_latest: bool = False,
        window: int = 0,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = True,
        timeout: float | None = None,
    ) -> Subscription:
        join = partial(
            self._blocking.subscribe,
            *topics,
            group=group,
            writer=writer,
            from_latest=from_latest,
            window=window,
            idle_seconds=idle_seconds,
            max_processing_seconds=max_processing_seconds,
            wait_for_topics=wait_for_topics,
            timeout=timeout,
        )
        return Subscription(await _join(join))

    async def work(
        self,
        *topics: Topics,
        group: str,
        window: int = 1,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = False,
        timeout: float | None = None,
    ) -> Queue:
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        return Queue(await _join(partial(self._blocking._join_queue, topics, group, window, options)))

    async def read(
        self,
        topic: str,
        cursor: str = "",
        *,
        from_latest: bool = False,
        max_records: int = 0,
        wait_ms: int = 0,
        timeout: float | None = None,
    ) -> Page:
        read = partial(self._blocking.read, topic, cursor, from_latest=from_latest, max_records=max_records)
        return await _call(partial(read, wait_ms=wait_ms, timeout=timeout))

    async def create_topic(
        self,
        topic: str,
        *,
        partitions: int | None = None,
        replication_factor: int | None = None,
        config: TopicConfig | None = None,
        exist_ok: bool = False,
        timeout: float | None = None,
    ) -> bool:
        create = partial(
            self._blocking.create_topic, topic, partitions=partitions, replication_factor=replication_factor
        )
        return await _call(partial(create, config=config, exist_ok=exist_ok, timeout=timeout))

    async def lag(self, group: str, *, timeout: float | None = None) -> Lag:
        return await _call(partial(self._blocking.lag, group, timeout=timeout))

    async def close(self, timeout: float | None = None) -> None:
        await _call(partial(self._blocking._close, timeout, asyncio.current_task(), False))

    async def __aenter__(self) -> App:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        await _call(partial(self._blocking._close, None, asyncio.current_task(), kind is not None))


async def _run(
    member: subscription.Subscription | queue.Queue, handler: Callable[[Any], Awaitable[object]], concurrency: int
) -> None:
    loop = asyncio.get_running_loop()
    tasks: set[asyncio.Task[None]] = set()

    async def handle(item: Delivery | queue.Job) -> None:
        item._hold.owner = asyncio.current_task()
        if inspect.isawaitable(result := handler(item)):
            await result

    def finish(item: Delivery | queue.Job, task: asyncio.Task[None]) -> None:
        tasks.discard(task)
        dispatcher.finish(item, asyncio.CancelledError() if task.cancelled() else task.exception())

    def begin(item: Delivery | queue.Job) -> None:
        task = loop.create_task(handle(item))
        tasks.add(task)
        task.add_done_callback(partial(finish, item))

    def start(item: Delivery | queue.Job) -> None:
        loop.call_soon_threadsafe(begin, item)

    dispatcher = Dispatcher(member, concurrency, start)
    with stopping_on_sigterm(member):
        running = _in_thread(dispatcher.run)
        try:
            await asyncio.wrap_future(running)
        except asyncio.CancelledError:
            member.stop()
            await asyncio.wrap_future(running)
            raise
        finally:
            # Only a handler that has run out of time, and those beside it, are left by now.
            for task in list(tasks) if running.done() else ():
                task.cancel()
