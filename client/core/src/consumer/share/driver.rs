//! The task that runs a share consumer's calls side by side, and applies their answers.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};
use waymark_proto::v1 as wire;

use super::alarm::Alarm;
use super::calls;
use super::delivery::{ShareDelivery, SourcePartition};
use super::locks::{SettleCall, SettleRoute, retry_at};
use super::receiving::ReceiveCall;
use super::state::{ShareConsumerState, ShareCore};
use crate::error::{Error, ErrorCode, Result};
use crate::retry::{LEADER_PAUSE, throttle};
use crate::server_error::check;

/// The pause after a refusal that only an operator or the next heartbeat can end.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

type RunningCalls<'a> = FuturesUnordered<BoxFuture<'a, ()>>;

pub(super) fn start(core: Arc<ShareCore>) {
    tokio::spawn(async move { run(&core).await });
}

async fn run(core: &ShareCore) {
    let mut running = RunningCalls::new();
    let mut refreshing = RunningCalls::new();
    loop {
        let alarm = start_due_calls(core, &running);
        if refreshing.is_empty() && std::mem::take(&mut core.lock().receiving.needs_metadata) {
            refreshing.push(Box::pin(refresh(core)));
        }
        core.progress.notify_waiters();
        tokio::select! {
            biased;
            () = core.stop.cancelled() => return,
            Some(()) = running.next() => {}
            Some(()) = refreshing.next() => {}
            () = core.work.notified() => {}
            () = sleep_until(alarm.next.unwrap_or(alarm.now)), if alarm.next.is_some() => {}
        }
    }
}

fn start_due_calls<'a>(core: &'a ShareCore, running: &RunningCalls<'a>) -> Alarm {
    let metadata = core.client.metadata();
    let state = &mut *core.lock();
    if state.is_closing {
        state.locks.hand_back_all();
    }
    let mut alarm = Alarm::new();
    for (route, call) in state.locks.plan(&state.demand, metadata, &mut alarm) {
        running.push(Box::pin(settle(core, route, call)));
    }
    let wanted = state.demand.take_wanted().min(core.max_records());
    if wanted > 0 && !state.is_closing && !state.locks.has_unseen() {
        for call in state.receiving.plan(metadata, &mut alarm) {
            running.push(Box::pin(receive(core, call, wanted)));
        }
    }
    alarm
}

async fn settle(core: &ShareCore, route: SettleRoute, mut call: SettleCall) {
    let answer = calls::settle(core, route.node, &mut call).await;
    let state = &mut *core.lock();
    state.receiving.needs_metadata |= state.locks.settled(route, call, answer);
}

async fn receive(core: &ShareCore, call: ReceiveCall, max_records: usize) {
    let answer = calls::receive(core, &call, max_records).await;
    if let Err(error) = answer.and_then(|response| take_response(core, call.node, &response)) {
        let state = &mut *core.lock();
        let next_call = note_failure(state, error);
        state.receiving.answered(call.node, false, next_call);
    }
}

fn take_response(core: &ShareCore, node: i32, response: &wire::ReceiveResponse) -> Result<()> {
    let metadata = core.client.metadata();
    let mut deliveries = Vec::new();
    for partition in &response.partitions {
        let source = SourcePartition::read(partition.topic.as_ref(), partition.partition)?;
        let outcome = check(partition.failure.as_ref()).and_then(|()| {
            let mut delivery = ShareDelivery::read(source.clone(), node, partition, response);
            let decoded = delivery.decode(partition.batches.clone(), core.config.check_crcs);
            deliveries.push(delivery);
            decoded
        });
        let Err(error) = outcome else { continue };
        if let Some(hint) = error.server_error().and_then(|refusal| refusal.leader.as_ref()) {
            metadata.apply_hint(&source.topic_id, source.at.partition, hint);
        }
        let state = &mut *core.lock();
        let until = note_failure(state, error);
        state.receiving.pause(&source, until);
    }
    let state = &mut *core.lock();
    let next_call = Instant::now() + throttle(response.throttle_ms);
    state.receiving.answered(node, !deliveries.is_empty(), next_call);
    for delivery in deliveries {
        // A former leader forwards the call, so only the epoch tells of the change.
        let known = metadata.leader(&delivery.source.at.topic, delivery.source.at.partition);
        let is_newer = known.is_none_or(|leader| leader.epoch < delivery.leader_epoch);
        state.receiving.needs_metadata |= is_newer;
        state.locks.add(delivery);
    }
    Ok(())
}

/// Keeps a failure for the application if it must know. Returns when to try again.
fn note_failure(state: &mut ShareConsumerState, error: Error) -> Instant {
    use ErrorCode::{GroupNotFound, PartitionNotFound, TopicIdMismatch, TopicNotFound};
    tracing::debug!(
        target: "waymark_client::consumer::share::driver",
        %error, "receiving records has failed"
    );
    if let Some(time) = retry_at(&error) {
        state.receiving.needs_metadata |= !error.is(ErrorCode::Throttled);
        return time;
    }
    let is_assignment_stale = matches!(
        error.code(),
        Some(GroupNotFound | PartitionNotFound | TopicIdMismatch | TopicNotFound)
    );
    if !is_assignment_stale {
        state.error = Some(error);
    }
    Instant::now() + REFUSAL_PAUSE
}

async fn refresh(core: &ShareCore) {
    let refreshed = core.client.refresh().await;
    let assignment = core.lock().receiving.assignment();
    let denial = assignment.iter().find_map(|at| core.client.denial(&refreshed, &at.topic));
    let pause = if denial.is_some() { REFUSAL_PAUSE } else { LEADER_PAUSE };
    {
        let mut state = core.lock();
        state.error = state.error.take().or(denial);
        state.receiving.needs_metadata = false;
    }
    core.work.notify_one();
    sleep(pause).await;
    if core.lock().receiving.needs_metadata {
        // The answer has not helped, so its node may be cut off from the others.
        core.client.prefer_another_node();
    }
}
