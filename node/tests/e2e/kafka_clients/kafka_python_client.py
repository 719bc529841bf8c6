"""A program on kafka-python: produce ADDRESS TOPIC COUNT, consume ADDRESS TOPIC GROUP, or steps ADDRESS.

The consumer leaves its group at SIGTERM. steps.rs describes the steps.
compaction.rs describes the command read, and exactly_once.rs the command copy.
secured/cluster.rs describes the variables of a login.
"""

import os
import signal
import sys
import threading
from collections.abc import Callable

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import KafkaError

LEAVING = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: LEAVING.set())


def login() -> dict[str, str]:
    if "SASL_MECHANISM" not in os.environ:
        return {}
    return {
        "security_protocol": "SASL_SSL",
        "ssl_cafile": os.environ["CA_FILE"],
        "sasl_mechanism": os.environ["SASL_MECHANISM"],
        "sasl_plain_username": os.environ["SASL_USERNAME"],
        "sasl_plain_password": os.environ["SASL_PASSWORD"],
    }


def produce(address: str, topic: str, count: str) -> None:
    # Version 2.0 does not retry by default, and leaders move on a busy machine.
    producer = KafkaProducer(bootstrap_servers=address, retries=20, **login())
    sent = [producer.send(topic, key=b"k%d" % number, value=b"v%d" % number) for number in range(int(count))]
    for receipt in sent:
        receipt.get(30)


def consume(address: str, topic: str, group: str) -> None:
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=address,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=500,
        **login(),
    )
    while not LEAVING.is_set():
        for records in consumer.poll(100).values():
            for record in records:
                print(record.key.decode(), record.value.decode(), record.partition, record.offset, flush=True)
            try:
                consumer.commit()
            except KafkaError as error:
                print(error, file=sys.stderr)
    consumer.close()


def read(address: str, topic: str, last: str, starts: str) -> None:
    partition = TopicPartition(topic, 0)
    consumer = KafkaConsumer(bootstrap_servers=address, auto_offset_reset="none", fetch_max_wait_ms=50)
    consumer.assign([partition])
    for start in starts.split(","):
        consumer.seek(partition, int(start))
        for record in consumer:
            value = "null" if record.value is None else record.value.decode()
            print(record.offset, record.key.decode(), value, flush=True)
            if record.offset == int(last):
                break
    consumer.close()


def steps(address: str) -> None:
    producer = KafkaProducer(bootstrap_servers=address, enable_idempotence=True)
    for line in sys.stdin:
        _, topic, value = line.split()
        try:
            print(producer.send(topic, value.encode()).get().offset, flush=True)
        except KafkaError as error:
            print(repr(error), flush=True)


def copy(address: str, source: str, target: str, name: str) -> None:
    producer = KafkaProducer(bootstrap_servers=address, transactional_id=name)
    producer.init_transactions()
    consumer = KafkaConsumer(
        source,
        bootstrap_servers=address,
        group_id=target,
        isolation_level="read_committed",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=500,
    )
    while True:
        for partition, records in consumer.poll(1000).items():
            producer.begin_transaction()
            for record in records:
                producer.send(target, key=record.key, value=record.value)
            producer.send_offsets_to_transaction({partition: OffsetAndMetadata(records[-1].offset + 1, "", -1)}, target)
            producer.commit_transaction()


COMMANDS: dict[str, Callable[..., None]] = {it.__name__: it for it in (produce, consume, read, steps, copy)}
COMMANDS[sys.argv[1]](*sys.argv[2:])
