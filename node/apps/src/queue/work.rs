//! Serves a stream of `Work` as one member of a share group, and renews the locks of its jobs. No
//! step waits for the caller. A job counts as failed only if the caller may be to blame.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Streaming;
use waymark_node_base::mutants;
use waymark_node_grpc::MessageSender;
use waymark_proto::failure::{Failure, FailureCode, Result};
use waymark_proto::v1::{self, AcknowledgeType};

use super::membership::{ShareAssignment, ShareMember};
use super::recalls::JobRecalls;
use super::receiver::{LockedJobs, Receiver};
use super::settling::{JobOutcome, MOST_OUTCOMES, SettledJobs, hand_back, parsed, store};
use crate::caller::{AppCaller, Calling};
use crate::delivery_stream::{
    DeliveryStream, Drain, MOST_IN_WINDOW, PROCESSING_TIME, StreamStart, naming_deleted,
    settings_repeated, unread, until_drain,
};
use crate::opaque::{JobAck, member_id};
use crate::partitions::topics_to_read;
use crate::refusal::{on_wire, unavailable, up_to};
use crate::retries::PATIENCE;
use crate::stream_options::StreamOptions;

/// The wait of each `Receive`, which may outlast the stream by so much.
const RECEIVE_WAIT: Duration = Duration::from_secs(10);
/// How long a partition without a leader delays the first message.
const START_TIME: Duration = Duration::from_secs(3);
/// A cancelled call looks like one whose caller has closed its side, until its responses end too.
const CANCEL_NOTICE: Duration = Duration::from_millis(100);

pub(crate) fn work(
    caller: AppCaller,
    requests: Streaming<v1::WorkRequest>,
    out: MessageSender,
) -> Result<()> {
    DeliveryStream::open(caller, out, requests, |start, out| serve(start, out).boxed())
}

async fn serve(start: StreamStart<v1::WorkRequest>, out: &mut DeliveryStream) -> Result<()> {
    let StreamStart { caller, first, mut requests, permit } = start;
    let v1::WorkRequest { group, topics, window, outcomes, options, .. } = first;
    let window = up_to("window", window, MOST_IN_WINDOW)?.max(1);
    let options = StreamOptions::new(&caller, options)?;
    let member =
        ShareMember { name: options.member_name.clone(), ..ShareMember::new(caller, group)? };
    out.follow(&options, member_id(&member.name, member.number));
    let topics = topics_to_read(&member.caller, topics).await?;
    let topics = Vec::from_iter(topics.into_iter().map(|topic| topic.name));
    let joining = member.join(topics.clone());
    options.remove_replaced(&member.caller, &member.group);
    let mut worker = WorkerStream::new(member, window, options.accepts_recalls);
    worker.note_outcomes(outcomes.unwrap_or_default())?;
    let ended = worker.run(joining, &mut requests, out).await;
    while let Some(Ok(Some(request))) = requests.message().now_or_never() {
        let _or_it_counts_for_nothing = worker.note_request(request);
    }
    let receiver = worker.finish(out).await;
    tokio::spawn(async move {
        receiver.finish().await;
        drop(permit);
    });
    ended.map_err(|failure| naming_deleted(failure, &topics))
}

/// A job that was sent to the caller, and has no outcome yet.
struct HeldJob {
    job: JobAck,
    topic: String,
    /// The time of its delivery, or of the caller's last renewal.
    since: Instant,
    /// `None` if its lock cannot be renewed.
    renew_at: Option<Instant>,
}

struct WorkerStream {
    member: ShareMember,
    window: usize,
    receiver: Receiver,
    /// Jobs that wait for room in the stream.
    unsent: Option<LockedJobs>,
    held: BTreeMap<String, HeldJob>,
    lock_time: Duration,
    /// The caller's outcomes on their way, and how many they are.
    settlements: FuturesUnordered<BoxFuture<'static, SettledJobs>>,
    settling: usize,
    renewals: FuturesUnordered<BoxFuture<'static, SettledJobs>>,
    /// The results that the caller has yet to get.
    settled: v1::Settled,
    drain: Option<Drain>,
    recalls: JobRecalls,
    /// When the caller hears of its join at the latest. `None` until the group has answered.
    announce_by: Option<Instant>,
    has_announced: bool,
    /// The caller has died or hung, perhaps because of a job that it holds.
    has_failed: bool,
}

impl WorkerStream {
    fn new(member: ShareMember, window: usize, accepts_recalls: bool) -> Self {
        Self {
            receiver: Receiver::new(member.clone(), RECEIVE_WAIT),
            member,
            window,
            unsent: None,
            held: BTreeMap::new(),
            lock_time: Duration::ZERO,
            settlements: FuturesUnordered::new(),
            settling: 0,
            renewals: FuturesUnordered::new(),
            settled: v1::Settled::default(),
            drain: None,
            recalls: JobRecalls::new(accepts_recalls),
            announce_by: None,
            has_announced: false,
            has_failed: false,
        }
    }

