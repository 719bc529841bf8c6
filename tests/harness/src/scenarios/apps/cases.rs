//! Scenario: the rules of `AppService` that a load would rarely show, each with a topic of its own.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::Code;
use waymark_proto::v1;
use waymark_proto::v1::ticket_request::Purpose;

use super::callers::{AppCaller, acks, options, record};
use super::case_steps::{CaseResult, SILENCE, delivered, keyed, numbers, same, step};
use super::load::{add_partitions, create_queue, create_topic, create_topic_with};
use super::queue_cases::{former_leader, lost_locks, slow_worker};
use crate::fault_kinds::FaultKind;
use crate::scenarios::declaration::{Scenario, Steps};
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::Pace;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "app-cases",
    description: "Clients of `AppService` run through its edge cases. They retry a request after \
        partitions were added, reuse a ticket, acknowledge out of order, start at the end, read a \
        backlog, share a long poll, and retry and abort an atomic write. They also hold a job \
        beyond its lock duration, write through a node whose clock is ahead, settle a delivery \
        from a former leader, acknowledge at a node that is shutting down, publish while a \
        leader is down, finish a slow record while its partition must move, and hand back jobs \
        that have lost their locks.",
    fault_kinds: &[FaultKind::Members, FaultKind::Moves, FaultKind::Down],
    pace: Pace::STEADY,
    ..Scenario::of(Steps::Fixed(run))
};

fn run(sim: &mut SimRun) -> Result<(), Broken> {
    repeated_request(sim)?;
    create_topic(sim, "app-acks", 1)?;
    step(sim, acknowledged_out_of_order)?;
    create_topic(sim, "app-atomic", 1)?;
    create_topic(sim, "app-output", 2)?;
    step(sim, atomic_write)?;
    late_subscriber(sim)?;
    create_topic(sim, "app-backlog", 3)?;
    step(sim, large_backlog)?;
    create_topic(sim, "app-idle", 3)?;
    step(sim, idle_subscribers)?;
    create_topic(sim, "app-jobs", 3)?;
    create_queue(sim, "app-jobs")?;
    step(sim, slow_worker)?;
    clock_ahead(sim)?;
    former_leader(sim)?;
    stopped_node(sim)?;
    crashed_leader(sim)?;
    create_topic(sim, "app-slow", 2)?;
    step(sim, slow_hand_off)?;
    lost_locks(sim)
}

fn subscription(topic: &str) -> v1::SubscribeRequest {
    v1::SubscribeRequest {
        group: topic.to_owned(),
        topics: vec![topic.to_owned()],
        window: 50,
        ..Default::default()
    }
}

fn repeated_request(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-retry";
    create_topic(sim, TOPIC, 2)?;
    let ticket = step(sim, async |caller| {
        let ticket = caller.ticket(Purpose::Topic(TOPIC.to_owned())).await?;
        caller.publish(TOPIC, &ticket, keyed(0..20)).await.map(|_| ticket)
    })?;
    add_partitions(sim, TOPIC, 5)?;
    sim.pause(200..300)?;
    step(sim, async move |caller| {
        let again = caller.publish(TOPIC, &ticket, keyed(0..20)).await;
        let is_duplicate =
            again.is_ok_and(|again| again.placements.iter().all(|placed| placed.duplicate));
        same(&is_duplicate, &true, "a retry is no duplicate")?;
        let mut changed = keyed(0..20);
        changed[7].value = Some("700".into());
        let code = caller.publish(TOPIC, &ticket, changed).await.err().map(|status| status.code());
        same(&code, &Some(Code::FailedPrecondition), "a used ticket takes other records")?;
        same(
            &numbers(&caller.read_all(TOPIC).await?),
            &(0..20).collect(),
            "a retry has stored records",
        )
    })
}

async fn acknowledged_out_of_order(caller: &mut AppCaller) -> CaseResult {
    caller.publish("app-acks", "", keyed(0..4)).await?;
    let mut stream = caller.subscribe(&subscription("app-acks")).await?;
    let first = delivered(&mut stream).await?;
    stream.send(acks([3, 0, 2].iter().filter_map(|at| Some(first.get(*at)?.ack_id.clone()))));
    stream.close().await?;
    let mut stream = caller.subscribe(&subscription("app-acks")).await?;
    same(
        &numbers(&delivered(&mut stream).await?),
        &vec![1, 2, 3],
        "an unacknowledged record is missed",
    )?;
    stream.close().await.map(drop)
}

