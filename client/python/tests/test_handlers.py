"""Handlers, the API for asyncio and the calls that administer, against a real node."""

import asyncio
import functools
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import waymark
import waymark.aio
from waymark import Record
from waymark.fixtures import Cluster
from waymark.holds import Holds
from waymark.v1 import apps_pb2

PATIENCE_SECONDS = 60
SERVICE = """
import time, waymark
def bill(order):
    time.sleep(0.02 if order.key == b"0" else 0.002)
    print(order.value.decode() + "\\n", end="", flush=True)
waymark.connect().run_subscriber("orders", bill, group="billing", concurrency=4, idle_seconds=3)
"""
WEB_SERVICE = """
import asyncio, contextlib, fastapi, fastapi.testclient, waymark.aio
app, billed = waymark.aio.connect(), asyncio.Queue()

async def bill(order):
    await billed.put(order.value.decode())

@contextlib.asynccontextmanager
async def lifespan(_):
    async with app:
        billing = asyncio.create_task(app.run_subscriber("orders", bill, group="billing"))
        yield
        billing.cancel()
        await asyncio.wait([billing])

web = fastapi.FastAPI(lifespan=lifespan)

@web.post("/orders/{item}")
async def order(item: str):
    await app.publish("orders", value=item)
    return await billed.get()

with fastapi.testclient.TestClient(web) as client:
    print(*(client.post(f"/orders/{item}").json() for item in ("tea", "milk")))
"""
GREEN_PROGRAM = """
from gevent import monkey; monkey.patch_all()
import gevent, waymark
app, seen = waymark.connect(), []
billing = gevent.spawn(app.run_subscriber, "orders", lambda order: seen.append(order.value), group="billing")
gevent.joinall([gevent.spawn(app.publish, "orders", value="tea") for _ in range(5)], raise_error=True)
while len(seen) < 5:
    gevent.sleep(0.05)
app.close()
billing.get()
print(app.lag("billing").records)
"""
IMPORTING_TEST = """
import os, pytest, waymark
implied, named = waymark.connect(), waymark.connect(os.environ["WAYMARK_BOOTSTRAP"])
@pytest.fixture(autouse=True)
def too_early():
    with pytest.raises(waymark.WaymarkError, match="request waymark_cluster"):
        implied.publish("orders", value="tea")
def test_orders(waymark_app):
    implied.publish("orders", value="tea")
    assert len(waymark_app.read("orders").records) == 1
    with pytest.raises(waymark.WaymarkError, match="a cluster of its own"):
        named.publish("orders", value="tea")
"""


def printed_by(*arguments: str | Path) -> str:
    ran = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=2 * PATIENCE_SECONDS)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def test_a_topic_is_created_once_and_a_lag_is_read(waymark_app: waymark.App) -> None:
    assert waymark_app.create_topic("orders", partitions=2, config={"retention.ms": 600_000})
    assert not waymark_app.create_topic("orders", exist_ok=True)
    with pytest.raises(waymark.WaymarkError, match="ALREADY_EXISTS"):
        waymark_app.create_topic("orders")
    with pytest.raises(waymark.WaymarkError, match="INVALID_ARGUMENT.*retention"):
        waymark_app.create_topic("other", config={"retention": 1})
    with pytest.raises(waymark.WaymarkError, match="NOT_FOUND"):
        waymark_app.lag("billing")
    waymark_app.publish("orders", ["a", "b", "c"])
    with waymark_app.subscribe("orders", group="billing") as orders:
        next(iter(orders)).ack()
    lag = waymark_app.lag("billing")
    assert (lag.records, len(lag.partitions)) == (2, 2)


def test_a_failing_record_holds_up_only_its_partition_and_keys_keep_their_order(waymark_app: waymark.App) -> None:
    waymark_app.create_topic("orders", partitions=3)
    placements = waymark_app.publish("orders", [Record(str(number), key=str(number % 10)) for number in range(200)])
    others = sum(placement.partition != placements[20].partition for placement in placements)
    handled: dict[bytes | None, list[int]] = defaultdict(list)
    by_partition: Counter[int] = Counter()
    counts = []

    def bill(order: waymark.Delivery) -> None:
        if order.value == b"20":
            counts.append(order.delivery_count)
            if len(counts) < 3 or by_partition.total() - by_partition[order.partition] < others:
                raise OSError("the database is down")
        with lock:
            handled[order.key].append(int(order.value or b""))
            by_partition[order.partition] += 1
            if by_partition.total() == len(placements):
                threading.Thread(target=waymark_app.close).start()

    lock = threading.Lock()
    waymark_app.run_subscriber("orders", bill, group="billing", concurrency=8, idle_seconds=PATIENCE_SECONDS)
    assert handled == {str(key).encode(): list(range(key, 200, 10)) for key in range(10)}
    assert counts[:3] == [1, 2, 3]


