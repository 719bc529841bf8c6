//! The long polls in flight for a node's idle readers, so that others at the same positions can
//! wait for their ends. Makes no call.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;
use waymark_proto::ids::{NodeId, TopicPartition};

/// A leader, and sorted positions.
type PollKey = (NodeId, Vec<(TopicPartition, i64)>);

/// Each channel closes with its poll, and holds whether that was answered.
#[derive(Debug, Clone, Default)]
pub(crate) struct IdlePolls(Arc<Mutex<BTreeMap<PollKey, watch::Receiver<bool>>>>);

/// The entry of the reader that polls.
#[derive(Debug)]
pub(crate) struct OwnPoll {
    polls: IdlePolls,
    key: PollKey,
    is_answered: watch::Sender<bool>,
}

/// The poll of another reader.
#[derive(Debug)]
pub(crate) struct OtherPoll(watch::Receiver<bool>);

impl IdlePolls {
    pub(crate) fn enter(
        &self,
        leader: NodeId,
        mut positions: Vec<(TopicPartition, i64)>,
    ) -> Result<OwnPoll, OtherPoll> {
        positions.sort_unstable();
        match self.0.lock().entry((leader, positions)) {
            Entry::Occupied(other) => Err(OtherPoll(other.get().clone())),
            Entry::Vacant(free) => {
                let (is_answered, receiver) = watch::channel(false);
                let key = free.key().clone();
                free.insert(receiver);
                Ok(OwnPoll { polls: self.clone(), key, is_answered })
            }
        }
    }
}

impl OwnPoll {
    pub(crate) fn is_awaited(&self) -> bool {
        // The table has a receiver too.
        self.is_answered.receiver_count() > 1
    }

    pub(crate) fn note_answered(self) {
        self.is_answered.send_replace(true);
    }
}

impl Drop for OwnPoll {
    fn drop(&mut self) {
        self.polls.0.lock().remove(&self.key);
    }
}

impl OtherPoll {
    /// Waits for its end. Returns `false` if its reader has given it up.
    pub(crate) async fn await_answer(mut self) -> bool {
        self.0.wait_for(|is_answered| *is_answered).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use waymark_proto::ids::PartitionId;

    use super::*;

    #[test]
    fn readers_at_the_same_positions_learn_how_the_one_poll_has_ended() {
        let polls = IdlePolls::default();
        let at = |number| TopicPartition { partition: PartitionId(number), ..Default::default() };
        let enter = |positions: [(i32, i64); 2]| {
            polls.enter(NodeId(1), positions.map(|(number, offset)| (at(number), offset)).into())
        };
        let first = enter([(0, 5), (1, 7)]).unwrap();
        assert!(enter([(0, 5), (1, 8)]).is_ok() && !first.is_awaited());
        let second = enter([(1, 7), (0, 5)]).unwrap_err();
        assert!(first.is_awaited());
        drop(first);
        assert_eq!(second.await_answer().now_or_never(), Some(false));

        let next = enter([(0, 5), (1, 7)]).unwrap();
        let waiting = enter([(0, 5), (1, 7)]).unwrap_err();
        next.note_answered();
        assert_eq!(waiting.await_answer().now_or_never(), Some(true));
        assert!(polls.0.lock().is_empty());
    }
}
