//! Scenario: two processes mirror a scripted source while they, the source and the nodes fail.
//!
//! | file | owns |
//! |---|---|
//! | `source_log`, `source_broker` | the source's logs; its side of Kafka's protocol |
//! | `copy` | reading the copy |

mod copy;
mod source_broker;
mod source_log;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use tokio::time::{Instant, sleep};
use waymark_client::{Client, ConfigChange, MirrorState, OffsetSpec, TopicPartition};
use waymark_mirror::{Intervals, Mirror, MirrorOptions, SourceOptions};

use self::copy::LogContents;
use self::source_broker::{ADDRESS, GROUP, RETENTION_MS, SourceBroker};
use self::source_log::SourceLog;
use crate::compacted::connect;
use crate::fault_kinds::FaultKind;
use crate::scenarios::declaration::{Scenario, Steps};
use crate::scenarios::faults::Fault;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::Pace;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "mirror",
    description: "Two processes mirror a scripted source with gaps, empty batches, transactions \
        and elections, while they, the source and the nodes fail. Each offset must hold the \
        source's committed record. A truncated and a re-created topic must stop, a moved group \
        must keep its offset, and a promoted topic must take no import.",
    fault_kinds: &[FaultKind::Down, FaultKind::Cut, FaultKind::DiskSlow, FaultKind::DiskFails],
    pace: Pace::STEADY,
    ..Scenario::of(Steps::Fixed(run))
};

const KEPT: &str = "kept";
const TRUNCATED: &str = "truncated";
const RECREATED: &str = "recreated";
const PROCESSES: [&str; 2] = ["mirror-1", "mirror-2"];
const PAUSE: Duration = Duration::from_millis(100);
/// For how long a check may fail before it counts.
const PATIENCE: Duration = Duration::from_secs(25);

fn run(sim: &mut SimRun) -> Result<(), Broken> {
    let broker = SourceBroker::default();
    let mut random = SmallRng::seed_from_u64(sim.hosts.draw(0, u64::MAX));
    let logs = (1..).zip([KEPT, TRUNCATED, RECREATED]).map(|(id, name)| (name, SourceLog::new(id)));
    broker.0.lock().logs = logs.collect();
    grow(&broker, &mut random, 30);
    start_processes(sim, &broker);
    for _ in 0..4 {
        strike_while_the_source_grows(sim, &broker, &mut random)?;
    }
    assert_copied(sim, &broker, &[KEPT, TRUNCATED, RECREATED])?;
    start_follows_in_an_idle_log(sim, &broker)?;
    group_moves(sim, &broker)?;
    diverged_topics_stop(sim, &broker, &mut random)?;
    promotion_is_final(sim, &broker, &mut random)?;
    stranger_is_not_adopted(sim, &broker)?;
    PROCESSES.iter().for_each(|name| sim.hosts.crash_member(name));
    Ok(())
}

/// Appends to every log, and lets the group commit the end of one.
fn grow(broker: &SourceBroker, random: &mut SmallRng, steps: usize) {
    let mut source = broker.0.lock();
    for log in source.logs.values_mut() {
        (0..steps).for_each(|_| log.grow(random));
    }
    source.committed = Some((KEPT, source.logs[KEPT].end));
}

async fn connected(client: &Client, broker: &SourceBroker) -> Arc<Mirror> {
    let (mut options, ms) = (MirrorOptions::new("scripted".to_owned()), Duration::from_millis);
    options.intervals = Intervals {
        topics: ms(2_000),
        offsets: ms(300),
        idle_import: ms(1_000),
        stopped: ms(1_000),
        quiet: ms(500),
        call: ms(1_000),
    };
    let source = SourceOptions::new(vec![ADDRESS.to_owned()], Arc::new(broker.clone()));
    loop {
        match Mirror::connect(source.clone(), client.clone(), options.clone()).await {
            Ok(mirror) => return mirror,
            Err(_) => sleep(PAUSE).await,
        }
    }
}

fn start_processes(sim: &mut SimRun, broker: &SourceBroker) {
    for name in PROCESSES {
        let (cluster, broker) = (Arc::clone(&sim.cluster), broker.clone());
        let seeds = AtomicU64::new(sim.hosts.draw(0, u64::MAX));
        sim.hosts.member(name, move || {
            let client = cluster.new_client(seeds.fetch_add(1, Ordering::SeqCst));
            let broker = broker.clone();
            async move { connected(&connect(client).await, &broker).await.run().await }
        });
    }
}

/// Repeats a check until it passes, and returns its result.
fn eventually<T: 'static>(
    sim: &mut SimRun,
    check: impl AsyncFn(&Client) -> Result<T, Box<dyn std::error::Error>> + 'static,
) -> Result<T, Broken> {
    let client = sim.cluster.new_client(sim.hosts.draw(0, u64::MAX));
    let checked = sim.complete("mirror: a reader does not reach the end", async move {
        let (client, deadline) = (connect(client).await, Instant::now() + PATIENCE);
        loop {
            match check(&client).await.map_err(|why| why.to_string()) {
                Err(_) if Instant::now() < deadline => sleep(PAUSE).await,
                outcome => return outcome,
            }
        }
    });
    checked?.map_err(|why| Broken(format!("mirror: {why}")))
}

