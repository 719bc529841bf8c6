//! Takes the outcomes of checks, fetches and imports. One of an earlier generation changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::error::ResponseError;
use tokio::time::Instant;
use waymark_client_core::{Error, ErrorCode, TopicPartition};

use super::check::{CheckVerdict, warn_of};
use super::partition::PartitionCopy;
use super::{CallOutcome, CopiedPartition, Copier, CopyPhase, ENTRY_SLACK, TICK};
use crate::batches::PendingImport;
use crate::context::Mirror;
use crate::continuity::{Continuity, lasting};
use crate::error::{MirrorError, Result};
use crate::source::Fetched;

/// The pause after a failure that may pass.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// After so many failures of an import in a row, its partition is fetched again.
const MOST_FAILURES: u32 = 20;
/// After a fetch of less than this, the next one waits a moment for more records to gather.
const SMALL_FETCH: usize = 64 << 10;

fn copy_of<'a>(
    partitions: &'a mut BTreeMap<TopicPartition, CopiedPartition>,
    at: &TopicPartition,
    generation: u64,
) -> Option<&'a mut PartitionCopy> {
    match &mut partitions.get_mut(at)?.phase {
        CopyPhase::Copying(copy) if copy.generation == generation => Some(copy),
        _ => None,
    }
}

/// Logs a failure, unless every election has such ones, and returns the pause that it calls for.
fn pause_after(mirror: &Mirror, at: &TopicPartition, error: &MirrorError) -> Duration {
    let is_routine = match error {
        MirrorError::Source { code, .. } => {
            // Corruption at the source lasts until an operator repairs it.
            (code.is_retriable() && *code != ResponseError::KafkaStorageError)
                || *code == ResponseError::OffsetOutOfRange
        }
        MirrorError::NotYet(_) => true,
        MirrorError::Destination(error) => matches!(
            error.code(),
            Some(
                ErrorCode::NotLeader
                    | ErrorCode::NoLeader
                    | ErrorCode::ReplicaBehind
                    | ErrorCode::Overloaded
                    | ErrorCode::ConditionFailed
                    | ErrorCode::OffsetOutOfRange
                    | ErrorCode::BatchTooLarge
            )
        ),
        _ => false,
    };
    match error {
        _ if is_routine => tracing::debug!(%at, %error, "the mirror is retrying a partition"),
        MirrorError::Unreachable { .. } | MirrorError::Unusable(_) => mirror.warn("source", error),
        _ => mirror.warn(&format!("topic {}", at.topic), error),
    }
    if is_routine || error.may_pass() { RETRY_PAUSE } else { mirror.options.intervals.stopped }
}

impl Copier {
    pub(super) fn take(&mut self, outcome: CallOutcome) {
        match outcome {
            CallOutcome::Checked(generation, partitions, verdicts) => {
                self.checks -= 1;
                let verdicts = one_for_each(verdicts, partitions.len());
                for (at, verdict) in partitions.iter().zip(verdicts) {
                    self.take_check(at, generation, verdict);
                }
            }
            CallOutcome::Fetched(address, partitions, outcomes) => {
                let outcomes = one_for_each(outcomes, partitions.len());
                let sizes = outcomes.iter().flatten().map(|fetched| fetched.records.len());
                self.count_fetch(address, sizes.sum());
                for ((at, generation), outcome) in partitions.iter().zip(outcomes) {
                    self.take_fetch(at, *generation, outcome);
                }
            }
            CallOutcome::Imported(at, generation, import, outcome) => {
                self.imports -= 1;
                self.import_bytes -= import.bytes;
                self.take_import(&at, generation, import, outcome);
            }
        }
    }

