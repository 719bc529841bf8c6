//! Copies the records of all partitions in one loop, which starts calls and takes their outcomes.
//! Each broker has one fetch in flight, and each partition one import. After any failure but a busy
//! destination, a partition is checked again and goes on where the destination says that it ends.
//!
//! | file | owns |
//! |---|---|
//! | `check` | where a partition ends, and whether its source continues it |
//! | `partition` | the state of a partition between two checks |
//! | `calls` | which calls to start next |
//! | `outcomes` | what their outcomes change |

mod calls;
mod check;
mod outcomes;
mod partition;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use waymark_client_core::TopicPartition;
use waymark_proto::v1 as wire;

use self::check::CheckVerdict;
use self::partition::PartitionCopy;
use crate::batches::PendingImport;
use crate::context::{Mirror, id_of, name_of};
use crate::error::Result;
use crate::source::Fetched;

/// The loop wakes at least so often, for whatever has become due.
const TICK: Duration = Duration::from_millis(20);
/// What an entry needs besides its batches: its own fields, and the fillers of a gap.
const ENTRY_SLACK: usize = 4 << 10;
/// The largest batch of a partition.
const LARGEST_BATCH: usize = 16 << 20;

/// The topics that a mirror fills.
pub(crate) type FilledTopics = Vec<Arc<wire::MirrorTopic>>;

#[derive(Debug)]
enum CopyPhase {
    /// The next check is due at this time.
    Unchecked(Instant),
    /// The check of this generation is running.
    Checking(u64),
    Copying(Box<PartitionCopy>),
}

#[derive(Debug)]
struct CopiedPartition {
    topic: Arc<wire::MirrorTopic>,
    phase: CopyPhase,
}

/// The outcome of a call. Each names the generations that it belongs to.
enum CallOutcome {
    Checked(u64, Vec<TopicPartition>, Result<Vec<Result<CheckVerdict>>>),
    Fetched(Arc<str>, Vec<(TopicPartition, u64)>, Result<Vec<Result<Fetched>>>),
    Imported(TopicPartition, u64, PendingImport, waymark_client_core::Result<()>),
}

struct Copier {
    mirror: Arc<Mirror>,
    partitions: BTreeMap<TopicPartition, CopiedPartition>,
    calls: JoinSet<CallOutcome>,
    last_generation: u64,
    /// The number of checks in flight.
    checks: usize,
    /// The brokers with a fetch in flight.
    fetching: BTreeSet<Arc<str>>,
    /// The brokers whose last fetch has returned little, with the time of their next one.
    resting: BTreeMap<Arc<str>, Instant>,
    /// The limit of the rate allows no fetch before this time.
    fetch_due: Instant,
    /// The number and the bytes of the imports in flight.
    imports: usize,
    import_bytes: usize,
    /// The most bytes of batches in an entry, as far as the destination has said.
    entry_bytes: usize,
}

/// Copies the records of these topics for as long as it is polled.
pub(crate) async fn run(mirror: Arc<Mirror>, mut topics: watch::Receiver<FilledTopics>) {
    let mut copier = Copier {
        mirror,
        partitions: BTreeMap::new(),
        calls: JoinSet::new(),
        last_generation: 0,
        checks: 0,
        fetching: BTreeSet::new(),
        resting: BTreeMap::new(),
        fetch_due: Instant::now(),
        imports: 0,
        import_bytes: 0,
        entry_bytes: LARGEST_BATCH,
    };
    loop {
        copier.start_calls();
        let mut ended = tokio::select! {
            biased;
            Ok(()) = topics.changed() => {
                copier.set_topics(&topics.borrow_and_update());
                None
            }
            Some(ended) = copier.calls.join_next() => Some(ended),
            () = sleep(TICK) => None,
        };
        while let Some(outcome) = ended {
            match outcome {
                Ok(outcome) => copier.take(outcome),
                // Its partitions would wait for ever.
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                Err(_) => return,
            }
            ended = copier.calls.try_join_next();
        }
    }
}

impl Copier {
    /// Keeps the partitions of these topics as they are, and adds those that are new.
    fn set_topics(&mut self, topics: &FilledTopics) {
        let mut known = std::mem::take(&mut self.partitions);
        for topic in topics {
            let name: Arc<str> = name_of(topic).into();
            for number in 0..topic.partition_count {
                let at = TopicPartition::new(Arc::clone(&name), number);
                let same = known.remove(&at).filter(|known| {
                    known.topic.link == topic.link && id_of(&known.topic) == id_of(topic)
                });
                let phase = same.map_or(CopyPhase::Unchecked(Instant::now()), |same| same.phase);
                self.partitions.insert(at, CopiedPartition { topic: Arc::clone(topic), phase });
            }
        }
    }
}
