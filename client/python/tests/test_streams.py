"""Subscriptions, queues and atomic batches, against a scripted node."""

import dataclasses
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from grpc import StatusCode
from scripted_node import PATIENCE_SECONDS, ScriptedNode

import waymark
from waymark import holds, member, stream
from waymark.v1.apps_pb2 import Deliveries, Joined, Outcomes, Recall, Settled, SubscribeRequest


def end_stream(node: ScriptedNode, reader: member.Member, code: StatusCode) -> None:
    """Returns once the package knows of the end."""
    node.streams[-1].answers.put(code)
    with reader._changed:
        assert reader._changed.wait_for(lambda: reader._stream.end, PATIENCE_SECONDS)


def test_subscribing_returns_once_it_has_joined_or_is_refused(app: waymark.App, node: ScriptedNode) -> None:
    node.refusals.extend([StatusCode.UNAVAILABLE, StatusCode.NOT_FOUND, StatusCode.UNAVAILABLE])
    with pytest.raises(waymark.WaymarkError, match="NOT_FOUND"):
        app.subscribe("orders", group="billing", wait_for_topics=False)
    with app.subscribe(["orders", "refunds"], group="billing", window=7, from_latest=True):
        opening = node.streams[0].opening
    assert (opening.topics, opening.window, opening.from_latest) == (["orders", "refunds"], 7, True)


