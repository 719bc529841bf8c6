//! Links each idempotent batch of a connection to the one before it, for two decisions.
//!
//! A batch that fails leaves a gap in the sequence, so the state refuses the next one as out of
//! order. That error is fatal in librdkafka and costs Java an epoch. If the client may retry the
//! first batch, the next one therefore gets the same error code.
//!
//! And a batch may be a producer's first in a partition only if it cannot overtake an earlier one,
//! which may also be at another node. So it must follow a receipt on this connection, or be the
//! first of a round of retries: clients begin each round with their oldest batch.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::TopicName;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use uuid::Uuid;
use waymark_node_state::SequenceRule;
use waymark_node_state::batch::{BatchHeader, BatchSequence};
use waymark_node_state::producer::{backward, forward};

use super::error_codes::{
    NONE, NOT_LEADER_OR_FOLLOWER, POLICY_VIOLATION, UNKNOWN_PRODUCER_ID, is_retriable_produce,
    is_sequence_gap,
};

/// Pairs of producer and partition that one connection tracks; one more evicts another.
const MOST: usize = 4_096;
/// No topic has a longer name, so a longer one is not worth its memory.
const LONGEST_NAME: usize = 249;
/// Sequences wrap around, so one counts as later only within this distance.
const LATER_WITHIN: i64 = 1 << 30;

/// A partition as the client names it, which stays the same when its topic is created anew, and a
/// producer id.
type Target = (Box<str>, Uuid, i32, i64);

/// The last idempotent batch that a connection sent for each producer and partition.
#[derive(Debug, Default)]
pub(super) struct PipelinedBatches(Mutex<LastBatches>);

#[derive(Debug, Default)]
struct LastBatches {
    by_target: IndexMap<Target, LastBatch>,
    evictions: u64,
}

impl LastBatches {
    /// Evicts at a scattered position. Evicting in any fixed order would forget the same batches in
    /// each round of a client's retries, and those could never begin.
    fn evict_one(&mut self) {
        self.evictions += 1;
        let scattered = BuildHasherDefault::<DefaultHasher>::default().hash_one(self.evictions);
        self.by_target.swap_remove_index(usize::try_from(scattered % MOST as u64).unwrap_or(0));
    }
}

#[derive(Debug)]
struct LastBatch {
    sequence: BatchSequence,
    outcome: oneshot::Receiver<Option<Failed>>,
}

/// How a batch has failed.
#[derive(Debug, Clone, Copy)]
struct Failed {
    code: i16,
    /// The first sequence of the adjacent batches that have failed, up to this one.
    since: i32,
}

/// Receives the outcome of the preceding batch, and sends this batch's outcome to the next.
pub(super) struct BatchLink {
    first: i32,
    earlier: EarlierBatches,
    next: oneshot::Sender<Option<Failed>>,
}

/// What a connection knows of the batches before one in its producer's sequence.
enum EarlierBatches {
    /// The client is done with all of them.
    Settled,
    /// Some went to another node or connection.
    Unseen,
    /// The connection's last batch is pending or has failed.
    Preceding(Succession, PrecedingOutcome),
}

/// Where a batch begins, relative to the last one of its connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Succession {
    Adjacent,
    AfterOthers,
    /// The client retries it, but not the failed batch before it.
    Retried,
}

enum PrecedingOutcome {
    Failed(Failed),
    Pending(oneshot::Receiver<Option<Failed>>),
}

impl PipelinedBatches {
    /// Links a batch to its predecessor; call in arrival order. Returns `None` if not idempotent.
    pub(super) fn link(
        &self,
        (name, id): (&TopicName, Uuid),
        index: i32,
        batch: &[u8],
    ) -> Option<BatchLink> {
        let sequence = BatchHeader::read(batch)?.sequence?;
        let name = Some(name).filter(|name| name.len() <= LONGEST_NAME)?;
        let target = (Box::from(name.as_str()), id, index, sequence.producer_id);
        let (next, outcome) = oneshot::channel();
        let mut all = self.0.lock();
        if all.by_target.len() >= MOST && !all.by_target.contains_key(&target) {
            all.evict_one();
        }
        let last = all.by_target.insert(target, LastBatch { sequence, outcome });
        let earlier = last.map_or(EarlierBatches::Unseen, |last| last.before(sequence));
        Some(BatchLink { first: sequence.first, earlier, next })
    }
}

