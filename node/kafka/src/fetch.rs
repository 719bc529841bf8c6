//! Fetch: reads the partitions that changed and, if that yields too little data, waits for the next
//! change. The session tracks which partitions to read.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::join_all;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchPartition;
use tokio::time::{Duration, Instant, sleep, timeout_at};
use waymark_node_broker::access::Rate;
use waymark_node_broker::limits::reader_rack;
use waymark_node_broker::logs::{Batches, Isolation, ReadAt, ReadView};
use waymark_node_budget::{Account, POLL_CHECK, Pool};
use waymark_node_storage::pieces::Pieces;
use waymark_proto::failure::{Failure, FailureCode, Result};
use waymark_proto::ids::{PartitionId, TopicPartition};

use super::error_codes::{
    Family, INVALID_REQUEST, KAFKA_STORAGE_ERROR, NONE, NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_ID,
    code_of,
};
use super::fetch_response::{FetchResponse, FetchedPartition, PartitionName};
use super::fetch_round::{PartitionRead, ReadEnd, Round};
use super::fetch_session::{Awaited, ConnectionSession, FetchSession, ReadPartition};
use super::offsets::isolation;
use super::response::Response;
use super::topic_names::from_uuid;
use super::{KafkaService, after};

/// First version whose clients retry after `KAFKA_STORAGE_ERROR`.
const STORAGE_ERROR: i16 = 6;
/// First version that addresses topics by id.
const BY_ID: i16 = 13;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum bytes per response, whatever the request allows. The first batch is always whole.
pub(super) const LARGEST: usize = 64 << 20;
/// Partitions that one request reads concurrently, so that their disk accesses overlap.
const CONCURRENT_READS: usize = 8;

/// A request's limits on its response.
#[derive(Debug, Clone, Copy)]
struct FetchLimits {
    least: usize,
    most: usize,
    until: Instant,
    is_throttled: bool,
    version: i16,
    isolation: Isolation,
}

/// A partition's number in the session, with the limit of its read.
struct PlannedRead {
    number: usize,
    room: usize,
    /// The end of what the request has already read of the partition.
    after: Option<ReadEnd>,
}

impl KafkaService {
    pub(super) async fn fetch(
        &self,
        asked: FetchRequest,
        version: i16,
        connection: ConnectionSession,
        account: &Arc<Account>,
    ) -> Response {
        // Refuse replica fetches. Newer versions carry the replica id in `replica_state`.
        let session = match asked.replica_id.0.max(asked.replica_state.replica_id.0) {
            0.. => Err(INVALID_REQUEST),
            _ => self.sessions.of(&asked, &connection),
        };
        let mut session = match session.and_then(|session| session.check_naming(version >= BY_ID)) {
            Ok(session) => session,
            Err(error_code) => {
                return FetchResponse { error_code, ..FetchResponse::default() }.encode(version);
            }
        };
        let until = after(asked.max_wait_ms);
        let is_throttled = !self.may_consume_by(until).await;
        let limits = FetchLimits {
            least: usize::try_from(asked.min_bytes).unwrap_or(0),
            most: self
                .guard
                .fetch_limit(usize::try_from(asked.max_bytes).unwrap_or(0).min(LARGEST)),
            until,
            is_throttled,
            version,
            isolation: isolation(asked.isolation_level),
        };
        session.rack = reader_rack(&asked.rack_id);
        session.begin(asked.topics, &asked.forgotten_topics_data);
        session.count_for_team(|first| {
            self.guard.fetch_session_lease(from_uuid(first.topic_id), &first.topic)
        });
        let mut round = self.gather(&mut session, account, limits).await;
        self.discard_deleted(&mut session, &mut round, limits).await;
        let Round { read, lease, bytes, .. } = round;
        let throttle_ms = self.charge_bytes(Rate::Consume, bytes);
        let mut answer =
            FetchResponse { session_id: session.number, throttle_ms, ..FetchResponse::default() };
        for (number, read) in read {
            if session.has_changed(number, &read) {
                answer.add(&session.partition(number).name, read);
            }
        }
        answer.endpoints = self.endpoints(answer.leaders());
        connection.keep(session);
        answer.encode(version).held_by(lease)
    }

