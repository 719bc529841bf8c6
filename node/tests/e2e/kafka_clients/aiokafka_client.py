"""A program on aiokafka: produce ADDRESS TOPIC COUNT, consume ADDRESS TOPIC GROUP, or steps ADDRESS.

The consumer leaves its group at SIGTERM. steps.rs describes the steps.
compaction.rs describes the command read, and exactly_once.rs the command copy.
"""

import asyncio
import signal
import sys
from collections.abc import Callable, Coroutine

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, TopicPartition
from aiokafka.errors import KafkaError


async def produce(address: str, topic: str, count: str) -> None:
    async with AIOKafkaProducer(bootstrap_servers=address) as producer:
        sent = [await producer.send(topic, key=b"k%d" % number, value=b"v%d" % number) for number in range(int(count))]
        await asyncio.gather(*sent)


class FinishFirst(ConsumerRebalanceListener):
    """No partition is given up between a record and its commit."""

    def __init__(self) -> None:
        self.working = asyncio.Lock()

    async def on_partitions_revoked(self, revoked: list[TopicPartition]) -> None:
        async with self.working:
            pass

    async def on_partitions_assigned(self, assigned: list[TopicPartition]) -> None:
        pass


async def consume(address: str, topic: str, group: str) -> None:
    consumer = AIOKafkaConsumer(
        bootstrap_servers=address,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=500,
    )
    listener = FinishFirst()
    consumer.subscribe([topic], listener=listener)
    leaving = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, leaving.set)
    async with consumer:
        while not leaving.is_set():
            # Outside the lock: during a rebalance this call waits for the listener, whatever its timeout.
            fetched = await consumer.getmany(timeout_ms=100)
            async with listener.working:
                for records in fetched.values():
                    for record in records:
                        print(record.key.decode(), record.value.decode(), record.partition, record.offset, flush=True)
                    try:
                        await consumer.commit()
                    except KafkaError as error:
                        print(error, file=sys.stderr)


async def read(address: str, topic: str, last: str, starts: str) -> None:
    partition = TopicPartition(topic, 0)
    async with AIOKafkaConsumer(bootstrap_servers=address, auto_offset_reset="none", fetch_max_wait_ms=50) as consumer:
        consumer.assign([partition])
        for start in starts.split(","):
            consumer.seek(partition, int(start))
            async for record in consumer:
                value = "null" if record.value is None else record.value.decode()
                print(record.offset, record.key.decode(), value, flush=True)
                if record.offset == int(last):
                    break


async def first_assignment(address: str, topic: str, group: str) -> int:
    """Joins and seeks at once, as programs do that expect partitions from start(). Returns their number."""
    async with AIOKafkaConsumer(topic, bootstrap_servers=address, group_id=group) as consumer:
        assigned = len(consumer.assignment())
        await consumer.seek_to_committed()
        return assigned


async def steps(address: str) -> None:
    async with AIOKafkaProducer(bootstrap_servers=address, enable_idempotence=True) as producer:
        while line := await asyncio.to_thread(sys.stdin.readline):
            step, topic, last = line.split()
            try:
                if step == "send":
                    print((await producer.send_and_wait(topic, last.encode())).offset, flush=True)
                else:
                    print(await first_assignment(address, topic, last), flush=True)
            except (KafkaError, AssertionError) as error:
                print(repr(error), flush=True)


async def copy(address: str, source: str, target: str, name: str) -> None:
    consumer = AIOKafkaConsumer(
        source,
        bootstrap_servers=address,
        group_id=target,
        isolation_level="read_committed",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=500,
    )
    async with AIOKafkaProducer(bootstrap_servers=address, transactional_id=name) as producer, consumer:
        while True:
            for partition, records in (await consumer.getmany(timeout_ms=1000)).items():
                async with producer.transaction():
                    sent = [await producer.send(target, key=it.key, value=it.value) for it in records]
                    await asyncio.gather(*sent)
                    await producer.send_offsets_to_transaction({partition: records[-1].offset + 1}, target)


Command = Callable[..., Coroutine[None, None, None]]
COMMANDS: dict[str, Command] = {"produce": produce, "consume": consume, "read": read, "steps": steps, "copy": copy}
asyncio.run(COMMANDS[sys.argv[1]](*sys.argv[2:]))