impl LastBatch {
    fn before(mut self, batch: BatchSequence) -> EarlierBatches {
        let last = self.sequence;
        if batch.epoch != last.epoch {
            return EarlierBatches::Unseen;
        }
        let is_after = |first| (1..LATER_WITHIN).contains(&backward(batch.first, first));
        let succession = match is_after(last.first) {
            true if batch.first == forward(last.first, last.count.into()) => Succession::Adjacent,
            true => Succession::AfterOthers,
            false => Succession::Retried,
        };
        let is_retry = succession == Succession::Retried;
        let outcome = match self.outcome.try_recv() {
            // Clients retry in order, so the batches before this one have succeeded at another
            // node, or the client has given them up.
            Ok(Some(failed)) if is_retry && is_retriable_produce(failed.code) => {
                return EarlierBatches::Settled;
            }
            Ok(Some(failed)) if is_after(failed.since) => PrecedingOutcome::Failed(failed),
            Ok(_) if succession == Succession::AfterOthers => return EarlierBatches::Unseen,
            Ok(_) => return EarlierBatches::Settled,
            Err(_) if is_retry => return EarlierBatches::Settled,
            Err(_) => PrecedingOutcome::Pending(self.outcome),
        };
        EarlierBatches::Preceding(succession, outcome)
    }
}

impl BatchLink {
    /// Returns the rule for the batch if the partition has no living state of its producer.
    pub(super) fn sequence_rule(&self) -> SequenceRule {
        match self.earlier {
            EarlierBatches::Settled => SequenceRule::ResumeOrStart,
            EarlierBatches::Unseen | EarlierBatches::Preceding(..) => SequenceRule::Resume,
        }
    }

    /// The code that the client gets for a batch whose own outcome is `code`. `may_start_later`
    /// says that a gap would not count if the batch were known to be its producer's oldest, or
    /// that a planned move may have caused it.
    pub(super) async fn resolve(self, code: i16, may_start_later: bool) -> i16 {
        let failed = match code {
            NONE => None,
            _ => Some(
                self.earlier.explain(Failed { code, since: self.first }, may_start_later).await,
            ),
        };
        // The next batch may have its outcome already.
        let _ = self.next.send(failed);
        failed.map_or(NONE, |failed| failed.code)
    }
}

