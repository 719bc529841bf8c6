"""Does with librdkafka what the load driver's `rate` does, and prints the longest wait as it does.

Arguments: ADDRESSES TOPIC RECORDS_A_SECOND SECONDS_OF_WARM_UP SECONDS_THAT_COUNT
"""

import json
import os
import sys
import time
from functools import partial

from confluent_kafka import KafkaError, Message, Producer


def main(bootstrap: str, topic: str, rate: int, warm_up: float, secs: float) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 0})
    partitions = len(producer.list_topics(topic, timeout=30).topics[topic].partitions)
    value = os.urandom(1024)
    waits: list[float] = []
    start = time.monotonic()

    def acknowledged(due: float, error: KafkaError | None, _message: Message) -> None:
        if error is not None:
            sys.exit(f"writing a record: {error}")
        if (now := time.monotonic()) > start + warm_up:
            waits.append(now - due)

    for index in range(round((warm_up + secs) * rate)):
        due = start + index / rate
        time.sleep(max(0, due - time.monotonic()))
        if index == round(warm_up * rate):
            print("cue", flush=True)
        producer.produce(topic, value, partition=index % partitions, on_delivery=partial(acknowledged, due))
        producer.poll(0)
    producer.flush()
    print(json.dumps({"longest_wait_ms": max(waits) * 1e3}))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), float(sys.argv[4]), float(sys.argv[5]))
