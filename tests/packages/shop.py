"""Publishes, bills, ships and invoices orders at once, and prints each step. shop.ts does the same.

A line of input ends the publishing, and the end of input ends the rest.
"""

import os
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor

import waymark

CUSTOMERS = 3
MOST_ORDERS = 5000
PAUSE_SECONDS = 0.2
# A record is often in hand when its node stops.
HANDLING_SECONDS = 0.02

app = waymark.connect()
has_closed = threading.Event()


def report(step: str, order: bytes | None = b"") -> None:
    os.write(sys.stdout.fileno(), b"%s %s\n" % (step.encode(), order))


def report_failure(task: Future[None]) -> None:
    if error := task.exception():
        report("failed", repr(error).encode())


def publish(customer: int) -> None:
    for number in range(MOST_ORDERS):
        if has_closed.wait(PAUSE_SECONDS):
            break
        order = f"python-{customer}-{number}".encode()
        app.publish("orders", key=order if number % 2 else None, value=order)
        report("published", order)
    report("finished", b"python-%d" % customer)


def bill(orders: waymark.Subscription) -> None:
    for order in orders:
        report("billed", order.value)
        time.sleep(HANDLING_SECONDS)
        order.ack()


def ship(jobs: waymark.Queue) -> None:
    for job in jobs:
        report("shipped", job.value)
        if job.accept().result():
            report("confirmed", job.value)


def invoice(orders: waymark.Subscription) -> None:
    for batch in orders.batches():
        time.sleep(PAUSE_SECONDS)
        if batch.transact("invoices", [waymark.Record(order.value, key=order.value) for order in batch]):
            for order in batch:
                report("invoiced", order.value)


def main() -> None:
    with (
        app.subscribe("orders", group="billing") as billing,
        app.work("orders", group="shipping", window=10) as shipping,
        app.subscribe("orders", group="invoicing", writer="invoicing-python") as invoicing,
        ThreadPoolExecutor(3 + CUSTOMERS) as threads,
    ):
        tasks = [threads.submit(bill, billing), threads.submit(ship, shipping), threads.submit(invoice, invoicing)]
        tasks += [threads.submit(publish, customer) for customer in range(CUSTOMERS)]
        for task in tasks:
            task.add_done_callback(report_failure)
        sys.stdin.readline()
        has_closed.set()
        sys.stdin.read()
        for member in (billing, shipping, invoicing):
            member.stop()


main()
