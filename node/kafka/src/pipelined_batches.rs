//! Links each idempotent batch of a connection to the one before it, for two decisions.
//!
//! A batch that fails leaves a gap in the sequence, so the state refuses the next one as out of
//! order. That error is fatal in librdkafka and costs Java an epoch. If the client may retry the
//! first batch, the next one therefore gets the same error code.
//!
//! And a batch may be a producer's first in a partition only if it cannot overtake an earlier one.

use std::collections::BTreeMap;

use kafka_protocol::messages::TopicName;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use uuid::Uuid;
use waymark_node_base::mutants;
use waymark_node_state::SequenceRule;
use waymark_node_state::batch::{BatchHeader, BatchSequence};
use waymark_node_state::producer::{backward, forward};

use super::error_codes::{
    NONE, NOT_LEADER_OR_FOLLOWER, UNKNOWN_PRODUCER_ID, is_retriable_produce, is_sequence_gap,
};

/// Partitions that one connection tracks; one more evicts another.
const MOST: usize = 4_096;
/// No topic has a longer name, so a longer one is not worth its memory.
const LONGEST_NAME: usize = 249;
/// Sequences wrap around, so one counts as later only within this distance.
const LATER_WITHIN: i64 = 1 << 30;

/// A partition as the client names it, which stays the same when its topic is created anew.
type Target = (Box<str>, Uuid, i32);

/// The last idempotent batch that a connection sent to each partition.
#[derive(Debug, Default)]
pub(super) struct PipelinedBatches(Mutex<BTreeMap<Target, LastBatch>>);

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
    /// The connection's last batch, if an earlier one than this is pending or has failed.
    preceding: Option<(Succession, PrecedingOutcome)>,
    next: oneshot::Sender<Option<Failed>>,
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
        let at = (Box::from(name.as_str()), id, index);
        let (next, outcome) = oneshot::channel();
        let mut all = self.0.lock();
        if all.len() >= MOST && !all.contains_key(&at) {
            all.pop_first();
        }
        let last = all.insert(at, LastBatch { sequence, outcome });
        let preceding = last.and_then(|last| last.before(sequence));
        Some(BatchLink { first: sequence.first, preceding, next })
    }
}

impl LastBatch {
    fn before(mut self, batch: BatchSequence) -> Option<(Succession, PrecedingOutcome)> {
        let last = self.sequence;
        if (batch.producer_id, batch.epoch) != (last.producer_id, last.epoch) {
            return None;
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
            Ok(Some(failed)) if is_retry && is_retriable_produce(failed.code) => return None,
            Ok(failed) => PrecedingOutcome::Failed(failed.filter(|failed| is_after(failed.since))?),
            Err(_) if is_retry => return None,
            Err(_) => PrecedingOutcome::Pending(self.outcome),
        };
        Some((succession, outcome))
    }
}

impl BatchLink {
    /// Returns the rule for the batch if the partition has no living state of its producer.
    pub(super) fn sequence_rule(&self) -> SequenceRule {
        if self.preceding.is_none() || mutants::planted!("kafka-batch-starts-behind-a-failed-one") {
            SequenceRule::ResumeOrStart
        } else {
            SequenceRule::Resume
        }
    }

    /// The code that the client gets for a batch whose own outcome is `code`.
    pub(super) async fn resolve(self, mut code: i16) -> i16 {
        let mut since = self.first;
        if code != NONE
            && let Some((succession, outcome)) = self.preceding
        {
            let earlier = match outcome {
                PrecedingOutcome::Failed(failed) => Some(failed),
                PrecedingOutcome::Pending(pending) => pending.await.ok().flatten(),
            };
            match earlier.filter(|_| succession != Succession::AfterOthers) {
                Some(earlier) => {
                    since = earlier.since;
                    // A client that gave up on a batch and retries the next one must see the gap.
                    let is_retried =
                        succession == Succession::Adjacent && is_retriable_produce(earlier.code);
                    if is_retried && is_sequence_gap(code) {
                        code = earlier.code;
                    }
                }
                // The batches before it were not lost here, so its retry may be the first batch.
                None if code == UNKNOWN_PRODUCER_ID => code = NOT_LEADER_OR_FOLLOWER,
                None => {}
            }
        }
        // The next batch may have its outcome already.
        let _ = self.next.send((code != NONE).then_some(Failed { code, since }));
        code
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
        let stamp = ProducerStamp { id: 1, epoch: 0, base_sequence };
        let batch = encode(&[PlainRecord::default()], Compression::None, Some(stamp)).unwrap();
        let name = TopicName(StrBytes::from_static_str("t"));
        batches.link((&name, Uuid::nil()), 0, &batch).unwrap()
    }

    /// Returns whether a batch may be a first one, and the code that its client gets for `code`.
    fn end(link: BatchLink, code: i16) -> (bool, i16) {
        let may_start = link.sequence_rule() == SequenceRule::ResumeOrStart;
        (may_start, link.resolve(code).now_or_never().unwrap())
    }

    fn behind_a_failure(failure: i16) -> (bool, i16) {
        let batches = PipelinedBatches::default();
        assert_eq!(end(link(&batches, 5), failure), (true, failure));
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
    fn a_start_behind_a_failed_batch_is_caught() {
        let _bug = mutants::plant("kafka-batch-starts-behind-a-failed-one");
        assert!(behind_a_failure(UNKNOWN_TOPIC_OR_PARTITION).0);
    }

    #[test]
    fn a_batch_whose_predecessor_went_to_an_earlier_topic_is_sent_again() {
        let batches = PipelinedBatches::default();
        let (first, second) = (link(&batches, 5), link(&batches, 6));
        assert_eq!(end(first, NONE), (true, NONE));
        assert_eq!(end(second, UNKNOWN_PRODUCER_ID), (false, NOT_LEADER_OR_FOLLOWER));
        assert_eq!(end(link(&batches, 6), NONE), (true, NONE));
    }
}