fn strike_while_the_source_grows(
    sim: &mut SimRun,
    broker: &SourceBroker,
    random: &mut SmallRng,
) -> Result<(), Broken> {
    grow(broker, random, 100);
    sim.pause(1..600)?;
    let process = sim.hosts.pick(&PROCESSES);
    sim.hosts.restart_member(process);
    broker.0.lock().is_down = sim.hosts.draw(0, 3) == 0;
    let fault = sim.hosts.pick(&Fault::ALL);
    fault.strike(sim)?;
    broker.0.lock().is_down = false;
    // Far more than a process copies before it copies the offsets.
    grow(broker, random, 300);
    sim.pause(300..600)?;
    // First the offset, because the end only rises.
    let (offset, end) = eventually(sim, async |client| {
        let offset = copy::committed(client).await?;
        Ok((offset, copy::bound(client, KEPT, OffsetSpec::Latest).await?))
    })?;
    if offset > Some(end) {
        return Err(Broken(format!("mirror: the offset {offset:?} is beyond the end {end}")));
    }
    let oldest = broker.0.lock().logs[KEPT].end;
    let before = i64::try_from(sim.hosts.draw(0, oldest.unsigned_abs())).unwrap_or_default();
    broker.0.lock().logs.entry(KEPT).or_default().delete_before(before);
    Ok(())
}

fn assert_copied(
    sim: &mut SimRun,
    broker: &SourceBroker,
    topics: &[&'static str],
) -> Result<(), Broken> {
    for &topic in topics {
        let expected = LogContents::of(&broker.0.lock().logs[topic]);
        assert_contents(sim, topic, expected)?;
    }
    Ok(())
}

fn assert_contents(
    sim: &mut SimRun,
    topic: &'static str,
    expected: LogContents,
) -> Result<(), Broken> {
    eventually(sim, async move |client| {
        let difference = expected.difference(&copy::contents(client, topic).await?);
        difference.map_or(Ok(()), |why| Err(format!("topic {topic}: {why}").into()))
    })
}

fn assert_offset(sim: &mut SimRun, expected: i64) -> Result<(), Broken> {
    eventually(sim, async move |client| match copy::committed(client).await? {
        Some(offset) if offset == expected => Ok(()),
        other => Err(format!("the group is at {other:?} instead of {expected}").into()),
    })
}

fn start_follows_in_an_idle_log(sim: &mut SimRun, broker: &SourceBroker) -> Result<(), Broken> {
    let end = broker.0.lock().logs[KEPT].end;
    broker.0.lock().logs.entry(KEPT).or_default().delete_before(end - 20);
    assert_copied(sim, broker, &[KEPT])
}

/// The group's offset follows a reset at the source, until the group commits here.
fn group_moves(sim: &mut SimRun, broker: &SourceBroker) -> Result<(), Broken> {
    let end = broker.0.lock().logs[KEPT].end;
    broker.0.lock().committed = Some((KEPT, end - 10));
    assert_offset(sim, end - 10)?;
    eventually(sim, async move |client| {
        let offsets = [(TopicPartition::new(KEPT, 0), end - 5)];
        Ok(client.admin().commit_group_offsets(GROUP, offsets).await?)
    })?;
    broker.0.lock().committed = Some((KEPT, end - 8));
    sim.pause(1_000..2_000)?;
    assert_offset(sim, end - 5)
}

fn diverged_topics_stop(
    sim: &mut SimRun,
    broker: &SourceBroker,
    random: &mut SmallRng,
) -> Result<(), Broken> {
    let contents = |topic| (topic, LogContents::of(&broker.0.lock().logs[topic]));
    let before = [TRUNCATED, RECREATED].map(contents);
    broker.0.lock().logs.entry(TRUNCATED).or_default().truncate(5);
    broker.0.lock().logs.insert(RECREATED, SourceLog::new(99));
    grow(broker, random, 2_000);
    for (topic, expected) in before {
        eventually(sim, async move |client| match copy::status(client, topic).await? {
            (MirrorState::Problem, _) => Ok(()),
            (state, _) => Err(format!("the diverged topic {topic} is {state:?}").into()),
        })?;
        assert_contents(sim, topic, expected)?;
    }
    Ok(())
}

fn promotion_is_final(
    sim: &mut SimRun,
    broker: &SourceBroker,
    random: &mut SmallRng,
) -> Result<(), Broken> {
    let source = broker.clone();
    eventually(sim, async move |client| {
        let mirror = connected(client, &source).await;
        mirror.promote(&[KEPT.to_owned()], PATIENCE, |_| {}).await?;
        let settings = client.admin().describe_configs(KEPT).await?;
        let is_copied = settings.value("retention.ms") == Some(RETENTION_MS);
        if is_copied { Ok(()) } else { Err("the source's default retention is lost".into()) }
    })?;
    let promoted = LogContents::of(&broker.0.lock().logs[KEPT]);
    grow(broker, random, 10);
    sim.pause(1_000..2_000)?;
    Fault::PowerLossAll.strike(sim)?;
    assert_contents(sim, KEPT, promoted)
}

/// The scripted source was never a mirror of this cluster, so no failback may follow it.
fn stranger_is_not_adopted(sim: &mut SimRun, broker: &SourceBroker) -> Result<(), Broken> {
    let source = broker.clone();
    let is_adopted = eventually(sim, async move |client| {
        let fence = ConfigChange::Set("read.only".to_owned(), "true".to_owned());
        client.admin().alter_configs(KEPT, [fence], None).await?;
        match connected(client, &source).await.adopt(KEPT).await {
            Err(error) if error.to_string().contains("never a mirror") => Ok(false),
            outcome => Ok(outcome.map(|_| true)?),
        }
    })?;
    if is_adopted {
        Err(Broken("mirror: a stranger's topic is adopted".to_owned()))
    } else {
        Ok(())
    }
}
