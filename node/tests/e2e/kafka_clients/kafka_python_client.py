"""A program on kafka-python: produce ADDRESS TOPIC COUNT, or consume ADDRESS TOPIC GROUP.

The consumer leaves its group at SIGTERM.
"""

import signal
import sys
import threading

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError

LEAVING = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: LEAVING.set())


def produce(address, topic, count):
    # Version 2.0 does not retry by default, and leaders move on a busy machine.
    producer = KafkaProducer(bootstrap_servers=address, retries=20)
    sent = [producer.send(topic, key=b"k%d" % number, value=b"v%d" % number) for number in range(int(count))]
    for receipt in sent:
        receipt.get(30)


def consume(address, topic, group):
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=address,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=500,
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


{"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