    fn take_check(&mut self, at: &TopicPartition, generation: u64, verdict: Result<CheckVerdict>) {
        let is_waiting = |partition: &&mut CopiedPartition| matches!(partition.phase, CopyPhase::Checking(own) if own == generation);
        let Some(partition) = self.partitions.get_mut(at).filter(is_waiting) else { return };
        let stopped = self.mirror.options.intervals.stopped;
        let after = |pause| CopyPhase::Unchecked(Instant::now() + pause);
        partition.phase = match verdict {
            Ok(CheckVerdict::Copy(end, checked)) => {
                CopyPhase::Copying(Box::new(PartitionCopy::new(generation, end, checked, stopped)))
            }
            Ok(CheckVerdict::Replaced { end, problem, source_end }) => {
                let mut copy =
                    PartitionCopy::new(generation, end, Continuity::Broken(problem), stopped);
                copy.replaced_end = Some(source_end);
                CopyPhase::Copying(Box::new(copy))
            }
            Ok(CheckVerdict::Stopped) => after(stopped),
            Ok(CheckVerdict::Gone) => return drop(self.partitions.remove(at)),
            Err(error) => after(pause_after(&self.mirror, at, &error)),
        };
    }

    fn count_fetch(&mut self, address: Arc<str>, bytes: usize) {
        let now = Instant::now();
        self.fetching.remove(&address);
        if bytes < SMALL_FETCH {
            self.resting.insert(address, now + TICK / 2);
        }
        if let Some(rate) = self.mirror.options.bytes_per_second {
            let cost = Duration::from_micros(bytes as u64 * 1_000_000 / rate);
            self.fetch_due = self.fetch_due.max(now) + cost;
        }
    }

    fn take_fetch(&mut self, at: &TopicPartition, generation: u64, outcome: Result<Fetched>) {
        let known = self.partitions.get(at);
        let highest_start =
            known.map_or(0, |known| self.mirror.highest_start(&known.topic, at.partition));
        let Some(copy) = copy_of(&mut self.partitions, at, generation) else { return };
        copy.highest_start = highest_start;
        let intervals = self.mirror.options.intervals;
        let problem = match outcome {
            Ok(fetched) => copy.take(fetched, self.entry_bytes, intervals.idle_import).err(),
            Err(error) => {
                copy.end(pause_after(&self.mirror, at, &error));
                lasting(&error)
            }
        };
        if let Some(problem) = problem {
            warn_of(&self.mirror, &at.topic, at.partition, copy.queue.end(), problem);
            copy.stop(problem, intervals.stopped);
        }
    }

    fn take_import(
        &mut self,
        at: &TopicPartition,
        generation: u64,
        import: PendingImport,
        outcome: Result<(), Error>,
    ) {
        let Some(copy) = copy_of(&mut self.partitions, at, generation) else { return };
        copy.is_importing = false;
        let Err(error) = outcome else {
            copy.failures = 0;
            return;
        };
        let refusal = error.server_error().cloned();
        // The topic may have been promoted or deleted, which the next check finds out.
        // Only the refusal of a full tenant names a limit, and that one deserves a warning.
        let is_full = refusal.as_ref().is_some_and(|refusal| refusal.limit.is_some());
        let is_changed = (error.is(ErrorCode::PolicyViolation) && !is_full)
            || error.is(ErrorCode::TopicNotFound);
        let error = MirrorError::from(error);
        let pause =
            if is_changed { 4 * RETRY_PAUSE } else { pause_after(&self.mirror, at, &error) };
        if error.may_pass() {
            let wanted = refusal.map_or(Duration::ZERO, |refusal| refusal.retry_after);
            copy.import_due = Instant::now() + if wanted.is_zero() { pause } else { wanted };
            copy.queue.put_back(import);
            copy.failures += 1;
            // A partition without a leader must not keep the buffer from all others.
            if copy.failures > MOST_FAILURES {
                self.restart(at, pause);
            }
            return;
        }
        let too_large = refusal.filter(|refusal| refusal.code == ErrorCode::BatchTooLarge);
        if let Some(limit) = too_large.and_then(|refusal| usize::try_from(refusal.limit?).ok()) {
            self.entry_bytes = self.entry_bytes.min(limit.saturating_sub(ENTRY_SLACK));
        }
        self.restart(at, pause);
    }

    /// Drops what is queued for a partition, and has it checked after a pause.
    fn restart(&mut self, at: &TopicPartition, pause: Duration) {
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.phase = CopyPhase::Unchecked(Instant::now() + pause);
        }
    }
}

/// Gives each item of a call the failure of the whole call, if it has failed.
fn one_for_each<T>(outcomes: Result<Vec<Result<T>>>, count: usize) -> Vec<Result<T>> {
    outcomes.unwrap_or_else(|error| (0..count).map(|_| Err(error.clone())).collect())
}
