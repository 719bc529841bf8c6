//! The loop of a subscription. No step of it waits for the caller, so heartbeats and commits go on
//! while the caller stalls. However it ends, the member commits and leaves.

use std::collections::BTreeMap;

use futures::FutureExt as _;
use tokio::time::{Instant, sleep_until};
use tonic::Streaming;
use waymark_node_broker::access::{Operation, Resource};
use waymark_node_broker::limits::group_id;
use waymark_node_budget::POLL_CHECK;
use waymark_node_grpc::{MessageBuffer, MessageSender};
use waymark_proto::failure::Result;
use waymark_proto::ids::TopicPartition;
use waymark_proto::v1;

use super::assigned::{AssignedPartition, AssignedPartitions};
use super::deliveries::DeliveriesEncoder;
use super::latest::start_at_end;
use super::member::StreamMember;
use super::window::DeliveryWindow;
use crate::caller::AppCaller;
use crate::delivery_stream::{
    DeliveryStream, Drain, MOST_IN_WINDOW, PROCESSING_TIME, RESPONSE_BYTES, StreamStart,
    move_to_idle_thread, naming_deleted, settings_repeated, unread, until_drain,
};
use crate::opaque::{Opaque as _, RecordAck, id_bytes};
use crate::partitions::topics_to_read;
use crate::reading::{PartitionRecords, PartitionsReader, ResponseRoom};
use crate::refusal::{invalid, unavailable, up_to};
use crate::stream_options::StreamOptions;

/// A part of the largest window, so that the node encodes a message while the caller reads one.
const RECORDS_AT_ONCE: usize = MOST_IN_WINDOW / 4;

pub(crate) fn subscribe(
    caller: AppCaller,
    requests: Streaming<v1::SubscribeRequest>,
    out: MessageSender,
) -> Result<()> {
    DeliveryStream::open(caller, out, requests, |start, out| serve(start, out).boxed())
}

async fn serve(start: StreamStart<v1::SubscribeRequest>, out: &mut DeliveryStream) -> Result<()> {
    let StreamStart { caller, first, mut requests, permit: _permit } = start;
    let mut subscription = SubscriberStream::new(caller, first, out).await?;
    let ended = subscription.run(&mut requests, out).await;
    // Acknowledgements may have arrived just before a break.
    while let Some(Ok(Some(request))) = requests.message().now_or_never() {
        let _or_it_counts_for_nothing = subscription.note_request(&request);
    }
    let SubscriberStream { member, assigned, drain, .. } = &mut subscription;
    let has_drained = drain.as_ref().is_some_and(|drain| ended.as_ref() == Err(&drain.cause))
        && assigned.outstanding() == 0;
    assigned.reader.discard();
    let left = member.leave(assigned).await;
    out.is_all_committed = has_drained && left.is_ok();
    ended.and(left).map_err(|failure| naming_deleted(failure, &member.topics))
}

struct SubscriberStream {
    caller: AppCaller,
    member: StreamMember,
    assigned: AssignedPartitions,
    window: DeliveryWindow,
    is_atomic: bool,
    drain: Option<Drain>,
    /// Its batches were dropped for others, so it fetches none until it can deliver them.
    has_discarded: bool,
    memory_check_at: Instant,
    /// When the caller last asked for more time for its records.
    renewed_at: Instant,
}

impl SubscriberStream {
    async fn new(
        caller: AppCaller,
        first: v1::SubscribeRequest,
        out: &mut DeliveryStream,
    ) -> Result<Self> {
        let v1::SubscribeRequest {
            group,
            topics,
            window,
            from_latest,
            atomic,
            options,
            min_window,
            ..
        } = first;
        if group.is_empty() {
            return Err(invalid("group is missing: specify it in the stream's first message"));
        }
        group_id(&group)?;
        if atomic && from_latest {
            return Err(invalid(
                "an atomic subscription does not commit offsets itself, so it cannot start at the \
                 end: reset the group's offsets instead of using from_latest",
            ));
        }
        let window = DeliveryWindow::new(
            up_to("window", window, MOST_IN_WINDOW)?,
            up_to("min_window", min_window, MOST_IN_WINDOW)?,
        );
        let options = StreamOptions::new(&caller, options)?;
        caller.guard().check(Operation::Read, Resource::group(&group))?;
        let topics = topics_to_read(&caller, topics).await?;
        let mut first_offsets = BTreeMap::new();
        for topic in topics.iter().filter(|_| from_latest) {
            first_offsets.extend(start_at_end(&caller, &group, topic).await?);
        }
        let names = topics.into_iter().map(|topic| topic.name).collect();
        options.remove_replaced(&caller, &group);
        let member = StreamMember::new(caller.clone(), group, options.member_name.clone(), names);
        out.follow(&options, member.id());
        Ok(Self {
            member,
            assigned: AssignedPartitions::new(
                PartitionsReader::new(caller.clone()).using_replicas(),
                atomic,
                options.accepts_recalls,
                first_offsets,
            ),
            caller,
            window,
            is_atomic: atomic,
            drain: None,
            has_discarded: false,
            memory_check_at: Instant::now(),
            renewed_at: Instant::now(),
        })
    }