    /// Returns `Ok` if the caller has closed its side, or is gone.
    async fn run(
        &mut self,
        mut heartbeat: Calling<ShareAssignment>,
        requests: &mut Streaming<v1::WorkRequest>,
        out: &mut DeliveryStream,
    ) -> Result<()> {
        let mut draining = until_drain(&self.member.caller);
        loop {
            self.check_end()?;
            self.start_renewals();
            if self.has_started() {
                out.note_joined();
            }
            let room = self.room();
            let has_news =
                self.unsent.is_some() || self.unreported() > 0 || self.recalls.is_any_due();
            let sends = (has_news && out.has_joined()) || out.is_keepalive_due();
            let reads = self.settling + self.unreported() < MOST_OUTCOMES;
            let wake_at = self.next_due(out);
            tokio::select! {
                biased;
                assignment = &mut heartbeat => {
                    let (partitions, pause) = assignment?;
                    self.receiver.assign(partitions);
                    heartbeat = self.member.heartbeat_after(pause);
                    self.announce_by.get_or_insert_with(|| Instant::now() + START_TIME);
                    self.unlock_unsent();
                }
                drain = &mut draining, if self.drain.is_none() => {
                    self.recalls.recall_all();
                    self.drain = Some(drain);
                }
                Some(renewed) = self.renewals.next() => self.note_renewed(renewed),
                Some(settled) = self.settlements.next() => self.note_settled(settled),
                request = requests.message(), if reads => match request {
                    Ok(Some(request)) => self.note_request(request)?,
                    // A caller that closes at once still learns that the group refuses it.
                    Ok(None) if self.announce_by.is_none() => return heartbeat.await.map(drop),
                    ended => return self.note_end(ended.err().as_ref(), out).await,
                },
                () = out.until_broken() => return self.note_end(None, out).await,
                () = out.until_room(), if sends => self.send(out).await,
                received = self.receiver.receive(room) => self.unsent = received?.or(self.unsent.take()),
                Some(()) = OptionFuture::from(wake_at.map(sleep_until)) => self.unlock_unsent(),
            }
        }
    }

    /// A new group begins at the end that each leader sees when it is first asked. The caller must
    /// not hear that it has joined before that, or it would skip a job that it then publishes.
    fn has_started(&self) -> bool {
        let has_asked_all = self.receiver.has_asked_all() && self.receiver.obstacle().is_none();
        let has_jobs = self.unsent.is_some();
        self.announce_by.is_some_and(|due| has_asked_all || has_jobs || due <= Instant::now())
    }

    /// Jobs are locked only if they can be sent at once.
    fn room(&self) -> usize {
        let takes_more = self.drain.is_none() && self.unsent.is_none();
        if takes_more { self.window.saturating_sub(self.held.len()) } else { 0 }
    }

    fn unreported(&self) -> usize {
        self.settled.confirmed.len() + self.settled.unconfirmed.len()
    }

    fn check_end(&mut self) -> Result<()> {
        let now = Instant::now();
        if let Some(Drain { until, cause }) = &self.drain
            && (self.held.is_empty() || *until <= now)
        {
            return Err(cause.clone());
        }
        // Heartbeats wake the loop often enough for this.
        self.has_failed = self.held.values().any(|held| held.since + PROCESSING_TIME <= now);
        let why = "a job was neither settled nor renewed within five minutes, so it has failed";
        if self.has_failed { Err(unavailable(why)) } else { Ok(()) }
    }

    fn next_due(&self, out: &DeliveryStream) -> Option<Instant> {
        let others = [
            out.next_keepalive(),
            self.announce_by.filter(|_| !out.has_joined()),
            self.drain.as_ref().map(|drain| drain.until),
            self.unsent.as_ref().map(|unsent| Instant::now() + unsent.lock_time / 3),
        ];
        self.held.values().map(|held| held.renew_at).chain(others).flatten().min()
    }

    /// A caller that has stalled until the next heartbeat or timer must not let locks expire.
    fn unlock_unsent(&mut self) {
        if let Some(unsent) = self.unsent.take() {
            self.receiver.unlock(unsent.jobs.into_iter().map(|(job, _)| job));
        }
    }

    fn start_renewals(&mut self) {
        let now = Instant::now();
        let mut due = Vec::new();
        for (ack_id, held) in &mut self.held {
            if held.renew_at.is_some_and(|at| at <= now) {
                held.renew_at = Some(now + self.lock_time / 3);
                let kind = AcknowledgeType::Renew;
                due.push(JobOutcome {
                    ack_id: ack_id.clone(),
                    job: held.job.clone(),
                    kind,
                    error: String::new(),
                });
            }
        }
        if !due.is_empty() {
            self.renewals.push(store(&self.member.caller, due, now + PATIENCE));
        }
    }

    fn note_renewed(&mut self, renewed: SettledJobs) {
        self.recall_lost(&renewed);
        for (outcome, result) in renewed {
            // The lock has ended, or the group forbids renewals.
            let is_futile = |failure: Failure| {
                matches!(failure.code, FailureCode::NotOwner | FailureCode::PolicyViolation)
            };
            if let Some(held) =
                self.held.get_mut(&outcome.ack_id).filter(|_| result.is_err_and(is_futile))
            {
                held.renew_at = None;
            }
        }
    }

