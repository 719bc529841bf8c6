"""What a program calls: `connect`, and the methods of its result."""

import atexit
import inspect
import math
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Hashable, Iterable
from concurrent.futures import Future
from contextlib import ExitStack
from dataclasses import dataclass, field
from queue import Queue as ThreadQueue
from typing import Any, overload

from . import admin, isolation
from .admin import Lag, TopicConfig
from .connection import Connection
from .errors import OutcomeUnknown
from .handlers import MOST_CONCURRENCY, Dispatcher, check_handler
from .member import MAX_PROCESSING_SECONDS, Member, MemberOptions
from .publisher import Call, Publisher
from .queue import Job, Queue
from .records import Data, Headers, Message, Page, Placement, Record, Writable, decode, encode_all
from .settings import FilePath, Settings, resolve
from .signals import stopping_on_sigterm
from .subscription import Delivery, Subscription
from .v1 import apps_pb2

Topics = str | Iterable[str]
# Envoy ends a call after 15 seconds, and a frozen node is noticed only when a call is overdue.
LONGEST_POLL_MS = 5000
# Lets a busy key be passed over.
RECORDS_PER_HANDLER = 4


def connect(
    address: str | None = None,
    *,
    profile: FilePath | None = None,
    tls: bool | None = None,
    ca_file: FilePath | None = None,
    certificate_file: FilePath | None = None,
    key_file: FilePath | None = None,
    user: str | None = None,
    password: str | None = None,
    token: str | Callable[[], str] | None = None,
    token_file: FilePath | None = None,
    retry_seconds: float | None = None,
) -> App:
    """Without an address, reads WAYMARK_BOOTSTRAP and WAYMARK_PROFILE. The first call makes the connection."""
    security = {"tls": tls, "ca_file": ca_file, "certificate_file": certificate_file, "key_file": key_file}
    login = {"user": user, "password": password, "token": token, "token_file": token_file}
    return App(resolve(address, profile, {**security, **login, "retry_seconds": retry_seconds}))


@dataclass(eq=False)
class ProcessState:
    """What a forked child must not share with its parent: tickets, locks and streams."""

    connection: Connection

    publishers: dict[str, Publisher] = field(default_factory=dict)
    members: set[Member] = field(default_factory=set)


# The publishers of each process. One that is sending is kept alive by its thread.
_publishers: dict[int, weakref.WeakSet[Publisher]] = {}


@atexit.register
def _flush_all() -> None:
    """A program that ends without `close` must not lose what it has handed to `publish_nowait`."""
    for publisher in list(_publishers.get(os.getpid(), ())):
        publisher.flush(None)


def _flush_at_exit(publisher: Publisher) -> None:
    # The children of multiprocessing end without calling the functions of atexit.
    if os.getpid() not in _publishers and (util := sys.modules.get("multiprocessing.util")):
        util.Finalize(None, _flush_all, exitpriority=0)
    _publishers.setdefault(os.getpid(), weakref.WeakSet()).add(publisher)


def _seconds_until(end_at: float) -> float | None:
    return None if end_at == math.inf else max(end_at - time.monotonic(), 0)


def _names(topics: Iterable[Topics]) -> list[str]:
    return [name for given in topics for name in ([given] if isinstance(given, str) else given)]