    /// Returns `Ok` if the caller has closed its side, or is gone.
    async fn run(
        &mut self,
        requests: &mut Streaming<v1::SubscribeRequest>,
        out: &mut DeliveryStream,
    ) -> Result<()> {
        let mut draining = until_drain(&self.caller);
        loop {
            self.check_end()?;
            self.member.start_due_call(&mut self.assigned);
            let backoff_end = self.assigned.resume_paused();
            let has_room = self.room() > 0;
            let has_batches = self.assigned.reader.has_batches();
            let sends =
                (has_room && has_batches) || out.is_keepalive_due() || self.assigned.has_recalls();
            self.has_discarded &= !has_room;
            let fetches = self.drain.is_none() && !self.has_discarded;
            let wake_at = self.next_due(out, backoff_end);
            tokio::select! {
                biased;
                Some(answer) = self.member.answer() => {
                    self.member.note_answer(answer, &mut self.assigned)?;
                    self.member.epoch.inspect(|_| out.note_joined());
                }
                drain = &mut draining, if self.drain.is_none() => {
                    self.assigned.reader.discard();
                    self.assigned.recall_all();
                    self.drain = Some(drain);
                }
                request = requests.message() => match request.map_err(|status| unread(&status))? {
                    Some(request) => self.note_request(&request)?,
                    None => return Ok(()),
                },
                () = out.until_broken() => return Ok(()),
                () = out.until_room(), if sends => self.send(out).await?,
                fetched = self.assigned.reader.fetch(), if fetches => fetched?,
                () = sleep_until(wake_at) => self.give_way(),
            }
        }
    }

    fn room(&self) -> usize {
        let size = if self.drain.is_some() { 0 } else { self.window.size() };
        size.saturating_sub(self.assigned.outstanding())
    }

    fn check_end(&self) -> Result<()> {
        self.member.check_session()?;
        let now = Instant::now();
        if let Some(Drain { until, cause }) = &self.drain
            && (self.assigned.outstanding() == 0 || *until <= now)
        {
            return Err(cause.clone());
        }
        // Heartbeats wake the loop often enough for this.
        let held_since = self.assigned.oldest_delivery().map(|time| time.max(self.renewed_at));
        if held_since.is_some_and(|time| time + PROCESSING_TIME <= now) {
            return Err(unavailable(
                "a record was not acknowledged within five minutes, so it will be redelivered: \
                 acknowledge every record",
            ));
        }
        Ok(())
    }

    fn next_due(&self, out: &DeliveryStream, backoff_end: Option<Instant>) -> Instant {
        let others = [
            backoff_end,
            out.next_keepalive(),
            self.drain.as_ref().map(|drain| drain.until),
            self.assigned.reader.has_batches().then_some(self.memory_check_at),
        ];
        others.into_iter().flatten().fold(self.member.next_due(), Instant::min)
    }

    /// Drops the batches that wait for a slow caller, if others wait for their memory.
    fn give_way(&mut self) {
        self.memory_check_at = Instant::now() + POLL_CHECK;
        if self.assigned.reader.has_batches() && self.caller.delegate.account.holds_others_up() {
            self.assigned.reader.discard();
            self.has_discarded = true;
        }
    }

