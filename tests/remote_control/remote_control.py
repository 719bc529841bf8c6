"""Runs librdkafka's clients on the commands of a chaos run. tests/harness/src/chaos/kafka/library.rs lists them."""

import functools
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import (
    AcknowledgeType,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    ShareConsumer,
    TopicPartition,
)

# Three records with this key fill a batch.
LONG_KEY = b"k" * 280
BATCH_BYTES = 1024
MOST_POLLED = 500
FLUSH_SECONDS = 60
HANG_SECONDS = 30
COMMON: dict[str, Any] = {"bootstrap.servers": sys.argv[1]}
READING = COMMON | {"enable.auto.commit": False, "auto.offset.reset": "earliest", "isolation.level": "read_committed"}


def describe(record: Message) -> str:
    return f"{record.topic()}:{record.partition()}:{record.offset()}:{(record.value() or b'').decode()}"


class Client:
    """A producer, a consumer or both. Each public method is a command."""

    def __init__(self) -> None:
        self._producer: Producer
        self._consumer: Consumer
        self._consumes = False
        self._is_transactional = False
        self._polled: list[Message] = []
        self._membership: Any = None

    def produce(self, transactional_id: str = "") -> None:
        settings = COMMON | {"enable.idempotence": True}
        if not self._consumes:
            settings["batch.size"] = BATCH_BYTES
        if transactional_id:
            settings |= {"transactional.id": transactional_id, "transaction.timeout.ms": 30_000}
        self._producer = Producer(settings)
        if transactional_id:
            self._is_transactional = True
            self._producer.init_transactions()

    def assign(self, rack: str, *starts: str) -> None:
        self._consumer = Consumer(READING | {"group.id": "unused", "client.rack": rack})
        self._consumes = True
        fields = [start.split(":") for start in starts]
        self._consumer.assign([TopicPartition(topic, int(index), int(offset)) for topic, index, offset in fields])

    def join(self, group: str, topic: str, transactional_id: str = "") -> None:
        timeouts = {"session.timeout.ms": 10_000, "heartbeat.interval.ms": 1000}
        self._consumer = Consumer(READING | timeouts | {"group.id": group})
        self._consumes = True
        if transactional_id:
            self.produce(transactional_id)
        self._consumer.subscribe([topic], on_assign=self._assigned, on_revoke=self._revoked, on_lost=self._revoked)

    def _assigned(self, consumer: Consumer, _: list[TopicPartition]) -> None:
        # Once a session has timed out, the library's metadata names no member, and nothing would fence its commit.
        membership = consumer.consumer_group_metadata()
        self._membership = membership if consumer.memberid() else None

    def _revoked(self, _consumer: Consumer, _: list[TopicPartition]) -> None:
        self._polled.clear()

    def send(self, *records: str) -> list[str]:
        outcomes = ["failed"] * len(records)

        def delivered(position: int, error: KafkaError | None, message: Message) -> None:
            if error:
                print(error, file=sys.stderr)
            else:
                offset = message.offset()
                outcomes[position] = str(-1 if offset is None else offset)

        key = None if self._consumes else LONG_KEY
        for position, record in enumerate(records):
            topic, index, value = record.split(":")
            report = functools.partial(delivered, position)
            self._producer.produce(topic, value, key, partition=int(index), on_delivery=report)
        # A record that is produced just as its producer is fenced never gets a report.
        self._producer.flush(FLUSH_SECONDS)
        return outcomes

    def poll(self) -> list[str]:
        self._polled = []
        while len(self._polled) < MOST_POLLED:
            if (message := self._consumer.poll(0 if self._polled else 0.5)) is None:
                break
            if not (error := message.error()):
                self._polled.append(message)
            elif error.fatal():
                raise KafkaException(error)
            else:
                print(error, file=sys.stderr)
        return [describe(record) for record in self._polled]

    def _next_offsets(self) -> list[TopicPartition]:
        last = {(record.topic() or "", record.partition() or 0): record.offset() or 0 for record in self._polled}
        return [TopicPartition(topic, index, offset + 1) for (topic, index), offset in last.items()]

    def begin(self) -> None:
        self._producer.begin_transaction()

    def commit(self) -> None:
        if not self._is_transactional:
            self._consumer.commit(offsets=self._next_offsets(), asynchronous=False)
            return
        if self._consumes:
            self._send_offsets()
        self._producer.commit_transaction()

    def _send_offsets(self) -> None:
        """Gives up on a call that hangs, so that the client is replaced.

        The library ignores its own time limit once Metadata has left out the group's coordinator, as Kafka's does
        for a dead broker too: https://github.com/confluentinc/librdkafka/issues/5511
        """
        send = self._producer.send_offsets_to_transaction
        ThreadPoolExecutor(1).submit(send, self._next_offsets(), self._membership).result(HANG_SECONDS)

    def abort(self) -> None:
        self._producer.abort_transaction()
        if self._consumes:
            for committed in self._consumer.committed(self._next_offsets()):
                if committed.error:
                    raise KafkaException(committed.error)
                self._consumer.seek(TopicPartition(committed.topic, committed.partition, max(committed.offset, 0)))

    def close(self) -> None:
        if self._consumes:
            self._consumer.close()


class ShareClient:
    """A share consumer. Each public method is a command."""

    def __init__(self) -> None:
        self._consumer: ShareConsumer
        self._polled: list[Message] = []

    def share(self, group: str, topic: str) -> None:
        self._consumer = ShareConsumer(COMMON | {"group.id": group, "share.acknowledgement.mode": "explicit"})
        self._consumer.subscribe([topic])

    def poll(self) -> list[str]:
        self._polled = list(self._consumer.poll(0.5))
        for message in self._polled:
            if error := message.error():
                raise KafkaException(error)
        return [describe(record) for record in self._polled]

    def acknowledge(self, *types: str) -> list[str]:
        for record, name in zip(self._polled, types, strict=True):
            self._consumer.acknowledge(record, AcknowledgeType[name])
        errors = self._consumer.commit_sync()
        for error in filter(None, errors.values()):
            print(error, file=sys.stderr)
        return [f"{partition.topic}:{partition.partition}" for partition, error in errors.items() if error is None]

    def close(self) -> None:
        self._consumer.close()


CLIENTS: dict[str, Client | ShareClient] = {}
OUTPUT = threading.Lock()


def obey(name: str, command: str, *arguments: str) -> None:
    try:
        if command in ("produce", "assign", "join"):
            CLIENTS[name] = Client()
        elif command == "share":
            CLIENTS[name] = ShareClient()
        client = CLIENTS.pop(name) if command == "close" else CLIENTS[name]
        answer = ["done", *(getattr(client, command)(*arguments) or [])]
    except Exception as error:
        answer = ["failed", *repr(error).split()]
    with OUTPUT:
        print(name, *answer, flush=True)


for line in sys.stdin:
    threading.Thread(target=obey, args=line.split(), daemon=True).start()
