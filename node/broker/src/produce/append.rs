//! Takes a batch from a listener through its checks into its shard's queue, and turns the outcome
//! into the response.

use std::sync::Arc;

use futures::FutureExt;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use waymark_node_base::mutants;
use waymark_node_consensus::{OutcomeLost, ProposeError, Shard};
use waymark_node_state::batch::BatchHeader;
use waymark_node_state::command::ProduceItem;
use waymark_node_state::{Feature, SequenceRule};
use waymark_proto::failure::{Failure, FailureCode, Result};
use waymark_proto::ids::TopicPartition;

use super::admission::check_room;
use super::batch_rules::BatchRules;
use super::batcher::{QueueSlot, QueuedBatch, expired};
use super::outcomes::AppendOutcome;
use super::sequence_starts::{PossibleStart, invite_retry_after_move};
use super::{LogAppender, Recompression, batch_validation};
use crate::logs::{Append, Appending};
use crate::refusal::{failure, not_open, too_large, unproposed};
use crate::tenants::{RetryProbe, Writer};

fn log_start(shard: &Shard, at: TopicPartition) -> Option<i64> {
    shard.read(|state| state.partition(at).map(|view| view.log_start))
}

/// A batch that waits in its shard's queue.
#[derive(Debug)]
struct AcceptedBatch {
    shard: Shard,
    slot: QueueSlot,
    since: Instant,
    receiver: oneshot::Receiver<AppendOutcome>,
    start: Option<PossibleStart>,
    probe: Option<RetryProbe>,
}

impl LogAppender {
    fn accept(self: &Arc<Self>, mut batch: Append, writer: Writer<'_>) -> Result<AcceptedBatch> {
        let core = &self.core;
        let header = batch_validation::check(&batch.batch, batch.transaction.is_some())?;
        let shard = core.serving_partition(batch.at)?;
        let view = shard.read(|state| {
            let view = state.partition(batch.at)?;
            Some((view.leader_epoch, BatchRules::of(view.settings)))
        });
        let (epoch, rules) = view.ok_or_else(not_open)?;
        let (largest, log_append_time) = (rules.largest, rules.log_append_time);
        core.check_epoch(batch.leader_epoch, epoch)?;
        if !shard.leadership().followed {
            // Behind entries that cannot be committed, the batch would wait until its deadline.
            return Err(unproposed(&ProposeError::NoQuorum(shard.id())));
        }
        check_room(core, &shard)?;
        if let Some(sequence) = header.sequence {
            self.check_producer_room(&shard, batch.at, sequence.producer_id, writer.principal())?;
        }
        if i32::try_from(batch.batch.len()).map_or(true, |len| len > largest) {
            return Err(too_large(largest));
        }
        let since = Instant::now();
        if batch.deadline <= since {
            return Err(expired());
        }
        let probe = self.tenants.check_or_probe(&mut batch, &header, writer)?;
        let Append { at, deadline, expected_base_offset, sequence_rule, transaction, .. } = batch;
        let transaction = transaction.map(|prepared| prepared.for_shard(shard.id())).transpose()?;
        let length = batch.batch.len();
        self.admit(length)?;
        // Only now, so that an overloaded node decompresses nothing in vain.
        let checked = match probe {
            Some(_) => Ok(batch.batch),
            None => self.checked_records(at.topic, batch.batch, &header, rules),
        };
        let checked = checked.inspect_err(|_| self.release(length))?;
        if checked.len() != length {
            self.release(length);
            self.admit(checked.len())?;
        }
        let resumes = header.sequence.is_some() && core.is_active(Feature::KafkaCompatibility);
        let sequence_rule = if resumes { sequence_rule } else { SequenceRule::Strict };
        let recompression = Recompression::of(core, at.topic, &checked, largest);
        let (sender, receiver) = oneshot::channel();
        let mut item =
            ProduceItem { at, expected_base_offset, batch: checked, sequence_rule, transaction };
        let start = header
            .sequence
            .and_then(|sequence| PossibleStart::restrict(&shard, &mut item, sequence.producer_id));
        let waiting = QueuedBatch { item, recompression, log_append_time, since, deadline, sender };
        let slot = self.enqueue(shard.id(), waiting);
        Ok(AcceptedBatch { shard, slot, since, receiver, start, probe })
    }