def test_deployments_and_rebalances_repeat_nothing(waymark_app: waymark.App) -> None:
    waymark_app.create_topic("orders", partitions=4)
    waymark_app.publish("orders", [Record(str(number), key=str(number % 7)) for number in range(2000)])
    billed: list[str] = []

    def start() -> subprocess.Popen[str]:
        service = subprocess.Popen([sys.executable, "-c", SERVICE], stdout=subprocess.PIPE, text=True)
        billed.append(service.stdout.readline() if service.stdout else "")
        return service

    def end(service: subprocess.Popen[str]) -> None:
        billed.append(service.stdout.read() if service.stdout else "")
        assert service.wait(PATIENCE_SECONDS) == 0

    for _ in range(2):
        first = start()
        first.send_signal(signal.SIGTERM)
        end(first)
    for service in [start(), start()]:
        end(service)
    assert sorted(map(int, "".join(billed).split())) == list(range(2000))


def test_a_busy_key_delays_a_stop_little_and_nothing_is_repeated_after_a_failure(waymark_app: waymark.App) -> None:
    waymark_app.create_topic("orders", partitions=1)
    waymark_app.publish("orders", [Record("x", key=str(number % 10 and number)) for number in range(200)])
    handled: list[int] = []
    closing = threading.Thread(target=waymark_app.close)

    def bill(order: waymark.Delivery) -> None:
        time.sleep(0.3 if order.key == b"0" else 0)
        if order.offset == 0 and order.delivery_count == 1:
            raise OSError("the database is down")
        if order.offset == 0:
            closing.start()
        handled.append(order.offset)

    waymark_app.run_subscriber("orders", bill, group="billing", concurrency=8)
    closing.join()
    assert sorted(handled) == list(range(len(handled)))
    assert 20 < len(handled) <= 50
    assert waymark_app.lag("billing").records == 200 - len(handled)


def test_the_replay_after_a_failure_and_a_reset_does_not_hold_up_a_stop() -> None:
    def records(*offsets: int) -> list[apps_pb2.Delivery]:
        return [apps_pb2.Delivery(record={"offset": offset}) for offset in offsets]

    holds = Holds(has_jobs=False)
    holds.add(records(7, 8))
    for _ in range(2):
        holds.take_first(lambda _: True, "handler")
    holds.stop_partition(records(7)[0])
    holds.recall(apps_pb2.Recall())
    holds.add(records(7))
    assert holds.is_overtaken(holds.buffered.pop())
    holds.add(records(0, 1))
    assert not any(map(holds.is_overtaken, holds.buffered))


def test_a_handler_that_hangs_makes_its_member_leave(waymark_app: waymark.App) -> None:
    waymark_app.publish("orders", value="tea")
    may_end = threading.Event()
    with pytest.raises(waymark.WaymarkError, match="longer than max_processing_seconds"):
        waymark_app.run_subscriber("orders", lambda _: may_end.wait(), group="billing", max_processing_seconds=0.5)
    with waymark_app.subscribe("orders", group="billing", idle_seconds=PATIENCE_SECONDS) as orders:
        assert next(iter(orders)).value == b"tea"
    may_end.set()


