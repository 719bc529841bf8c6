"""Steady load on librdkafka, with the commands and the output of Load.java."""

import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, Message, Producer


def produce(address: str, topic: str, rate: str) -> None:
    errors: list[KafkaError] = []

    def stored(error: KafkaError | None, _: Message) -> None:
        if error:
            errors.append(error)

    reading = threading.Thread(target=sys.stdin.read, daemon=True)
    reading.start()
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True})
    began, sent = time.monotonic(), 0
    while reading.is_alive():
        due = int((time.monotonic() - began) * int(rate))
        for number in range(sent, due):
            producer.produce(topic, key=f"k{number}", value=f"{number:0100}", on_delivery=stored)
        sent = due
        producer.poll(0)
        time.sleep(0.01)
    producer.flush()
    if errors:
        sys.exit(f"{len(errors)} sends failed, the first with {errors[0]}")
    print(sent)


def consume(address: str, topics: str, group: str) -> None:
    consumer = Consumer({"bootstrap.servers": address, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe(topics.split(","))
    while True:
        if (message := consumer.poll(0.1)) is None:
            sys.stdout.flush()
        elif message.error():
            print(message.error(), file=sys.stderr)
        else:
            print(f"{message.topic()}:{(message.value() or b'').decode()}")


(produce if sys.argv[1] == "produce" else consume)(*sys.argv[2:])
