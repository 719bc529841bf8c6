//! The fetch service's long poll. Reads all positions once and, if there is too little data, waits
//! for a high watermark to change or a download to end, and reads again. Never polls on a
//! timer.

use std::pin::pin;
use std::sync::Arc;

use futures::future::select_all;
use tokio::time::{Instant, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use waymark_macros::async_impl;
use waymark_node_broker::logs::{Batches, SharedLogs, Watermarks};
use waymark_node_budget::{Lease, POLL_CHECK, Pool};
use waymark_proto::failure::Failure;
use waymark_proto::v1;
use waymark_proto::v1::fetch_service_server::FetchService;

use super::budget::response_stream;
use super::call::CallContext;
use super::convert::fetch::{
    FetchLimits, data, failed, freshness, limit_too_small, marks, position, request_limits,
};
use super::fetch_stream;
use super::frame::{FetchFrameBuilder, Fit, size_of_read};
use super::read_consistency::{RequestedPosition, follower_rack, new_enough};
use super::refusal::still_loading;
use super::status::whole_call;
use super::throttling::charge_consume;
use super::{Api, draining_notice};

#[async_impl]
impl FetchService for Api {
    async fn fetch(
        &self,
        request: Request<v1::FetchRequest>,
    ) -> Result<Response<v1::FetchResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let mut limits = request_limits(&request).map_err(whole_call)?;
        limits.max_bytes = self.guard.fetch_limit(limits.max_bytes);
        let asked = freshness(request.consistency.as_ref()).map_err(whole_call)?;
        let positions = request.positions.iter().map(position);
        let positions = new_enough(self.logs(), positions, &asked).await;
        let rack = follower_rack(&request.rack, &asked);
        let until = call.deadline_within(Some(limits.max_wait));
        // The lease ends here, and the encoded response gets one of its own right away.
        let frame = poll(self.logs(), &call, &positions, rack.as_ref(), limits, until).await;
        let notice = self.draining().is_cancelled().then(draining_notice);
        let mut answer = v1::FetchResponse { data: frame.data, notice, ..Default::default() };
        answer.throttle_ms = charge_consume(&self.guard, &answer);
        Ok(Response::new(answer))
    }

    type FetchStreamStream = ReceiverStream<Result<v1::FetchFrame, Status>>;

    async fn fetch_stream(
        &self,
        request: Request<Streaming<v1::FetchControl>>,
    ) -> Result<Response<Self::FetchStreamStream>, Status> {
        let (call, controls) = CallContext::split(request);
        let (out, response) = response_stream(call.account);
        fetch_stream::open(self, controls, out);
        Ok(response)
    }
}

/// Returns once there is enough data, a position has failed, the deadline has passed, or others
/// wait for the memory that the call holds. A fetch that needs the bucket for all its positions
/// waits for it as for a disk, also past `until`.
async fn poll(
    logs: &SharedLogs,
    call: &CallContext,
    positions: &[RequestedPosition],
    rack: Option<&Arc<str>>,
    limits: FetchLimits,
    until: Instant,
) -> FetchFrameBuilder {
    let (account, mut check_at) = (&call.account, Instant::now() + POLL_CHECK);
    loop {
        let mut lease = account.lease(Pool::Responses);
        let pass = pass(logs, &mut lease, positions, rack, limits).await;
        let enough = pass.frame.bytes >= limits.min_bytes
            || pass.failed
            || pass.lacks_memory
            || pass.has_more
            || pass.idle.is_empty();
        let until = if pass.is_all_loading() { call.deadline } else { until };
        if enough || Instant::now() >= until {
            return pass.finish();
        }
        let notifier = pass.idle.iter().map(|(at, seen)| logs.changed(*at, *seen));
        let mut changed = pin!(select_all(notifier));
        if call.is_own && pass.frame.bytes == 0 {
            // It holds nothing that others could need.
            check_at = until;
        }
        while timeout_at(until.min(check_at), &mut changed).await.is_err() {
            if until <= check_at || account.holds_others_up() {
                return pass.finish();
            }
            check_at = Instant::now() + POLL_CHECK;
        }
    }
}

struct Pass {
    frame: FetchFrameBuilder,
    failed: bool,
    lacks_memory: bool,
    /// A partition has records beyond those in the frame, so the reader should ask again at once.
    has_more: bool,
    /// Partitions that were read to their end or wait for the bucket, with their watermarks then.
    idle: Vec<(waymark_proto::ids::TopicPartition, Watermarks)>,
}

async fn pass(
    logs: &SharedLogs,
    lease: &mut Lease,
    positions: &[RequestedPosition],
    rack: Option<&Arc<str>>,
    limits: FetchLimits,
) -> Pass {
    let frame = FetchFrameBuilder::new(limits.max_bytes, limits.max_message_bytes);
    let mut pass =
        Pass { frame, failed: false, lacks_memory: false, has_more: false, idle: Vec::new() };
    for (cursor, position) in (0i32..).zip(positions) {
        if !pass.frame.has_entry_room() {
            break;
        }
        let read = match (position, pass.frame.room().filter(|_| !pass.lacks_memory)) {
            (Err(failure), _) => Err(failure.clone()),
            (Ok(position), Some(room)) => {
                let room = position.max_bytes.map_or(room, |own| own.min(room));
                let read = lease
                    .read(logs, pass.frame.bytes, position.read(room, rack, limits.view))
                    .await;
                pass.lacks_memory = matches!(read, Ok(None));
                read
            }
            (Ok(_), None) => Ok(None),
        };
        match read {
            Ok(Some(read)) => pass.add(cursor, position, read),
            // The frame is full: the remaining positions get only their watermarks.
            Ok(None) => {
                pass.has_more = true;
                if let Some(now) = position.as_ref().ok().and_then(|it| logs.marks(it.at)) {
                    pass.frame.push(marks(cursor, now));
                }
            }
            Err(failure) => pass.fail(cursor, failure),
        }
    }
    pass
}

impl Pass {
    fn is_all_loading(&self) -> bool {
        let loading = self.idle.iter().filter(|(_, seen)| seen.download.is_some()).count();
        loading > 0 && loading == self.frame.data.len()
    }

    fn finish(mut self) -> FetchFrameBuilder {
        if self.is_all_loading() {
            // The frame has room for entries, but not for so many messages.
            let mut failure = still_loading();
            for entry in &mut self.frame.data {
                *entry = failed(entry.cursor, failure.clone());
                failure.message.clear();
            }
        }
        self.frame
    }

    fn add(&mut self, cursor: i32, position: &RequestedPosition, read: Batches) {
        match self.frame.fits(size_of_read(&read)) {
            Fit::Yes => {
                match position {
                    Ok(position) if read.is_at_end() => self.idle.push((position.at, read.marks)),
                    _ => self.has_more = true,
                }
                self.frame.push(data(cursor, read));
            }
            Fit::Later => {
                self.has_more = true;
                self.frame.push(marks(cursor, read.marks));
            }
            Fit::Never(needed) => self.fail(cursor, limit_too_small(needed)),
        }
    }

    fn fail(&mut self, cursor: i32, failure: Failure) {
        self.failed = true;
        self.frame.push(failed(cursor, failure));
    }
}