    fn note_request(&mut self, request: &v1::SubscribeRequest) -> Result<()> {
        let v1::SubscribeRequest {
            group,
            topics,
            window,
            from_latest,
            atomic,
            options,
            min_window,
            acks,
            nacks,
            unstarted,
            renew,
        } = request;
        let has_limits = *window != 0 || *min_window != 0 || options.is_some();
        if !group.is_empty() || !topics.is_empty() || has_limits || *from_latest || *atomic {
            return Err(settings_repeated());
        }
        if *renew {
            self.renewed_at = Instant::now();
        }
        let mut codec = self.caller.codec();
        let mut count = 0;
        for text in acks {
            let ack: RecordAck = codec.parse(text)?;
            let at = RecordAck::partition(&ack.topic_id, ack.partition)?;
            let is_own = ack.member == self.member.number;
            count +=
                usize::from(is_own && self.assigned.acknowledge(at, ack.fencing_epoch, ack.offset));
        }
        let failed = nacks.iter().map(|text| (text, true));
        for (text, has_failed) in failed.chain(unstarted.iter().map(|text| (text, false))) {
            if !self.assigned.accepts_recalls() {
                return Err(invalid(
                    "nacks and unstarted need a subscription that is not atomic, and has the \
                     option accepts_recalls",
                ));
            }
            let ack: RecordAck = codec.parse(text)?;
            let at = RecordAck::partition(&ack.topic_id, ack.partition)?;
            if ack.member == self.member.number {
                self.assigned.hand_back(at, ack.fencing_epoch, ack.offset, has_failed);
            }
        }
        if count + nacks.len() + unstarted.len() > 0 {
            self.window.note_acknowledged(count);
            self.member.note_progress(&self.assigned);
        }
        Ok(())
    }

    async fn send(&mut self, out: &mut DeliveryStream) -> Result<()> {
        let mut lease = self.caller.lease();
        // The first message has no records.
        if out.is_keepalive_due() || self.assigned.has_recalls() {
            let recalls = self.assigned.take_recalls();
            out.send(v1::Deliveries { recalls, ..Default::default() }, lease).await;
            return Ok(());
        }
        let turn = self.caller.delegate.codec_turn().await;
        // The node may have stood still since the loop has looked.
        self.member.check_session()?;
        let bytes = lease.plan(0, RESPONSE_BYTES);
        let room = ResponseRoom { records: self.room().min(RECORDS_AT_ONCE), bytes };
        let taken = self.assigned.reader.take(room)?;
        if !taken.is_empty() {
            let message = self.encode(taken)?;
            drop(turn);
            out.send_buffer(message, lease).await;
            if self.assigned.reader.has_batches() {
                // The next message is encoded while this one is written to the socket.
                move_to_idle_thread().await;
            }
        }
        Ok(())
    }

    /// Notes the records as delivered, and returns their message.
    fn encode(&mut self, taken: Vec<PartitionRecords>) -> Result<MessageBuffer> {
        let bytes = taken.iter().map(|run| run.delivery_bytes).sum();
        let mut encoder = DeliveriesEncoder::new(self.caller.codec(), bytes);
        for PartitionRecords { at, records, .. } in taken {
            let Some(own) = self.assigned.get_mut(at) else { continue };
            // A slow caller could otherwise read on for long after it has lost the right.
            self.caller.guard().check(Operation::Read, Resource::topic(&own.topic))?;
            let ack = next_ack(&self.member, self.is_atomic, at, own);
            let offsets =
                encoder.add(&own.topic, ack, &records, |offset| own.handed_back.admit(offset));
            self.assigned.note_delivered(at, offsets);
        }
        Ok(encoder.message)
    }
}

/// Returns the ack id of a partition's next delivery, but for its offset.
fn next_ack(
    member: &StreamMember,
    is_atomic: bool,
    at: TopicPartition,
    own: &AssignedPartition,
) -> RecordAck {
    let mut ack = RecordAck {
        topic_id: id_bytes(at.topic),
        partition: at.partition.0,
        fencing_epoch: own.fencing_epoch,
        member: member.number,
        ..RecordAck::default()
    };
    if is_atomic {
        ack.group.clone_from(&member.group);
        ack.member_epoch = member.epoch.unwrap_or(0);
        ack.preceding = own.preceding;
        ack.member_name.clone_from(&member.name);
    }
    ack
}
