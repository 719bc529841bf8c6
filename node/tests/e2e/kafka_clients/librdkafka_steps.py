"""The steps of the program on librdkafka, which steps.rs describes. All concern partition 0 unless they say more."""

import json
import os
import sys
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType
from confluent_kafka.cimpl import NewTopic

from librdkafka_streams import Streams

# Seconds. It is less than the patience of the tests, so that they can show the client's error.
TIMEOUT = 45


def pairs(words: tuple[str, ...]) -> dict[str, Any]:
    return dict(word.split("=", 1) for word in words)


def reaching(address: str) -> dict[str, Any]:
    """Returns the settings of every client, with those in the file that the variable CLIENT_SETTINGS names."""
    lines = Path(os.environ.get("CLIENT_SETTINGS", os.devnull)).read_text().splitlines()
    return {"bootstrap.servers": address} | pairs(tuple(lines))


class Steps:
    """Each public method is a step. The clients keep their state from step to step."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._admin = AdminClient(self._settings())
        self._producer: Producer | None = None
        self._consumer: Consumer
        self._streams: Streams
        self._commits: list[str] = []
        self._deliveries: list[KafkaError | None] = []

    def _settings(self, *words: str) -> dict[str, Any]:
        return reaching(self._address) | pairs(words)

    def producer(self, *settings: str) -> None:
        """Replaces the producer, which is idempotent otherwise."""
        self._producer = Producer(self._settings(f"message.timeout.ms={TIMEOUT * 1000}", *settings))

    def send(self, topic: str, value: str) -> object:
        if self._producer is None:
            self.producer("enable.idempotence=true")
        assert self._producer is not None
        reports: list[tuple[KafkaError | None, Message]] = []
        self._producer.produce(topic, value, partition=0, on_delivery=lambda *report: reports.append(report))
        self._producer.flush()
        [(error, message)] = reports
        return error.name() if error else message.offset()

    def enqueue(self, topic: str, count: str, size: str) -> None:
        """Hands so many records to the producer at once."""
        assert self._producer is not None
        for _ in range(int(count)):
            self._producer.produce(topic, b"x" * int(size), on_delivery=lambda error, _: self._deliveries.append(error))

    def unsent(self) -> int:
        """Waits a few seconds at most, and returns how many records still await their report."""
        assert self._producer is not None
        return self._producer.flush(5)

    def delivered(self) -> int:
        return self._deliveries.count(None)

    def transactional(self, name: str, *settings: str) -> None:
        """Replaces the producer by one with this transactional id."""
        self.producer(f"transactional.id={name}", *settings)
        assert self._producer is not None
        self._producer.init_transactions(TIMEOUT)

    def transact(self, topic: str, partition: str, count: str) -> str:
        """Commits so many numbers, counted from 0."""
        assert self._producer is not None
        self._producer.begin_transaction()
        for number in range(int(count)):
            self._producer.produce(topic, str(number), partition=int(partition))
        self._producer.commit_transaction(TIMEOUT)
        return "committed"

    def send_and(self, outcome: str, topic: str, value: str) -> object:
        """Like send, in a transaction of its own. The outcome is commit or abort."""
        assert self._producer is not None
        self._producer.begin_transaction()
        offset = self.send(topic, value)
        getattr(self._producer, f"{outcome}_transaction")(TIMEOUT)
        return offset

    def consumer(self, group: str, *settings: str) -> None:
        def committed(error: KafkaError | None, _: list[TopicPartition]) -> None:
            self._commits.append(error.name() if error else "stored")

        usual = (f"group.id={group}", "auto.offset.reset=earliest", "enable.auto.commit=false")
        self._consumer = Consumer(self._settings(*usual, *settings) | {"on_commit": committed})

    def subscribe(self, *topics: str) -> None:
        self._consumer.subscribe(list(topics))

    def read(self, count: str) -> list[str]:
        """Returns the next values, and the names of errors."""
        read: list[str] = []
        while len(read) < int(count):
            if (message := self._consumer.poll(0.1)) is not None:
                error = message.error()
                read.append(error.name() if error else (message.value() or b"").decode())
        return read

    def commit(self, topic: str, offset: str) -> None:
        """Sends a commit, and does not wait for its result."""
        self._consumer.commit(offsets=[TopicPartition(topic, 0, int(offset))], asynchronous=True)

    def commit_results(self, count: str) -> list[str]:
        while len(self._commits) < int(count):
            self._consumer.poll(0.01)
        results, self._commits = self._commits, []
        return results

    def committed(self, topic: str) -> int:
        return self._consumer.committed([TopicPartition(topic, 0)], TIMEOUT)[0].offset

    def commit_and_ask(self, topic: str, offset: str) -> int:
        self.commit(topic, offset)
        return self.committed(topic)

    def offset_at(self, topic: str, timestamp: str) -> int:
        return self._consumer.offsets_for_times([TopicPartition(topic, 0, int(timestamp))], TIMEOUT)[0].offset

    def delete_before(self, topic: str, offset: str) -> object:
        """Returns the new log start."""
        before = self.committed(topic) if offset == "committed" else int(offset)
        [deleted] = self._admin.delete_records([TopicPartition(topic, 0, before)]).values()
        return deleted.result().low_watermark

    def list_topics(self) -> list[str]:
        return sorted(self._admin.list_topics(timeout=TIMEOUT).topics)

    def create(self, topic: str, *settings: str) -> None:
        self._admin.create_topics([NewTopic(topic, 1, config=pairs(settings))])[topic].result()

    def create_on(self, topic: str, replicas: str) -> None:
        assignment = json.loads(replicas)
        self._admin.create_topics([NewTopic(topic, len(assignment), replica_assignment=assignment)])[topic].result()

    def configs(self, kind: str, name: str) -> dict[str, str]:
        resource = ConfigResource(ResourceType[kind.upper()], name)
        entries = self._admin.describe_configs([resource])[resource].result()
        return {key: entry.value for key, entry in entries.items()}

    def group(self, group: str) -> dict[str, str]:
        described = self._admin.describe_consumer_groups([group])[group].result()
        [listed] = [it for it in self._admin.list_consumer_groups().result().valid if it.group_id == group]
        return {"listed": listed.type.name, "described": described.type.name, "assignor": described.partition_assignor}

    def operations(self, topic: str, group: str) -> dict[str, list[str]]:
        admin = self._admin
        futures = {
            "cluster": admin.describe_cluster(include_authorized_operations=True),
            "topic": admin.describe_topics(TopicCollection([topic]), include_authorized_operations=True)[topic],
            "group": admin.describe_consumer_groups([group], include_authorized_operations=True)[group],
        }
        return {of: sorted(it.name for it in done.result().authorized_operations or []) for of, done in futures.items()}

    def stream(self, topic: str, partitions: str, group: str) -> None:
        self._streams = Streams(self._settings(), topic, int(partitions), group)

    def progress(self) -> list[str]:
        return self._streams.await_progress(TIMEOUT)

    def finish(self) -> dict[str, object]:
        return self._streams.finish(TIMEOUT)


def steps(address: str) -> None:
    known = Steps(address)
    for line in sys.stdin:
        step, *words = line.split()
        try:
            answer = getattr(known, step.replace("-", "_"))(*words)
        except KafkaException as error:
            print(error, file=sys.stderr)
            answer = error.args[0].name()
        if answer is None:
            answer = "done"
        print(answer if isinstance(answer, str) else json.dumps(answer), flush=True)
