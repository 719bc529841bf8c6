"""The package and its fixtures, against a real node."""

import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import pytest

import waymark
from waymark import Record
from waymark.fixtures import Cluster, temporary_cluster

IDLE_SECONDS = 30
FORKING_PROGRAM = """
import os, waymark
app = waymark.connect()
app.publish("orders", value="before")
child = os.fork()
app.publish("orders", value="parent" if child else "child")
os._exit(os.waitstatus_to_exitcode(os.wait()[1]) if child else 0)
"""


def values(app: waymark.App, topic: str) -> list[bytes]:
    found: list[bytes] = []
    page = app.read(topic)
    while page.records:
        found += (record.value or b"" for record in page.records)
        page = app.read(topic, page.cursor)
    return sorted(found)


def test_records_come_back_as_they_were_written(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "orders", "--partitions", "1")
    headers = [("a", b"\xff"), ("a", None), ("b", b"")]
    records = [Record(b"\0\xff", key="änn", headers=headers, timestamp_ms=7), Record(None, key=b""), Record(b"")]
    assert [placement.offset for placement in waymark_app.publish("orders", records)] == [0, 1, 2]
    page = waymark_app.read("orders", max_records=1)
    assert page.records == [waymark.Message("orders", 0, 0, "änn".encode(), b"\0\xff", headers, 7)]
    assert [(it.key, it.value) for it in waymark_app.read("orders", page.cursor).records] == [(b"", None), (None, b"")]


def test_a_record_above_the_usual_limit_of_grpc_arrives(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "large", "-c", "max.message.bytes=8000000")
    command = [waymark_cluster.program, "produce", "large", "-X", "max.request.size=8000000"]
    subprocess.run(command, input=b"a" * 5_000_000, check=True)
    assert [len(value) for value in values(waymark_app, "large")] == [5_000_000]


@pytest.mark.parametrize("fault", ["size", "request size", "key", "timestamp"])
def test_a_bad_record_harms_nobody_else(waymark_cluster: Cluster, waymark_app: waymark.App, fault: str) -> None:
    waymark_cluster.run("topic", "create", "orders", "--partitions", "3", "-c", "cleanup.policy=compact")
    bad = {
        "size": Record(bytes(2 << 20), key="a"),
        "request size": Record(bytes(5 << 20), key="a"),
        "key": Record("no key"),
        "timestamp": Record("too early", key="a", timestamp_ms=int(time.time() + 86_400) * 1000),
    }[fault]
    good = [Record(f"{number:02}", key=str(number)) for number in range(30)]
    with pytest.raises(waymark.WaymarkError) as refusal:
        waymark_app.publish("orders", [*good, bad])
    assert not isinstance(refusal.value, waymark.OutcomeUnknown)
    assert values(waymark_app, "orders") == []
    with ThreadPoolExecutor(31) as threads:
        results = [threads.submit(lambda it: waymark_app.publish("orders", [it]), it) for it in [*good, bad]]
    assert [result.exception() is None for result in results] == [True] * 30 + [False]
    assert values(waymark_app, "orders") == [b"%02d" % number for number in range(30)]