    /// See [`RecordLogs::append`](crate::logs::RecordLogs::append).
    pub(crate) fn append_as(
        self: &Arc<Self>,
        batch: Append,
        writer: Writer<'_>,
    ) -> Result<Appending> {
        let Append { at, deadline, sequence_rule, .. } = batch;
        let header = BatchHeader::read(&batch.batch);
        let is_idempotent = header.as_ref().is_some_and(|header| header.sequence.is_some());
        let accepted = match self.accept(batch, writer) {
            Err(_) if !self.core.knows(at) => return Ok(self.refused_later(at, deadline)),
            Err(failure) => {
                self.core.stats.not_produced(&failure);
                return Err(self.core.explain_switch(at, failure, is_idempotent));
            }
            Ok(accepted) => accepted,
        };
        let AcceptedBatch { shard, slot, since, receiver, start, probe } = accepted;
        if mutants::planted!("ack-before-commit") {
            let receipt = self.early_receipt(at, header);
            return Ok(async move { Ok(receipt) }.boxed());
        }
        let appender = Arc::clone(self);
        let outcome = async move {
            let outcome = match shard.outcome(receiver, since, deadline).await {
                Ok(outcome) => outcome,
                Err(OutcomeLost::Late)
                    if appender.withdraw(&slot) || mutants::planted!("sent-is-expired") =>
                {
                    Err(expired())
                }
                Err(OutcomeLost::Abandoned) if appender.withdraw(&slot) => {
                    Err(unproposed(&ProposeError::NoQuorum(shard.id())))
                }
                Err(why) => Err(failure(FailureCode::OutcomeUnknown, why.to_string())),
            };
            if mutants::planted!("refused-and-stored")
                && matches!(&outcome, Ok(it) if it.receipt.base_offset % 64 == 7)
            {
                return Err(failure(FailureCode::InvalidBatch, "a planted bug"));
            }
            let Err(mut failure) = outcome else { return outcome };
            if let Some(probe) = probe {
                failure = probe.explain(failure);
            }
            if failure.code == FailureCode::UnknownProducer {
                // The log start lets the client distinguish retention from data loss.
                failure.log_start_offset = log_start(&shard, at);
            }
            if let Some(start) = start {
                start.invite_retry(&shard, &mut failure);
            }
            invite_retry_after_move(&appender.core, &shard, sequence_rule, &mut failure);
            appender.core.stats.not_produced(&failure);
            Err(appender.with_new_leader(at, failure, is_idempotent, deadline).await)
        };
        Ok(outcome.boxed())
    }

    /// Adds the new leader to the failure of a batch that its partition's switch has overtaken.
    async fn with_new_leader(
        &self,
        at: TopicPartition,
        failure: Failure,
        is_idempotent: bool,
        deadline: Instant,
    ) -> Failure {
        if !is_idempotent {
            return self.core.explain_switch(at, failure, is_idempotent);
        }
        let redirect = self.core.redirect_after_switch(at, failure.clone());
        timeout_at(deadline, redirect).await.unwrap_or(failure)
    }

    /// Rejects a batch for a locally unknown partition, after a catalog barrier finds the reason.
    fn refused_later(&self, at: TopicPartition, deadline: Instant) -> Appending {
        let core = self.core.clone();
        async move {
            let missing = timeout_at(deadline, core.missing(at)).await;
            let failure = missing.unwrap_or_else(|_| expired());
            core.stats.not_produced(&failure);
            Err(failure)
        }
        .boxed()
    }
}