    /// Reads until there is enough, something failed, the time is up, or others wait for the memory
    /// that the request holds.
    async fn gather(
        &self,
        session: &mut FetchSession,
        account: &Arc<Account>,
        limits: FetchLimits,
    ) -> Round {
        let mut round = Round::new(account.lease(Pool::Responses), limits.is_throttled);
        let mut check_at = Instant::now() + POLL_CHECK;
        loop {
            self.read_due(session, &mut round, limits).await;
            if let Some(number) = round.memory_for_first_batch().await {
                session.mark_due(number);
                continue;
            }
            let is_enough = round.bytes >= limits.least || round.is_urgent || round.is_cut_short;
            if is_enough || !session.awaits_change() || Instant::now() >= limits.until {
                return round;
            }
            while timeout_at(limits.until.min(check_at), session.changed()).await.is_err() {
                if limits.until <= check_at || account.holds_others_up() {
                    return round;
                }
                check_at = Instant::now() + POLL_CHECK;
            }
        }
    }

    /// Replaces the records that were deleted while the request waited by the error of a new read.
    async fn discard_deleted(
        &self,
        session: &mut FetchSession,
        round: &mut Round,
        limits: FetchLimits,
    ) {
        for (number, at) in round.with_records() {
            let offset = session.partition(number).asked.fetch_offset;
            if self.logs().marks(at).is_some_and(|marks| marks.log_start > offset) {
                round.forget(number);
                session.mark_due(number);
                self.read_due(session, round, limits).await;
            }
        }
    }

    /// Reads all partitions that are due, several at a time.
    async fn read_due(&self, session: &mut FetchSession, round: &mut Round, limits: FetchLimits) {
        loop {
            let planned = self.plan_reads(session, round, limits.most);
            if planned.is_empty() {
                return;
            }
            let mut reads = Vec::with_capacity(planned.len());
            for PlannedRead { number, room, after } in &planned {
                let max_bytes = round.admits(*room).then_some(*room);
                let rack = session.rack.clone();
                reads.push(self.read_partition(
                    session.partition(*number),
                    *after,
                    rack,
                    max_bytes,
                    limits.isolation,
                ));
            }
            let reads = join_all(reads).await;
            for (PlannedRead { number, room, .. }, read) in planned.into_iter().zip(reads) {
                let read = match read {
                    // A first batch may exceed its own room and use up that of later partitions.
                    PartitionRead::Done(at, Ok(read))
                        if !round.fits(number, &read, room, limits.most)
                            || !round.keeps(number, &read) =>
                    {
                        PartitionRead::NoRoom(at)
                    }
                    read => read,
                };
                round.is_cut_short |= read.leaves_records() && !limits.is_throttled;
                let end = read.end();
                let fetched = self.finish_read(session, number, read, limits.version).await;
                round.take(number, fetched, end);
            }
            round.lease.set(round.bytes);
        }
    }

    /// Takes the next due partitions that fit into the response even if each reaches its limit.
    fn plan_reads(
        &self,
        session: &mut FetchSession,
        round: &mut Round,
        most: usize,
    ) -> Vec<PlannedRead> {
        let (mut planned, mut reserved) = (Vec::new(), 0);
        while let Some(number) = session.next_due() {
            let (after, held) = round.resume(number).unzip();
            let left = most.saturating_sub(round.bytes + reserved);
            let own = usize::try_from(session.partition(number).asked.partition_max_bytes);
            let own = own.unwrap_or(0).saturating_sub(held.unwrap_or(0));
            let room = round.lease.plan(round.bytes + reserved, own.min(left));
            round.is_cut_short |= room == 0 && own.min(left) > 0 && reserved == 0;
            reserved += room;
            planned.push(PlannedRead { number, room, after });
            // When room is short, the next partition waits to see how much these leave unused.
            if room < own || left - room < own || planned.len() == CONCURRENT_READS {
                break;
            }
        }
        planned
    }

    /// Reads one partition. `max_bytes` is `None` if the response is full.
    async fn read_partition(
        &self,
        partition: &ReadPartition,
        after: Option<ReadEnd>,
        rack: Option<Arc<str>>,
        max_bytes: Option<usize>,
        isolation: Isolation,
    ) -> PartitionRead {
        let at = match after {
            Some(end) => end.at,
            None => match self.located(&partition.name).await {
                Ok(at) => at,
                Err(failure) => return PartitionRead::UnknownTopic(failure),
            },
        };
        let Some(max_bytes) = max_bytes else { return PartitionRead::NoRoom(at) };
        let mut wanted = read_at(at, &partition.asked, max_bytes, rack, isolation);
        if let Some(end) = after {
            // The first read has checked the client's epoch, which belongs to its own offset.
            (wanted.offset, wanted.last_fetched_epoch) = (end.next_offset, None);
        }
        PartitionRead::Done(at, self.logs().read(wanted).await)
    }