def test_a_ticket_that_has_become_stale_is_replaced(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_app.publish("orders", value="tea")
    waymark_cluster.run("topic", "alter", "orders", "--set", "max.message.bytes=1000")
    waymark_app.publish("orders", [bytes(100)] * 50)
    assert len(values(waymark_app, "orders")) == 51


def test_a_forked_child_publishes_beside_its_parent(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "orders", "--partitions", "1")
    subprocess.run([sys.executable, "-c", FORKING_PROGRAM], check=True, timeout=120)
    assert values(waymark_app, "orders") == [b"before", b"child", b"parent"]


def test_a_group_resumes_after_its_last_acknowledgement(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "orders", "--partitions", "1")
    waymark_app.publish("orders", ["a", "b", "c", "d"])
    for expected in ([b"a", b"b"], [b"c", b"d"]):
        with waymark_app.subscribe("orders", group="billing", window=10, idle_seconds=IDLE_SECONDS) as orders:
            taken = list(islice(orders, 2))
            for order in reversed(taken):
                order.ack()
        assert [order.value for order in taken] == expected


def test_only_a_job_that_was_seen_counts_as_failed(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "jobs", "--partitions", "1")
    waymark_cluster.run("group", "alter", "workers", "--set", "share.auto.offset.reset=earliest")
    waymark_app.publish("jobs", ["seen", "unseen"])
    with waymark_app.work("jobs", group="workers", window=2, idle_seconds=IDLE_SECONDS) as jobs:
        assert next(iter(jobs)).value == b"seen"
    with waymark_app.work("jobs", group="workers", idle_seconds=IDLE_SECONDS) as jobs:
        results = {}
        for job in islice(jobs, 2):
            job.renew()
            results[job.value] = (job.delivery_count, job.accept().result())
    assert results == {b"seen": (2, True), b"unseen": (1, True)}


def test_a_writer_is_replaced_by_the_next_of_its_name(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    for topic in ("orders", "invoices"):
        waymark_cluster.run("topic", "create", topic, "--partitions", "1")
    waymark_app.publish("orders", value="tea")
    with waymark_app.subscribe("orders", group="invoicing", writer="one", idle_seconds=IDLE_SECONDS) as old:
        batch = next(old.batches())
        with waymark_app.subscribe("orders", group="invoicing", writer="one", idle_seconds=IDLE_SECONDS) as new:
            with pytest.raises(waymark.WaymarkError, match="FAILED_PRECONDITION"):
                batch.transact("invoices", ["old"])
            old.close()
            batch = next(new.batches())
            with pytest.raises(waymark.WaymarkError, match="INVALID_ARGUMENT"):
                batch.transact("invoices", [bytes(2 << 20)])
            assert batch.transact("invoices", ["new"])
    assert [record.value for record in waymark_app.read("invoices", wait_ms=30_000).records] == [b"new"]


def test_a_temporary_cluster_ends_with_its_block() -> None:
    with temporary_cluster() as cluster:
        host, port = cluster.bootstrap.split(":")
        assert all(url.startswith("http://") for url in (cluster.registry_url, cluster.console_url, cluster.http_url))
        with pytest.raises(RuntimeError, match="missing"):
            cluster.run("topic", "describe", "missing")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)))


def test_a_cluster_that_cannot_start_says_why(pytestconfig: pytest.Config) -> None:
    with pytest.raises(RuntimeError, match="--waymark-program"), temporary_cluster(program="no-such-program"):
        pass
    program = pytestconfig.getoption("waymark_program")
    with pytest.raises(RuntimeError, match="--misspelt"), temporary_cluster("--misspelt", program=program):
        pass


def test_a_new_queue_gets_a_job_that_is_published_right_after_its_join(waymark_app: waymark.App) -> None:
    for number in range(5):
        with waymark_app.work("jobs", group=f"workers-{number}", idle_seconds=30) as jobs:
            waymark_app.publish("jobs", value=str(number))
            assert [job.value for _, job in zip("1", jobs, strict=False)] == [str(number).encode()]


def test_a_transaction_to_a_read_only_topic_raises(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "invoices", "--config", "read.only=true")
    waymark_app.publish("orders", value="tea")
    with waymark_app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batch = next(orders.batches())
        with pytest.raises(waymark.WaymarkError, match="FAILED_PRECONDITION"):
            batch.transact("invoices", ["x"])


def test_a_reset_drops_the_records_that_wait_in_the_program(waymark_cluster: Cluster, waymark_app: waymark.App) -> None:
    waymark_cluster.run("topic", "create", "orders", "--partitions", "1")
    waymark_app.publish("orders", ["old"] * 500)
    with waymark_app.subscribe("orders", group="billing", window=500, idle_seconds=30) as orders:
        deliveries = iter(orders)
        next(deliveries).ack()
        waymark_cluster.run("group", "reset", "billing", "--to", "latest")
        waymark_app.publish("orders", value="new")
        for handled, order in enumerate(deliveries):
            order.ack()
            if order.value == b"new":
                break
            assert handled < 400
            time.sleep(0.1)
        assert order.value == b"new"