    fn recall_lost(&mut self, results: &SettledJobs) {
        let held = self.held.values().map(|held| (&held.job, held.topic.as_str()));
        self.recalls.recall_lost(results, held);
    }

    fn note_request(&mut self, request: v1::WorkRequest) -> Result<()> {
        let v1::WorkRequest { group, topics, window, outcomes, options, unstarted } = request;
        if !group.is_empty() || !topics.is_empty() || window != 0 || options.is_some() {
            return Err(settings_repeated());
        }
        let jobs = unstarted.iter().filter_map(|ack_id| Some(self.held.remove(ack_id)?.job));
        let jobs = Vec::from_iter(jobs);
        if !jobs.is_empty() {
            let unlocking = hand_back(&self.member.caller, jobs, AcknowledgeType::Unlock);
            self.settlements.push(unlocking.map(|()| SettledJobs::new()).boxed());
        }
        self.note_outcomes(outcomes.unwrap_or_default())
    }

    fn note_outcomes(&mut self, outcomes: v1::Outcomes) -> Result<()> {
        let mut outcomes = parsed(&self.member.caller, outcomes)?;
        // The node renews the locks anyway, so the caller's renewal only gives it more time.
        for renewal in outcomes.extract_if(.., |outcome| outcome.kind == AcknowledgeType::Renew) {
            if let Some(held) = self.held.get_mut(&renewal.ack_id) {
                held.since = Instant::now();
            }
        }
        for outcome in &outcomes {
            self.held.remove(&outcome.ack_id);
        }
        if !outcomes.is_empty() {
            self.settling += outcomes.len();
            self.settlements.push(store(&self.member.caller, outcomes, Instant::now() + PATIENCE));
        }
        Ok(())
    }

    fn note_settled(&mut self, settled: SettledJobs) {
        self.settling -= settled.len();
        self.recall_lost(&settled);
        for (outcome, result) in settled {
            let v1::Settled { confirmed, unconfirmed } = &mut self.settled;
            if result.is_ok() { confirmed } else { unconfirmed }.push(outcome.ack_id);
        }
    }

    /// Finds out whether the caller has closed its side, or the stream has broken.
    async fn note_end(
        &mut self,
        status: Option<&tonic::Status>,
        out: &DeliveryStream,
    ) -> Result<()> {
        self.has_failed =
            !self.held.is_empty() && timeout(CANCEL_NOTICE, out.until_broken()).await.is_ok();
        status.map(unread).map_or(Ok(()), Err)
    }

    async fn send(&mut self, out: &mut DeliveryStream) {
        // The first message is empty.
        if !std::mem::replace(&mut self.has_announced, true) {
            return out.send(v1::Deliveries::default(), self.member.caller.lease()).await;
        }
        let settled = (self.unreported() > 0).then(|| std::mem::take(&mut self.settled));
        let mut message = v1::Deliveries { settled, ..Default::default() };
        let mut memory = self.member.caller.lease();
        if let Some(LockedJobs { jobs, lock_time, lease }) = self.unsent.take() {
            let since = Instant::now();
            let renews = !mutants::planted!("renewal-stops");
            let renew_at = renews.then(|| since + lock_time / 3);
            for (job, delivery) in jobs {
                let held = HeldJob { job, topic: delivery.topic.clone(), since, renew_at };
                self.held.insert(delivery.ack_id.clone(), held);
                message.records.push(delivery);
            }
            self.lock_time = lock_time;
            message.lock_ms = on_wire(lock_time.as_millis());
            memory = lease;
        }
        message.recalls = self.recalls.take();
        out.send(message, memory).await;
    }

    /// Stores the last outcomes, hands the other jobs back and leaves. Returns the calls that wait.
    async fn finish(mut self, out: &mut DeliveryStream) -> Receiver {
        let caller = self.member.caller.clone();
        let kind = if self.has_failed { AcknowledgeType::Release } else { AcknowledgeType::Unlock };
        let held = std::mem::take(&mut self.held).into_values().map(|held| held.job);
        let unsent = self.unsent.take().into_iter().flat_map(|unsent| unsent.jobs);
        let member = self.member.clone();
        let ending = async {
            tokio::join!(
                biased;
                hand_back(&caller, held, kind),
                hand_back(&caller, unsent.map(|(job, _)| job), AcknowledgeType::Unlock)
            );
            member.leave().await;
        };
        let settling = std::mem::take(&mut self.settlements).concat();
        let ending = async { tokio::join!(biased; settling, ending).0 };
        // A waiting call may get the jobs that are handed back, and must pass them on at once.
        let unlocking = async {
            loop {
                let _nobody_asks = self.receiver.receive(0).await;
            }
        };
        let settled = tokio::select! {
            biased;
            settled = ending => settled,
            never = unlocking => never,
        };
        self.note_settled(settled);
        self.has_announced = true;
        if self.unreported() > 0 && timeout(PATIENCE, out.until_room()).await.is_ok() {
            self.send(out).await;
        }
        self.receiver
    }
}
