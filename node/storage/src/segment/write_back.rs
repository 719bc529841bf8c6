//! Divides the write-back of short runs into steps. A whole-disk sync would queue them all at once,
//! and the journal's syncs would wait behind them for seconds. Never touches a file.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use waymark_proto::ids::ReplicaKey;

use super::key::SegmentKey;
use crate::disk::FileRange;
use crate::write_limit::WriteLimit;

/// On a fast disk, a step grows to this many times its first size. It must outgrow a flush, or the
/// journal gets most of a busy disk, and leaves a backlog of seconds to the checkpoint.
const GROWTH: usize = 16;
/// A step that has grown should take no longer than this, which is below an election timeout.
const TARGET: Duration = Duration::from_millis(400);

/// The short runs of a node that were written since its last whole-disk sync, joined by segment.
#[derive(Debug)]
pub(super) struct ShortRuns {
    runs: Mutex<BTreeMap<(ReplicaKey, SegmentKey), FileRange>>,
    step: Mutex<WriteLimit>,
}

impl ShortRuns {
    pub(super) fn new(first_step: usize) -> Self {
        let step = WriteLimit::new(first_step..=first_step.saturating_mul(GROWTH), TARGET);
        Self { runs: Mutex::default(), step: Mutex::new(step) }
    }

    pub(super) fn add(&self, segment: (ReplicaKey, SegmentKey), run: FileRange) {
        let end = run.bytes.end;
        self.runs.lock().entry(segment).or_insert(run).bytes.end = end;
    }

    /// Forgets all runs, for a whole-disk sync that begins.
    pub(super) fn clear(&self) {
        self.runs.lock().clear();
    }

    /// Takes the segments whose runs add up to `least` bytes.
    pub(super) fn take(&self, least: u64) -> VecDeque<FileRange> {
        let mut taken = VecDeque::new();
        self.runs.lock().retain(|_, run| {
            taken.extend((run.len() >= least).then(|| run.clone()));
            run.len() < least
        });
        taken
    }

    /// Removes the ranges of the next step from those that were taken.
    pub(super) fn next_step(&self, taken: &mut VecDeque<FileRange>) -> Option<Vec<FileRange>> {
        let (limit, mut bytes) = (self.step.lock().now() as u64, 0);
        let last = taken.iter().position(|run| {
            bytes += run.len();
            bytes >= limit
        });
        let count = last.map_or(taken.len(), |last| last + 1);
        (count > 0).then(|| taken.drain(..count).collect())
    }

    /// Sizes the next step by the time of this one.
    pub(super) fn stepped(&self, bytes: u64, took: Duration) {
        self.step.lock().wrote(bytes, took);
    }
}