    /// Builds a partition's entry in the response and schedules its next read.
    async fn finish_read(
        &self,
        session: &mut FetchSession,
        number: usize,
        read: PartitionRead,
        version: i16,
    ) -> FetchedPartition {
        let ReadPartition { name, asked, .. } = session.partition(number);
        let index = name.index;
        match read {
            PartitionRead::UnknownTopic(failure) => {
                session.read_next_time(number);
                failed(index, &failure, version)
            }
            PartitionRead::NoRoom(at) => {
                // Report only watermarks, and the client fetches again.
                session.read_first_next_time(number);
                self.logs().marks(at).map_or_else(
                    || FetchedPartition::refused(index, NONE),
                    |marks| FetchedPartition::at(index, marks, Pieces::default()),
                )
            }
            PartitionRead::Done(at, Ok(read)) if self.redirects(at, asked.fetch_offset, &read) => {
                // librdkafka would discard records that come with a preferred replica.
                session.read_next_time(number);
                let empty = FetchedPartition::at(index, read.marks, Pieces::default());
                FetchedPartition { preferred_replica: read.preferred_replica, ..empty }
            }
            PartitionRead::Done(at, Ok(read)) => {
                // Like Kafka, serve every codec: some clients read zstd in version 4.
                self.schedule_after(session, number, at, &read);
                FetchedPartition {
                    aborted: read.aborted,
                    ..FetchedPartition::at(index, read.marks, read.bytes.join_small())
                }
            }
            PartitionRead::Done(at, Err(failure)) => {
                let mut refused = failed(index, &failure, version);
                if failure.code == FailureCode::LogDiverged {
                    refused = self.diverging(at, asked).await.unwrap_or(refused);
                }
                if session.rack.is_some() {
                    let epoch = asked.current_leader_epoch;
                    refused = self.sent_away(at, epoch, &refused).unwrap_or(refused);
                }
                if refused.must_be_sent() {
                    session.read_next_time(number);
                } else {
                    // The node is busy. Poll, because nothing signals that it has recovered.
                    session.read_after(number, Awaited::Retry, sleep(POLL_INTERVAL).boxed());
                }
                refused
            }
        }
    }

    fn schedule_after(
        &self,
        session: &mut FetchSession,
        number: usize,
        at: TopicPartition,
        read: &Batches,
    ) {
        if read.is_at_end() {
            let awaited = if read.is_loading() { Awaited::Retry } else { Awaited::Append };
            session.read_after(number, awaited, self.logs().changed(at, read.marks));
        }
        // After a seek, the session may still be watching another download.
        if !read.is_at_end() || !read.bytes.is_empty() || read.is_loading() {
            session.read_next_time(number);
        }
    }

    /// Resolves a partition's current id: its topic may have been recreated under the same name.
    async fn located(&self, name: &PartitionName) -> Result<TopicPartition> {
        let topic = match from_uuid(name.topic_id) {
            Some(id) => id,
            None => self.names.id(&self.guard, &name.topic).await?,
        };
        Ok(TopicPartition { topic, partition: PartitionId(name.index) })
    }

    /// Finds the offset at which the client's log diverges from this one. The client rewinds to it.
    async fn diverging(
        &self,
        at: TopicPartition,
        asked: &FetchPartition,
    ) -> Option<FetchedPartition> {
        let end = self.admin().epoch_end(at, asked.last_fetched_epoch, None).await.ok()??;
        let marks = self.logs().marks(at)?;
        let mut fetched = FetchedPartition::at(asked.partition, marks, Pieces::default());
        fetched.diverging = Some((end.epoch, end.end_offset));
        Some(fetched)
    }
}

fn read_at(
    at: TopicPartition,
    asked: &FetchPartition,
    max_bytes: usize,
    rack: Option<Arc<str>>,
    isolation: Isolation,
) -> ReadAt {
    let known = |epoch: i32| (epoch >= 0).then_some(epoch);
    ReadAt {
        at,
        offset: asked.fetch_offset,
        leader_epoch: known(asked.current_leader_epoch),
        last_fetched_epoch: known(asked.last_fetched_epoch),
        max_bytes,
        rack,
        view: ReadView { isolation, is_raw: true },
    }
}

fn failed(index: i32, failure: &Failure, version: i16) -> FetchedPartition {
    let code = match failure.code {
        FailureCode::TopicNotFound if version >= BY_ID => UNKNOWN_TOPIC_ID,
        _ => code_of(failure, Family::Fetch),
    };
    let is_unknown = code == KAFKA_STORAGE_ERROR && version < STORAGE_ERROR;
    let code = if is_unknown { NOT_LEADER_OR_FOLLOWER } else { code };
    let mut refused = FetchedPartition::refused(index, code);
    refused.log_start = failure.log_start_offset.unwrap_or(-1);
    refused.high_watermark = failure.high_watermark.unwrap_or(-1);
    refused.leader = failure.leader.as_ref().map(|leader| (leader.node, leader.leader_epoch));
    refused
}