def test_nothing_of_an_ended_stream_reaches_the_program_or_the_next_one(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.extend([["old-1", "old-2"], ["new"]])
    with app.subscribe("orders", group="billing") as orders:
        records = iter(orders)
        old = next(records)
        end_stream(node, orders, StatusCode.UNAVAILABLE)
        new = next(records)
        old.ack()
        new.ack()
    assert (old.value, new.value) == (b"old-1", b"new")
    assert node.streams[1].next_request().acks == ["new"]
    assert node.streams[1].next_request() is None


def test_a_final_status_ends_the_loop_with_its_error(app: waymark.App, node: ScriptedNode) -> None:
    with app.subscribe("orders", group="billing") as orders:
        end_stream(node, orders, StatusCode.PERMISSION_DENIED)
        with pytest.raises(waymark.WaymarkError, match="PERMISSION_DENIED"):
            next(iter(orders))
    assert len(node.streams) == 1


def test_a_silent_stream_is_replaced(app: waymark.App, node: ScriptedNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream, "SILENCE_SECONDS", 0.5)
    node.joined = Joined(member_id="old")
    node.first_records.extend([[], *[["tea"]] * 10])
    with app.subscribe("orders", group="billing") as orders:
        assert next(iter(orders)).value == b"tea"
    assert node.streams[0].next_request() is None
    assert [it.opening.options.replaces for it in node.streams[:2]] == ["", "old"]


def test_leaving_without_an_ok_is_reported_but_hides_no_other_error(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.extend([["tea"], ["tea"]])
    with pytest.raises(waymark.OutcomeUnknown, match="redelivered"), app.subscribe("orders", group="a") as orders:
        node.streams[0].closing = StatusCode.UNAVAILABLE
        next(iter(orders)).ack()
    with pytest.raises(KeyError), app.subscribe("orders", group="a") as orders:
        node.streams[1].closing = StatusCode.UNAVAILABLE
        next(iter(orders)).ack()
        raise KeyError


def test_a_node_that_stops_can_confirm_the_acknowledgements(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["tea"])
    with app.subscribe("orders", group="billing") as orders:
        node.streams[0].closing = StatusCode.UNAVAILABLE
        node.streams[0].trailers = (("waymark-all-committed", "true"),)
        next(iter(orders)).ack()
    assert node.streams[0].next_request().acks == ["tea"]


def test_unconfirmed_acknowledgements_are_reported_until_a_new_stream_joins(
    app: waymark.App, node: ScriptedNode
) -> None:
    node.first_records.append(["tea"])
    with pytest.raises(waymark.OutcomeUnknown), app.subscribe("orders", group="billing") as orders:
        for order in orders:
            order.ack()
            node.refusals.extend([StatusCode.UNAVAILABLE] * 1000)
            end_stream(node, orders, StatusCode.UNAVAILABLE)
            threading.Timer(1, orders.stop).start()


def test_an_unconfirmed_outcome_is_logged(
    app: waymark.App, node: ScriptedNode, caplog: pytest.LogCaptureFixture
) -> None:
    node.first_records.append(["a"])
    with app.work("jobs", group="workers") as jobs:
        result = next(iter(jobs)).accept()
        node.streams[0].answers.put(Deliveries(settled=Settled(unconfirmed=["a"])))
        assert not result.result(PATIENCE_SECONDS)
    assert "1 jobs are not confirmed" in caplog.text


def test_another_thread_or_idleness_ends_the_loop(app: waymark.App) -> None:
    with app.subscribe("orders", group="billing") as orders:
        threading.Timer(0.05, orders.stop).start()
        assert list(orders) == []
    with app.work("jobs", group="workers", idle_seconds=0.05) as jobs:
        assert list(jobs) == []


def test_leaving_releases_only_the_unsettled_jobs_that_the_program_saw(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["done", "failed", "unseen"])
    with pytest.raises(KeyError), app.work("jobs", group="workers", window=3) as jobs:
        for job in jobs:
            if job.value == b"failed":
                raise KeyError
            job.accept()
    heard = node.streams[0]
    assert [heard.next_request().outcomes for _ in "12"] == [Outcomes(accept=["done"]), Outcomes(release=["failed"])]
    assert heard.next_request() is None


def test_each_outcome_learns_whether_it_was_confirmed(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a", "b", "c"])
    with pytest.raises(waymark.OutcomeUnknown), app.work("jobs", group="workers", window=3) as jobs:
        first, second, third = (job for _, job in zip("123", jobs, strict=False))
        first.renew()
        results = [first.accept(), second.reject(), second.accept(), third.accept()]
        node.streams[0].answers.put(Deliveries(settled=Settled(confirmed=["b"], unconfirmed=["a"])))
        assert node.streams[0].next_request().outcomes == Outcomes(renew=["a"])
        end_stream(node, jobs, StatusCode.UNAVAILABLE)
    assert [result.result(0) for result in results] == [False, True, False, False]


def test_a_batch_is_acknowledged_only_after_its_transaction(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.extend([["a", "b"], ["c"]])
    node.steps.extend([StatusCode.UNAVAILABLE, StatusCode.ABORTED])
    with app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batches = orders.batches()
        assert not next(batches).transact("invoices", ["x"])
        assert next(batches).transact({"invoices": ["y"], "audit": ["z"]})
    assert [(it.writer, it.aborted_ticket) for it in node.ticket_requests] == [("invoicing-1", ""), ("", "t1")]
    assert [(it.ticket, it.consumed) for it in node.writes] == [("t1", ["a", "b"]), ("t1", ["a", "b"]), ("t2", ["c"])]
    assert [it.topic for it in node.writes[2].records] == ["invoices", "audit"]
    assert node.streams[0].next_request() is None
    assert node.streams[1].next_request().acks == ["c"]


def test_after_an_unknown_outcome_the_offsets_decide(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.extend([["a"], ["b"]])
    node.steps.extend([StatusCode.UNAVAILABLE, StatusCode.PERMISSION_DENIED])
    with app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batch = next(orders.batches())
        with pytest.raises(waymark.OutcomeUnknown):
            batch.transact("invoices", ["x"])
        assert not batch.transact("invoices", ["x"])
        assert next(orders.batches()).transact("invoices", ["y"])
    assert [write.ticket for write in node.writes] == ["t1", "t1", "t2"]


def test_a_replaced_writer_never_takes_its_name_back(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a"])
    node.steps.append(StatusCode.FAILED_PRECONDITION)
    with app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batch = next(orders.batches())
        for _ in range(2):
            with pytest.raises(waymark.WaymarkError, match="FAILED_PRECONDITION"):
                batch.transact("invoices", ["x"])
    assert len(node.ticket_requests) == 1


def test_a_writer_cannot_skip_a_transaction(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a"])
    with app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batches = orders.batches()
        with pytest.raises(TypeError, match="commits nothing"):
            next(batches).ack()
        with pytest.raises(TypeError, match="not consumed"):
            next(batches)


def test_a_generator_gives_its_records_and_a_forgotten_output_consumes_nothing(
    app: waymark.App, node: ScriptedNode
) -> None:
    node.first_records.append(["a"])
    with app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batch = next(orders.batches())
        with pytest.raises(TypeError, match="may be empty"):
            batch.transact("invoices")
        assert batch.transact("invoices", (text for text in "xy"))
    assert [len(write.records) for write in node.writes] == [2]
    assert len(app.publish("orders", (text for text in "xyz"))) == 3


def test_a_refused_writer_exchanges_its_ticket_and_does_not_take_its_name_anew(
    app: waymark.App, node: ScriptedNode
) -> None:
    node.first_records.append(["a"])
    node.steps.append(StatusCode.INVALID_ARGUMENT)
    with app.subscribe("orders", group="invoicing", writer="invoicing-1") as orders:
        batch = next(orders.batches())
        with pytest.raises(waymark.WaymarkError, match="INVALID_ARGUMENT"):
            batch.transact("invoices", ["x"])
        assert batch.transact("invoices", ["y"])
    assert [(it.writer, it.aborted_ticket) for it in node.ticket_requests] == [("invoicing-1", ""), ("", "t1")]


def test_a_stream_that_ends_with_a_record_in_hand_is_logged(
    app: waymark.App, node: ScriptedNode, caplog: pytest.LogCaptureFixture
) -> None:
    node.first_records.extend([["a"], ["a"]])
    with app.subscribe("orders", group="billing") as orders:
        deliveries = iter(orders)
        next(deliveries)
        end_stream(node, orders, StatusCode.UNAVAILABLE)
        next(deliveries).ack()
    assert "1 unfinished records will be redelivered" in caplog.text


def test_an_outcome_carries_a_short_error_text(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a", "b"])
    with app.work("jobs", group="workers", window=2) as jobs:
        first, second = (job for _, job in zip("12", jobs, strict=False))
        first.release(OSError("bad\udc80name"))
        second.reject("x" * 1000)
        errors = [node.streams[0].next_request().outcomes.errors[0] for _ in "12"]
    assert [(it.ack_id, it.error) for it in errors] == [("a", "OSError: bad?name"), ("b", "x" * 256)]


def await_log(caplog: pytest.LogCaptureFixture, text: str) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while text not in caplog.text:
        assert time.monotonic() < deadline, caplog.text
        time.sleep(0.01)


def test_a_recall_is_answered_while_the_program_is_busy(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a", "b", "c"])
    with app.subscribe("orders", group="billing") as orders:
        next(iter(orders))
        node.streams[0].answers.put(Deliveries(recalls=[Recall()]))
        assert node.streams[0].next_request() == SubscribeRequest(unstarted=["b", "c"])


def test_a_nack_hands_back_all_of_its_partition_until_the_recall(
    app: waymark.App, node: ScriptedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stream, "SILENCE_SECONDS", PATIENCE_SECONDS)
    node.joined = Joined(member_id="one")
    node.first_records.append(["a", "b"])
    with app.subscribe("orders", group="billing") as orders:
        records, heard = iter(orders), node.streams[0]
        next(records).nack()
        heard.deliver("late")
        assert heard.next_request() == SubscribeRequest(nacks=["a"], unstarted=["b"])
        assert heard.next_request() == SubscribeRequest(unstarted=["late"])
        heard.answers.put(Deliveries(recalls=[Recall()]))
        heard.deliver("a")
        assert next(records).value == b"a"


def test_at_an_older_node_a_nack_opens_another_stream(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.extend([["a", "b"], ["a"]])
    with app.subscribe("orders", group="billing") as orders:
        records = iter(orders)
        next(records).nack()
        assert next(records).value == b"a"
    assert node.streams[0].next_request() is None


def test_records_are_renewed_up_to_a_limit(
    app: waymark.App, node: ScriptedNode, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(stream, "RENEWAL_SECONDS", 0)
    node.first_records.extend([["a"], ["a", "b"], ["a"]])
    with app.subscribe("orders", group="billing") as orders:
        next(iter(orders))
        assert node.streams[0].next_request().renew
    with app.work("jobs", group="workers", window=2) as jobs:
        next(iter(jobs))
        assert node.streams[1].next_request().outcomes.renew == ["a", "b"]
    with pytest.raises(waymark.OutcomeUnknown), app.subscribe("o", group="g", max_processing_seconds=0.5) as orders:
        for order in orders:
            await_log(caplog, "offset 0 of /0 is unfinished")
            assert not order.ack()
            break
    assert "cannot acknowledge offset 0" in caplog.text


def test_a_forgotten_record_is_named(
    app: waymark.App, node: ScriptedNode, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(holds, "UNATTENDED_WARNING_SECONDS", 0.1)
    node.first_records.append(["a", "b"])
    with app.subscribe("orders", group="billing") as orders:
        records = iter(orders)
        next(records)
        next(records).ack()
        await_log(caplog, "has left offset 0 of /0 unfinished")


def test_after_a_stop_leaving_waits_for_the_records_of_other_threads(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a"])
    with app.subscribe("orders", group="billing") as orders:
        for order in orders:
            threading.Timer(0.3, order.ack).start()
            orders.stop()
    assert node.streams[0].next_request().acks == ["a"]


def test_a_forgotten_record_holds_up_a_stop_only_briefly(
    app: waymark.App, node: ScriptedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(member, "DRAIN_SECONDS", 0.1)
    node.first_records.append(["a"])
    with app.subscribe("orders", group="billing") as orders:
        for _ in orders:
            orders.stop()
    assert node.streams[0].next_request() is None


def test_leaving_does_not_wait_for_the_idle_thread_that_took_a_record(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a"])
    with ThreadPoolExecutor(1) as pool, app.subscribe("orders", group="billing") as orders:
        records = iter(orders)
        assert pool.submit(next, records).result().value == b"a"
    assert node.streams[0].next_request() is None


def test_a_changed_copy_of_a_record_can_be_acknowledged(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.extend([["order"], ["job"]])
    with app.subscribe("orders", group="billing") as orders:
        order = dataclasses.replace(next(iter(orders)), value=b"decoded")
        assert dataclasses.asdict(order)["value"] == b"decoded"
        order.ack()
    assert node.streams[0].next_request().acks == ["order"]
    with app.work("jobs", group="workers") as jobs:
        dataclasses.replace(next(iter(jobs)), value=b"decoded").accept()
    assert node.streams[1].next_request().outcomes == Outcomes(accept=["job"])


def test_closing_the_app_makes_its_members_leave(app: waymark.App, node: ScriptedNode) -> None:
    node.first_records.append(["a", "b"])
    for _ in app.subscribe("orders", group="billing"):
        break
    app.close()
    assert node.streams[0].next_request() is None