async fn atomic_write(caller: &mut AppCaller) -> CaseResult {
    caller.publish("app-atomic", "", keyed(0..3)).await?;
    let atomic = v1::SubscribeRequest { atomic: true, ..subscription("app-atomic") };
    let ids =
        |orders: &[v1::Delivery]| Vec::from_iter(orders.iter().map(|order| order.ack_id.clone()));
    let mut stream = caller.subscribe(&atomic).await?;
    let lost = ids(&delivered(&mut stream).await?);
    stream.send(acks(lost.clone()));
    stream.close().await?;
    let mut stream = caller.subscribe(&atomic).await?;
    let orders = delivered(&mut stream).await?;
    same(&numbers(&orders), &vec![0, 1, 2], "an atomic subscription has committed")?;
    let output = v1::TopicRecord { topic: "app-output".to_owned(), record: Some(record(9, None)) };
    let ticket = caller.ticket(Purpose::Writer("app-writer".to_owned())).await?;
    let mut write = v1::TransactRequest { ticket, records: vec![output], consumed: lost };
    let code = caller.transact(&write).await.err().map(|status| status.code());
    same(&code, &Some(Code::Aborted), "the ack ids of a member that has left commit")?;
    write.ticket = caller.ticket(Purpose::AbortedTicket(write.ticket)).await?;
    write.consumed = ids(&orders);
    let next = caller.transact(&write).await?;
    sleep(SILENCE).await;
    same(&caller.transact(&write).await.ok(), &Some(next), "a retry gets another outcome")?;
    same(&numbers(&caller.read_all("app-output").await?), &vec![9], "a retry has written again")?;
    stream.close().await.map(drop)
}

/// A group that begins at the end still reads a new partition from its start.
fn late_subscriber(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-latest";
    let latest = || v1::SubscribeRequest { from_latest: true, ..subscription(TOPIC) };
    create_topic(sim, TOPIC, 2)?;
    step(sim, async move |caller| {
        caller.publish(TOPIC, "", keyed(0..10)).await?;
        caller.subscribe(&latest()).await?.close().await
    })?;
    add_partitions(sim, TOPIC, 4)?;
    sim.pause(200..300)?;
    step(sim, async move |caller| {
        caller.publish(TOPIC, "", keyed(10..30)).await?;
        let mut stream = caller.subscribe(&latest()).await?;
        same(
            &numbers(&delivered(&mut stream).await?),
            &(10..30).collect(),
            "from_latest begins elsewhere",
        )?;
        stream.close().await.map(drop)
    })
}

/// The node reads most of it from its own replicas.
async fn large_backlog(caller: &mut AppCaller) -> CaseResult {
    const TOPIC: &str = "app-backlog";
    let padding = v1::Header { key: "padding".to_owned(), value: Some(vec![7; 200_000].into()) };
    for order in keyed(0..45) {
        let order = v1::LogRecord { headers: vec![padding.clone()], ..order };
        caller.publish(TOPIC, "", vec![order]).await?;
    }
    let mut stream = caller.subscribe(&subscription(TOPIC)).await?;
    same(&numbers(&delivered(&mut stream).await?), &(0..45).collect(), "a backlog has a gap")?;
    stream.close().await.map(drop)
}

/// Several of them wait at one node, where the first polls for the others until it leaves.
async fn idle_subscribers(caller: &mut AppCaller) -> CaseResult {
    const TOPIC: &str = "app-idle";
    let mut streams = Vec::new();
    for number in 0..9 {
        let first =
            v1::SubscribeRequest { group: format!("{TOPIC}-{number}"), ..subscription(TOPIC) };
        streams.push(caller.subscribe(&first).await?);
        sleep(SILENCE / 4).await;
    }
    let mut staying = streams.split_off(5);
    for stream in streams {
        stream.close().await?;
    }
    caller.publish(TOPIC, "", keyed(0..6)).await?;
    for stream in &mut staying {
        same(&numbers(&delivered(stream).await?), &(0..6).collect(), "an idle stream sleeps on")?;
    }
    Ok(())
}

/// The handler takes longer than a node without streams needs to stop.
fn stopped_node(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-drain";
    create_topic(sim, TOPIC, 1)?;
    let node = sim.hosts.any_node();
    let mut at_node = AppCaller(sim.cluster.caller_at(node));
    let (mut stream, records) = step(sim, async move |caller| {
        caller.publish(TOPIC, "", keyed(0..3)).await?;
        let mut stream = at_node.subscribe(&subscription(TOPIC)).await?;
        delivered(&mut stream).await.map(|records| (stream, records))
    })?;
    sim.hosts.client(async move {
        sleep(SILENCE * 3).await;
        stream.send(acks(records.into_iter().map(|record| record.ack_id)));
        let _until_it_ends = delivered(&mut stream).await;
    });
    sim.hosts.stop(node)?;
    sim.hosts.restart(&[node]);
    sim.wait_until_whole()?;
    step(sim, async |caller| {
        let mut stream = caller.subscribe(&subscription(TOPIC)).await?;
        caller.publish(TOPIC, "", keyed(3..4)).await?;
        let mut next = Vec::new();
        while next.is_empty() {
            next = delivered(&mut stream).await?;
        }
        same(&numbers(&next), &vec![3], "a planned stop repeats records")?;
        stream.close().await.map(drop)
    })
}

