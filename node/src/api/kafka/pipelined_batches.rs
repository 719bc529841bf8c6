//! Links each idempotent batch of a connection to the one before it. A batch that fails leaves a
//! gap in the sequence, so the state refuses the next one as out of order. That error is fatal in
//! librdkafka and costs Java an epoch. If the client may retry the first batch, the next one
//! therefore gets the same error code.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use waymark_proto::ids::TopicPartition;

use super::error_codes::{is_retriable_produce, is_sequence_gap};
use crate::state::batch::{BatchHeader, BatchSequence};
use crate::state::producer::forward;

/// Partitions that one connection tracks; one more evicts another.
const MOST: usize = 4_096;

/// The last idempotent batch that a connection sent to each partition.
#[derive(Debug, Default)]
pub(super) struct PipelinedBatches(Mutex<BTreeMap<TopicPartition, LastBatch>>);

#[derive(Debug)]
struct LastBatch {
    sequence: BatchSequence,
    code: oneshot::Receiver<i16>,
}

/// Receives the error code of the preceding batch, and sends this batch's code to the next.
pub(super) struct BatchLink {
    preceding: Option<oneshot::Receiver<i16>>,
    next: oneshot::Sender<i16>,
}

impl PipelinedBatches {
    /// Links a batch to its predecessor; call in arrival order. Returns `None` if not idempotent.
    pub(super) fn link(&self, at: TopicPartition, batch: &[u8]) -> Option<BatchLink> {
        let sequence = BatchHeader::read(batch)?.sequence?;
        let (next, code) = oneshot::channel();
        let mut all = self.0.lock();
        if all.len() >= MOST && !all.contains_key(&at) {
            all.pop_first();
        }
        let last = all.insert(at, LastBatch { sequence, code });
        // A client that gave up on a batch and retries only the next one must get the gap error.
        let preceding = last.filter(|last| follows(sequence, last.sequence)).map(|last| last.code);
        Some(BatchLink { preceding, next })
    }
}

fn follows(batch: BatchSequence, last: BatchSequence) -> bool {
    batch.producer_id == last.producer_id
        && batch.epoch == last.epoch
        && batch.first == forward(last.first, last.count.into())
}

impl BatchLink {
    /// The code that the client gets for a batch whose own outcome is `code`.
    pub(super) async fn resolve(self, mut code: i16) -> i16 {
        if is_sequence_gap(code)
            && let Some(preceding) = self.preceding
        {
            code = preceding.await.ok().filter(|code| is_retriable_produce(*code)).unwrap_or(code);
        }
        // The next batch may have its outcome already.
        let _ = self.next.send(code);
        code
    }
}