def test_a_member_keeps_a_partition_for_the_record_in_hand(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_app.create_topic("orders", partitions=2)
    waymark_app.publish("orders", [Record(str(number), key=str(number)) for number in range(20)])
    with waymark_app.subscribe("orders", group="billing", window=20) as first:
        members = waymark_cluster.run("group", "members", "billing")
        assert f"{socket.gethostname()[:40]}-{os.getpid()}-" in members
        assert "NOT connected" not in members
        in_hand = next(iter(first))
        with waymark_app.subscribe("orders", group="billing", idle_seconds=PATIENCE_SECONDS) as second:
            handler = threading.Timer(1, in_hand.ack)
            handler.start()
            moved = next(iter(second))
            handler.join()
    assert moved.offset == (1 if moved.partition == in_hand.partition else 0)


def test_a_worker_releases_a_failed_job_with_its_error(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_app.create_topic("failed", config={"errors.deadletterqueue.group.enable": True})
    settings = ("auto.offset.reset=earliest", "delivery.count.limit=2")
    options = [*(f"--set=share.{it}" for it in settings), "--set=errors.deadletterqueue.topic.name=failed"]
    waymark_cluster.run("group", "alter", "workers", *options)
    waymark_app.publish("jobs", ["1", "x"])
    with ThreadPoolExecutor() as threads:
        working = threads.submit(waymark_app.run_worker, "jobs", lambda job: int(job.value or b""), group="workers")
        letters = waymark_app.read("failed", wait_ms=PATIENCE_SECONDS * 1000).records
        waymark_app.close()
        working.result()
    assert [dict(letter.headers)["__dlq.errors.worker.error"] for letter in letters] == [
        b"ValueError: invalid literal for int() with base 10: b'x'"
    ]


def test_a_subscriber_waits_for_its_topic(pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WAYMARK_BROKER_AUTO_CREATE_TOPICS", "false")
    with (
        waymark.fixtures.temporary_cluster(program=pytestconfig.getoption("waymark_program")) as cluster,
        waymark.connect(cluster.bootstrap) as app,
    ):
        with pytest.raises(waymark.WaymarkError, match="NOT_FOUND"):
            app.subscribe("orders", group="billing", wait_for_topics=False)
        orders = app.subscribe("orders", group="billing", from_latest=True, idle_seconds=PATIENCE_SECONDS)
        app.create_topic("orders")
        app.publish("orders", value="tea")
        assert next(iter(orders)).value == b"tea"


def test_asyncio_has_each_call(waymark_cluster: Cluster) -> None:
    waymark_cluster.run("group", "alter", "workers", "--set", "share.auto.offset.reset=earliest")

    async def trade() -> None:
        async with waymark.aio.connect() as app:
            await app.create_topic("orders", partitions=1)
            await app.create_topic("invoices", partitions=1)
            placements = await asyncio.gather(*(app.publish("orders", value=item) for item in ("tea", "milk")))
            assert [placement.offset for placement in placements] == [0, 1]
            async with await app.subscribe("orders", group="invoicing", writer="one") as orders:
                async for batch in orders.batches():
                    assert await batch.transact("invoices", [order.value or b"" for order in batch])
                    if batch[-1].offset == 1:
                        break
            async with await app.work("invoices", group="workers") as jobs:
                async for job in jobs:
                    assert await job.accept()
                    jobs.stop()
            async with await app.subscribe("orders", group="late", from_latest=True) as late:
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(anext(aiter(late)), 0.1)
                await app.publish("orders", value="rice")
                assert (await anext(aiter(late))).value == b"rice"
            assert (await app.lag("invoicing")).records == 1
            assert len((await app.read("invoices")).records) == 2

    asyncio.run(asyncio.wait_for(trade(), PATIENCE_SECONDS))


def test_a_web_service_on_fastapi_publishes_and_subscribes(waymark_app: waymark.App) -> None:
    assert printed_by("-c", WEB_SERVICE).split() == ["tea", "milk"]
    assert waymark_app.lag("billing").records == 0


@pytest.mark.usefixtures("waymark_cluster")
def test_greenlets_publish_and_subscribe() -> None:
    assert printed_by("-c", GREEN_PROGRAM).split() == ["0"]


def test_a_program_that_ends_sends_its_futures_first(waymark_app: waymark.App) -> None:
    printed_by("-c", "import waymark; waymark.connect().publish_nowait('orders', value='tea')")
    assert len(waymark_app.read("orders").records) == 1


def test_a_module_that_connects_at_import_never_reaches_the_developers_cluster(
    waymark_cluster: Cluster, tmp_path: Path
) -> None:
    (tmp_path / "test_orders.py").write_text(IMPORTING_TEST)
    assert "1 passed" in printed_by("-m", "pytest", tmp_path, f"--waymark-program={waymark_cluster.program}")
    assert "orders" not in waymark_cluster.run("topic", "list")


@functools.cache
def cached_app() -> waymark.App:
    return waymark.connect(retry_seconds=5)


@pytest.mark.parametrize("value", ["first", "second"])
def test_a_cached_connection_follows_each_test_to_its_cluster(waymark_app: waymark.App, value: str) -> None:
    cached_app().publish("orders", value=value)
    assert [record.value for record in waymark_app.read("orders").records] == [value.encode()]


def test_a_long_poll_ends_at_its_timeout_with_an_empty_page(waymark_app: waymark.App) -> None:
    waymark_app.create_topic("orders")
    assert waymark_app.read("orders", wait_ms=60_000, timeout=5).records == []


def test_a_handler_that_would_never_run_its_body_is_refused(waymark_app: waymark.App) -> None:
    def bill(_: object) -> Iterator[None]:
        yield

    async def bill_later(_: object) -> AsyncIterator[None]:
        yield

    async def run_with_asyncio() -> None:
        async with waymark.aio.connect() as app:
            await app.run_worker("orders", bill_later, group="billing", idle_seconds=1)  # type: ignore[arg-type]

    waymark_app.create_topic("orders")
    with pytest.raises(TypeError, match="yield"):
        waymark_app.run_subscriber("orders", bill, group="billing", idle_seconds=1)
    with pytest.raises(TypeError, match="yield"):
        asyncio.run(run_with_asyncio())