impl EarlierBatches {
    /// Turns a gap into an error that the client retries, if its retry can close the gap.
    async fn explain(self, own: Failed, mut may_start_later: bool) -> Failed {
        if let Self::Preceding(succession, outcome) = self {
            let earlier = match outcome {
                PrecedingOutcome::Failed(failed) => Some(failed),
                PrecedingOutcome::Pending(pending) => pending.await.ok().flatten(),
            };
            if let Some(earlier) = earlier.filter(|_| succession != Succession::AfterOthers) {
                // A client that gave up on a batch and retries the next one must see the gap.
                let is_retried =
                    succession == Succession::Adjacent && is_retriable_produce(earlier.code);
                // A final refusal makes clients renumber the earlier batch, which may be stored.
                let waits = is_sequence_gap(own.code) || own.code == POLICY_VIOLATION;
                let inherits = is_retried && waits;
                return if inherits { earlier } else { Failed { since: earlier.since, ..own } };
            }
            // The batches before it were not lost here, so its retry may be the first batch.
            may_start_later |= own.code == UNKNOWN_PRODUCER_ID;
        }
        let is_deferred = may_start_later && is_sequence_gap(own.code);
        if is_deferred { Failed { code: NOT_LEADER_OR_FOLLOWER, ..own } } else { own }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use kafka_protocol::protocol::StrBytes;
    use waymark_proto::batch::{Compression, PlainRecord, ProducerStamp, encode};

    use super::super::error_codes::{INVALID_RECORD, UNKNOWN_TOPIC_OR_PARTITION};
    use super::*;

    fn link(batches: &PipelinedBatches, base_sequence: i32) -> BatchLink {
        link_to(batches, 0, base_sequence)
    }

    fn link_to(batches: &PipelinedBatches, partition: i32, base_sequence: i32) -> BatchLink {
        let stamp = ProducerStamp { id: 1, epoch: 0, base_sequence };
        let batch = encode(&[PlainRecord::default()], Compression::None, Some(stamp)).unwrap();
        let name = TopicName(StrBytes::from_static_str("t"));
        batches.link((&name, Uuid::nil()), partition, &batch).unwrap()
    }

    /// Returns whether a batch may be a first one, and the code that its client gets for `code`
    /// from a partition that may have forgotten the producer.
    fn end(link: BatchLink, code: i16) -> (bool, i16) {
        let may_start = link.sequence_rule() == SequenceRule::ResumeOrStart;
        (may_start, link.resolve(code, true).now_or_never().unwrap())
    }

    fn behind_a_failure(failure: i16) -> (bool, i16) {
        let batches = PipelinedBatches::default();
        assert_eq!(end(link(&batches, 5), failure), (false, failure));
        let next = end(link(&batches, 6), UNKNOWN_PRODUCER_ID);
        assert_eq!(end(link(&batches, 5), NONE), (true, NONE), "the retry begins");
        next
    }

    #[test]
    fn a_batch_behind_a_failed_one_cannot_be_the_first_and_shares_its_retry() {
        assert_eq!(
            behind_a_failure(UNKNOWN_TOPIC_OR_PARTITION),
            (false, UNKNOWN_TOPIC_OR_PARTITION)
        );
        assert_eq!(behind_a_failure(INVALID_RECORD), (false, UNKNOWN_PRODUCER_ID));
    }

    #[test]
    fn a_retry_may_be_the_first_batch_unless_the_one_before_it_was_refused_for_good() {
        for (failure, may_start) in [(NOT_LEADER_OR_FOLLOWER, true), (INVALID_RECORD, false)] {
            let batches = PipelinedBatches::default();
            end(link(&batches, 5), failure);
            assert!(!end(link(&batches, 6), UNKNOWN_PRODUCER_ID).0);
            assert_eq!(end(link(&batches, 6), NONE).0, may_start);
        }
    }

    #[test]
    fn a_limit_is_told_only_once_the_batch_before_has_a_final_answer() {
        let timed_out = super::super::error_codes::REQUEST_TIMED_OUT;
        for (earlier, told) in [(timed_out, timed_out), (NONE, POLICY_VIOLATION)] {
            let batches = PipelinedBatches::default();
            let (first, second) = (link(&batches, 5), link(&batches, 6));
            end(first, earlier);
            assert_eq!(end(second, POLICY_VIOLATION).1, told);
        }
    }

    #[test]
    fn a_batch_whose_predecessor_went_to_an_earlier_topic_is_sent_again() {
        let batches = PipelinedBatches::default();
        let (first, second) = (link(&batches, 5), link(&batches, 6));
        assert_eq!(end(first, NONE).1, NONE);
        assert_eq!(end(second, UNKNOWN_PRODUCER_ID), (false, NOT_LEADER_OR_FOLLOWER));
        assert_eq!(end(link(&batches, 6), NONE), (true, NONE));
    }

    /// Returns what a batch gets whose predecessor may still be at the old leader.
    fn at_first_sight() -> (bool, i16) {
        end(link(&PipelinedBatches::default(), 6), UNKNOWN_PRODUCER_ID)
    }

    #[test]
    fn a_connection_refuses_a_start_that_it_sees_for_the_first_time() {
        assert_eq!(at_first_sight(), (false, NOT_LEADER_OR_FOLLOWER));
    }

    #[test]
    fn a_receipt_vouches_only_for_the_very_next_batch() {
        for (next, may_start) in [(6, true), (7, false)] {
            let batches = PipelinedBatches::default();
            end(link(&batches, 5), NONE);
            assert_eq!(end(link(&batches, next), NONE).0, may_start);
        }
    }

    #[test]
    fn a_producer_with_more_partitions_than_a_connection_tracks_begins_in_all_of_them() {
        let batches = PipelinedBatches::default();
        let mut waiting: Vec<i32> = (0..).take(2 * MOST).collect();
        for _round in 0..20 {
            waiting.retain(|partition| {
                let link = link_to(&batches, *partition, 6);
                let may_start = link.sequence_rule() == SequenceRule::ResumeOrStart;
                end(link, if may_start { NONE } else { UNKNOWN_PRODUCER_ID }).1 != NONE
            });
        }
        assert_eq!(waiting.len(), 0);
    }
}
