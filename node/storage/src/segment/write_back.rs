//! Divides the write-back of short runs into steps. A whole-disk sync would queue them all at once,
//! and the journal's syncs would wait behind them for seconds. Never touches a file.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use waymark_node_base::mutants;
use waymark_proto::ids::ReplicaKey;

use super::key::SegmentKey;
use crate::disk::FileRange;

/// The short runs of a node that were written since its last whole-disk sync, joined by segment.
#[derive(Debug, Default)]
pub(super) struct ShortRuns(Mutex<BTreeMap<(ReplicaKey, SegmentKey), FileRange>>);

impl ShortRuns {
    pub(super) fn add(&self, segment: (ReplicaKey, SegmentKey), run: FileRange) {
        let end = run.bytes.end;
        self.0.lock().entry(segment).or_insert(run).bytes.end = end;
    }

    /// Forgets all runs, for a whole-disk sync that begins.
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Takes the segments whose runs add up to `least` bytes, in steps of about `step` bytes.
    pub(super) fn take_steps(&self, least: u64, step: u64) -> Vec<Vec<FileRange>> {
        let (mut steps, mut ranges, mut bytes) = (Vec::new(), Vec::new(), 0);
        self.0.lock().retain(|_, run| {
            if run.len() < least {
                return true;
            }
            bytes += run.len();
            ranges.push(run.clone());
            if bytes >= step && !mutants::planted!("written-back-at-once") {
                steps.push(std::mem::take(&mut ranges));
                bytes = 0;
            }
            false
        });
        steps.extend((!ranges.is_empty()).then_some(ranges));
        steps
    }
}