class App:
    """A cluster, as one program uses it. Threads may share it.

    Each `timeout` bounds a whole call in seconds, including its retries. The default is `retry_seconds`.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._created_in = isolation.current
        self._states: dict[tuple[int, isolation.RunningTest | None], ProcessState] = {}

    @overload
    def publish(self, topic: str, records: Iterable[Writable], *, timeout: float | None = None) -> list[Placement]: ...

    @overload
    def publish(
        self,
        topic: str,
        *,
        value: Data,
        key: Data = None,
        headers: Headers = (),
        timestamp_ms: int | None = None,
        timeout: float | None = None,
    ) -> Placement: ...

    def publish(
        self, topic: str, records: Iterable[Writable] | None = None, *, timeout: float | None = None, **fields: Any
    ) -> Placement | list[Placement]:
        """Stores one record or a list, and returns when a quorum has them on disk."""
        publisher, call = self._prepare(topic, records, timeout, fields)
        if call.records:
            publisher.publish(call)
        placements: Placement | list[Placement] = call.future.result()
        return placements

    @overload
    def publish_nowait(
        self, topic: str, records: Iterable[Writable], *, timeout: float | None = None
    ) -> Future[list[Placement]]: ...

    @overload
    def publish_nowait(
        self,
        topic: str,
        *,
        value: Data,
        key: Data = None,
        headers: Headers = (),
        timestamp_ms: int | None = None,
        timeout: float | None = None,
    ) -> Future[Placement]: ...

    def publish_nowait(
        self, topic: str, records: Iterable[Writable] | None = None, *, timeout: float | None = None, **fields: Any
    ) -> Future[Any]:
        """Returns a future for the result of `publish`. Records keep the order of the calls."""
        publisher, call = self._prepare(topic, records, timeout, fields)
        if call.records:
            publisher.submit(call, may_block=True)
        return call.future

    def run_subscriber(
        self,
        topics: Topics,
        handler: Callable[[Delivery], object],
        *,
        group: str,
        concurrency: int = 1,
        from_latest: bool = False,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = True,
        timeout: float | None = None,
    ) -> None:
        """Calls the handler for each record of a consumer group, until SIGTERM or `close`.

        A record is acknowledged when the handler returns, and handed back when it raises. Records with the same key
        are handled one at a time, in order.
        """
        _check_plain_handler(handler, concurrency)
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        _run(self._join_for_handler(topics, group, concurrency, from_latest, options), handler, concurrency)

    def run_worker(
        self,
        topics: Topics,
        handler: Callable[[Job], object],
        *,
        group: str,
        concurrency: int = 1,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = False,
        timeout: float | None = None,
    ) -> None:
        """Calls the handler for each job of a share group, until SIGTERM or `close`.

        A job is accepted when the handler returns, and released with the error when it raises.
        """
        _check_plain_handler(handler, concurrency)
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        _run(self._join_queue([topics], group, concurrency, options), handler, concurrency)

    def subscribe(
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
        """Joins a consumer group. With a writer's name, batches are consumed by `transact`."""
        opening = apps_pb2.SubscribeRequest(
            group=group, topics=_names(topics), window=window, from_latest=from_latest, atomic=writer is not None
        )
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        return self._keep(Subscription(self._state().connection, opening, writer, options))

    def work(
        self,
        *topics: Topics,
        group: str,
        window: int = 1,
        idle_seconds: float | None = None,
        max_processing_seconds: float = MAX_PROCESSING_SECONDS,
        wait_for_topics: bool = False,
        timeout: float | None = None,
    ) -> Queue:
        """Joins a share group. `window` is the most jobs that are unsettled at a time."""
        options = MemberOptions(idle_seconds, max_processing_seconds, wait_for_topics, timeout)
        return self._join_queue(topics, group, window, options)

    def read(
        self,
        topic: str,
        cursor: str = "",
        *,
        from_latest: bool = False,
        max_records: int = 0,
        wait_ms: int = 0,
        timeout: float | None = None,
    ) -> Page:
        """Reads all partitions without a group, from the cursor of an earlier page."""
        connection = self._state().connection
        request = apps_pb2.ReadTopicRequest(
            topic=topic, cursor=cursor, from_latest=from_latest, max_records=max_records
        )
        wait_seconds = max(wait_ms, 0) / 1000
        deadline = connection.deadline(timeout).after(wait_seconds if timeout is None else 0)
        # An empty page needs some time to arrive before the timeout.
        wait_end = time.monotonic() + min(wait_seconds, 0.9 * (timeout or math.inf))

        def attempt(seconds: float) -> apps_pb2.Deliveries:
            left_ms = math.ceil((wait_end - time.monotonic()) * 1000)
            request.wait_ms = wait_ms if wait_ms < 0 else min(max(left_ms, 0), LONGEST_POLL_MS)
            return connection.attempt("AppService/Read", request, apps_pb2.Deliveries, seconds)

        while True:
            answer = connection.retry(attempt, deadline, min(wait_seconds, LONGEST_POLL_MS / 1000))
            if answer.records or request.wait_ms < LONGEST_POLL_MS:
                return Page([decode(Message, delivery) for delivery in answer.records], answer.cursor)
            request.cursor = answer.cursor

    def create_topic(
        self,
        topic: str,
        *,
        partitions: int | None = None,
        replication_factor: int | None = None,
        config: TopicConfig | None = None,
        exist_ok: bool = False,
        timeout: float | None = None,
    ) -> bool:
        """Returns True once the topic can be used. With `exist_ok`, returns False if it exists already."""
        connection, new = self._state().connection, admin.new_topic(topic, partitions, replication_factor, config or {})
        return admin.create_topic(connection, new, exist_ok, connection.deadline(timeout))

    def lag(self, group: str, *, timeout: float | None = None) -> Lag:
        """Returns how far the committed offsets of a consumer group or a share group are behind."""
        connection = self._state().connection
        return admin.lag(connection, group, connection.deadline(timeout))

    def close(self, timeout: float | None = None) -> None:
        """Leaves all groups, waits for the publishes, and closes the connection."""
        self._close(timeout, threading.get_ident(), has_failed=False)

    def __enter__(self) -> App:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._close(None, threading.get_ident(), has_failed=kind is not None)

    def _close(self, timeout: float | None, caller: Hashable, has_failed: bool) -> None:
        end_at = math.inf if timeout is None else time.monotonic() + timeout

        def flush(publisher: Publisher) -> None:
            if not publisher.flush(_seconds_until(end_at)) and not has_failed:
                raise OutcomeUnknown("DEADLINE_EXCEEDED", "some publishes have not ended in time, and may be stored")

        def leave(member: Member) -> None:
            member._leave(_seconds_until(end_at), caller, has_failed)

        # The steps run from last to first, even after an error. Handlers may publish until they end.
        with ExitStack() as steps:
            for state in [state for (process, _), state in list(self._states.items()) if process == os.getpid()]:
                steps.callback(state.connection.close)
                for publisher in list(state.publishers.values()):
                    steps.callback(flush, publisher)
                for member in list(state.members):
                    steps.callback(leave, member)

    def _prepare(
        self, topic: str, records: Iterable[Writable] | None, timeout: float | None, fields: dict[str, Any]
    ) -> tuple[Publisher, Call]:
        if (records is None) == (not fields):
            raise TypeError("publish takes either a list of records, or the value= and other fields of one")
        encoded = encode_all([Record(**fields)] if records is None else records)
        state = self._state()
        if (publisher := state.publishers.get(topic)) is None:
            publisher = state.publishers.setdefault(topic, Publisher(state.connection, topic))
            _flush_at_exit(publisher)
        call = Call.of(encoded, records is None, state.connection.deadline(timeout))
        if not encoded:
            call.succeed([])
        return publisher, call

    def _join_for_handler(
        self, topics: Topics, group: str, concurrency: int, from_latest: bool, options: MemberOptions
    ) -> Subscription:
        min_window = min(RECORDS_PER_HANDLER * concurrency, MOST_CONCURRENCY)
        opening = apps_pb2.SubscribeRequest(
            group=group, topics=_names([topics]), min_window=min_window, from_latest=from_latest
        )
        return self._keep(Subscription(self._state().connection, opening, None, options))

    def _join_queue(self, topics: Iterable[Topics], group: str, window: int, options: MemberOptions) -> Queue:
        opening = apps_pb2.WorkRequest(group=group, topics=_names(topics), window=window)
        return self._keep(Queue(self._state().connection, opening, options))

    def _keep[Joined: Member](self, member: Joined) -> Joined:
        members = self._state().members
        members.add(member)
        member._on_close = members.discard
        return member

    def _state(self) -> ProcessState:
        key = (os.getpid(), isolation.current)
        if state := self._states.get(key):
            return state
        settings = isolation.settings_for(self._settings, self._created_in)
        return self._states.setdefault(key, ProcessState(Connection(settings)))


def _check_plain_handler(handler: object, concurrency: int) -> None:
    check_handler(handler, concurrency)
    if not callable(handler) or inspect.iscoroutinefunction(handler):
        raise TypeError("the handler must be a plain function: for an async one, use waymark.aio")


def _run(member: Subscription | Queue, handler: Callable[[Any], object], concurrency: int) -> None:
    def handle(item: Delivery | Job) -> None:
        item._hold.owner = threading.get_ident()
        try:
            if inspect.isawaitable(handler(item)):
                raise TypeError("the handler has returned an awaitable, which nothing awaits: use waymark.aio")
        except BaseException as error:
            dispatcher.finish(item, error)
        else:
            dispatcher.finish(item, None)

    def serve() -> None:
        while (item := items.get()) is not None:
            handle(item)

    items: ThreadQueue[Delivery | Job | None] = ThreadQueue()
    dispatcher = Dispatcher(member, concurrency, items.put)
    try:
        # The threads of an executor would keep the process from ending if a handler hangs.
        for _ in range(concurrency):
            threading.Thread(target=serve, name="waymark-handler", daemon=True).start()
        with stopping_on_sigterm(member):
            dispatcher.run()
    finally:
        for _ in range(concurrency):
            items.put(None)