fn crashed_leader(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-crash";
    create_topic(sim, TOPIC, 3)?;
    let ticket = step(sim, async |caller| caller.ticket(Purpose::Topic(TOPIC.to_owned())).await)?;
    let leader = sim.cluster.leader_of(TOPIC, 0).unwrap_or(1);
    let mut at_other = AppCaller(sim.cluster.caller_at(leader % 3 + 1));
    sim.hosts.crash(leader);
    step(sim, async move |_| at_other.publish(TOPIC, &ticket, keyed(0..20)).await)?;
    sim.hosts.restart(&[leader]);
    sim.wait_until_whole()?;
    step(sim, async |caller| {
        same(
            &numbers(&caller.read_all(TOPIC).await?),
            &(0..20).collect(),
            "a published record is lost",
        )
    })
}

/// The clock is too close to the others to be overruled, and too far ahead for the topic.
fn clock_ahead(sim: &mut SimRun) -> Result<(), Broken> {
    const TOPIC: &str = "app-clocks";
    const AHEAD_MS: i64 = 20_000;
    const WRITES: u64 = 6;
    create_topic_with(sim, TOPIC, 1, &[("message.timestamp.after.max.ms", "5000")])?;
    // Each node has its turn, since the one that checks a timestamp accepts its own.
    for node in sim.hosts.nodes() {
        sim.cluster.shift_clock(node, AHEAD_MS);
        step(sim, async |caller| {
            let mut ticket = caller.ticket(Purpose::Writer("app-dater".to_owned())).await?;
            for number in 0..WRITES {
                let output = v1::TopicRecord { topic: TOPIC.into(), record: Some(record(0, None)) };
                let write = v1::TransactRequest { ticket, records: vec![output], consumed: vec![] };
                ticket = caller.transact(&write).await?;
                caller.publish(TOPIC, "", vec![record(number, None)]).await?;
            }
            Ok(())
        })?;
        sim.cluster.shift_clock(node, -AHEAD_MS);
    }
    let written = 2 * WRITES * sim.hosts.nodes().count() as u64;
    step(sim, async move |caller| {
        let future = v1::LogRecord { timestamp_ms: Some(i64::MAX / 2), ..record(0, None) };
        let code = caller.publish(TOPIC, "", vec![future]).await.err().map(|status| status.code());
        same(&code, &Some(Code::InvalidArgument), "a caller's own timestamp is not refused")?;
        let stored = caller.read_all(TOPIC).await?.len() as u64;
        same(&stored, &written, "a refused record is stored")
    })
}

/// A member keeps a partition until it has finished the record in hand, and hands the others back.
async fn slow_hand_off(caller: &mut AppCaller) -> CaseResult {
    const TOPIC: &str = "app-slow";
    const HANDLER_TIME: Duration = Duration::from_secs(35);
    let member =
        |number| v1::SubscribeRequest { options: Some(options(number)), ..subscription(TOPIC) };
    caller.publish(TOPIC, "", keyed(0..12)).await?;
    let mut first = caller.subscribe(&member(1)).await?;
    let mut held = delivered(&mut first).await?;
    let mut second = caller.subscribe(&member(2)).await?;
    let recalls = first.next(SILENCE * 5).await?.recalls;
    same(&recalls.len(), &1, "a partition that must move is not recalled")?;
    held.retain(|delivery| delivery.partition == recalls[0].partition);
    let waiting = held.split_off(1);
    let unstarted = waiting.iter().map(|delivery| delivery.ack_id.clone()).collect();
    first.send(v1::SubscribeRequest { unstarted, ..Default::default() });
    sleep(HANDLER_TIME).await;
    first.send(acks(held.into_iter().map(|delivery| delivery.ack_id)));
    let (mut moved, patience) = (Vec::new(), Instant::now() + SILENCE * 5);
    while moved.is_empty() && Instant::now() < patience {
        moved = delivered(&mut second).await?;
    }
    same(&numbers(&moved), &numbers(&waiting), "a slow hand-off repeats or skips records")?;
    first.close().await?;
    second.close().await.map(drop)
}
