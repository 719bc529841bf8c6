"""What a program calls: `connect`, and the methods of its result."""

import os
from collections.abc import Callable, Iterable
from typing import Any, overload

from .connection import Connection
from .publisher import Publisher
from .queue import Queue
from .records import Data, Headers, Message, Page, Placement, Record, Writable, encode_all, message_fields
from .settings import FilePath, Settings, resolve
from .subscription import Subscription
from .v1 import apps_pb2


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
) -> "App":
    """Without an address, reads WAYMARK_BOOTSTRAP and WAYMARK_PROFILE. The first call makes the connection."""
    security = {"tls": tls, "ca_file": ca_file, "certificate_file": certificate_file, "key_file": key_file}
    login = {"user": user, "password": password, "token": token, "token_file": token_file}
    return App(resolve(address, profile, {**security, **login, "retry_seconds": retry_seconds}))


class App:
    """A cluster, as one program uses it. Threads may share it."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._processes: dict[int, tuple[Connection, dict[str, Publisher]]] = {}

    @overload
    def publish(self, topic: str, records: Iterable[Writable]) -> list[Placement]: ...

    @overload
    def publish(
        self, topic: str, *, value: Data, key: Data = None, headers: Headers = (), timestamp_ms: int | None = None
    ) -> Placement: ...

    def publish(
        self, topic: str, records: Iterable[Writable] | None = None, **fields: Any
    ) -> Placement | list[Placement]:
        """Stores one record or a list, and returns when a quorum has them on disk."""
        if (records is None) == (not fields):
            raise TypeError("publish takes either a list of records, or the value= and other fields of one")
        encoded = encode_all([Record(**fields)] if records is None else records)
        connection, publishers = self._of_this_process()
        publisher = publishers.get(topic) or publishers.setdefault(topic, Publisher(connection, topic))
        placements = publisher.publish(encoded) if encoded else []
        return placements[0] if records is None else placements

    def subscribe(
        self,
        *topics: str,
        group: str,
        writer: str | None = None,
        from_latest: bool = False,
        window: int = 0,
        idle_seconds: float | None = None,
    ) -> Subscription:
        """Joins a consumer group. With a writer's name, batches are consumed by `transact`."""
        opening = apps_pb2.SubscribeRequest(
            group=group, topics=topics, window=window, from_latest=from_latest, atomic=writer is not None
        )
        return Subscription(self._of_this_process()[0], opening, writer, idle_seconds)

    def work(self, *topics: str, group: str, window: int = 1, idle_seconds: float | None = None) -> Queue:
        """Joins a share group. `window` is the most jobs that are unsettled at a time."""
        opening = apps_pb2.WorkRequest(group=group, topics=topics, window=window)
        return Queue(self._of_this_process()[0], opening, idle_seconds)

    def read(
        self, topic: str, cursor: str = "", *, from_latest: bool = False, max_records: int = 0, wait_ms: int = 0
    ) -> Page:
        """Reads all partitions without a group, from the cursor of an earlier page."""
        request = apps_pb2.ReadTopicRequest(
            topic=topic, cursor=cursor, from_latest=from_latest, max_records=max_records, wait_ms=wait_ms
        )
        connection = self._of_this_process()[0]
        wait_seconds = max(wait_ms, 0) / 1000
        answer = connection.retry(
            lambda: connection.attempt("Read", request, apps_pb2.Deliveries, wait_seconds),
            connection.deadline() + wait_seconds,
        )
        return Page([Message(**message_fields(delivery)) for delivery in answer.records], answer.cursor)

    def close(self) -> None:
        """Closes the connection of publishes and reads. Each subscription and queue closes its own."""
        self._of_this_process()[0].close()

    def __enter__(self) -> "App":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _of_this_process(self) -> tuple[Connection, dict[str, Publisher]]:
        # A forked child must use neither its parent's tickets nor its locks.
        process = os.getpid()
        return self._processes.get(process) or self._processes.setdefault(process, (Connection(self._settings), {}))
