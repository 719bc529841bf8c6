//! Rebuilds a page of aborted transactions that a backup has lost, from the batches before it.
//! Records count as committed only if their marker follows without a gap. No entry calls this.

use std::collections::BTreeMap;
use std::ops::Range;

use waymark_proto::batch::header::{ReceivedBatch, TRANSACTIONAL};
use waymark_proto::ids::TopicPartition;

use super::{AbortedTransaction, marker};
use crate::shard::ShardState;

/// A lost page, and what the log has shown of it so far.
#[derive(Debug, Default)]
pub struct LostPage {
    /// Ends at the page's marker.
    unread: Range<i64>,
    /// The first offset of each producer whose marker has not come yet.
    unended: BTreeMap<i64, i64>,
    /// Also those that end before the previous page: an earlier restore may have moved them here.
    aborted: Vec<AbortedTransaction>,
}

impl LostPage {
    /// Returns whether it has yet to see the batches of any of these offsets.
    #[must_use]
    pub fn needs(&self, offsets: &Range<i64>) -> bool {
        offsets.start.max(self.unread.start) < offsets.end.min(self.unread.end)
    }

    /// Takes the next batch that the backup still has.
    pub fn add(&mut self, batch: &ReceivedBatch) {
        let offsets = batch.base_offset..batch.last_offset() + 1;
        let producer_id = batch.header.producer_id;
        let is_stand_in = batch.header.count == 0 || (batch.is_control() && producer_id < 0);
        if is_stand_in || !self.needs(&offsets) {
            return;
        }
        if offsets.start > self.unread.start {
            self.abort_unended();
        }
        self.unread.start = offsets.end;
        if batch.is_control() {
            let marker_offset = offsets.start;
            if let Some(first_offset) = self.unended.remove(&producer_id)
                && !marker::commits(&batch.whole)
            {
                self.aborted.push(AbortedTransaction { producer_id, first_offset, marker_offset });
            }
        } else if batch.header.attributes & TRANSACTIONAL != 0 {
            self.unended.entry(producer_id).or_insert(offsets.start);
        }
    }

    /// A gap begins here, which may have held the abort marker of any producer.
    fn abort_unended(&mut self) {
        let marker_offset = self.unread.start;
        for (producer_id, first_offset) in std::mem::take(&mut self.unended) {
            self.aborted.push(AbortedTransaction { producer_id, first_offset, marker_offset });
        }
    }
}

impl ShardState {
    /// Returns the pages whose markers lie in a partition's gaps.
    #[must_use]
    pub fn lost_pages(&self, at: TopicPartition, gaps: &[Range<i64>]) -> Vec<LostPage> {
        let Some(view) = self.partition(at) else { return Vec::new() };
        // A pass leaves neither aborted records nor markers behind it.
        let start = view.compaction.map_or(0, |compaction| compaction.clean_to).max(view.log_start);
        let mut lost = Vec::new();
        for page in view.transactions.iter().flat_map(|transactions| &transactions.pages) {
            if gaps.iter().any(|gap| gap.contains(&page.marker_offset)) {
                let unread = page.first_offset.max(start)..page.marker_offset;
                lost.push(LostPage { unread, ..LostPage::default() });
            }
        }
        lost
    }

    /// Lists the transactions of a lost page in the state, once it has seen all its batches.
    pub fn replace_lost_page(&mut self, at: TopicPartition, mut lost: LostPage) {
        let partition = self.partitions.by_id.get_mut(&at);
        let Some(transactions) = partition.and_then(|own| own.transactions.as_mut()) else {
            return;
        };
        lost.abort_unended();
        transactions.pages.retain(|page| page.marker_offset != lost.unread.end);
        transactions.aborted.extend(lost.aborted);
        transactions.aborted.sort_by_key(|aborted| (aborted.marker_offset, aborted.first_offset));
        transactions.aborted.dedup();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::Partition;
    use crate::topic_config::TopicConfig;
    use crate::transactions::{AbortedPage, ProducerIdAndEpoch};

    /// Returns what is aborted in a log of one producer, whose next offset has lost its page. The
    /// letters are records, aborts, commits and fillers, and `-` is lost.
    fn rebuilt(log: &str) -> Vec<(i64, i64)> {
        let at = TopicPartition::default();
        let end = i64::try_from(log.len()).unwrap();
        let mut partition = Partition::new(TopicConfig::default().settings(1), 1);
        let page = AbortedPage { first_offset: 0, marker_offset: end };
        partition.transactions.get_or_insert_default().pages.push_back(page);
        let mut state = ShardState::new(waymark_proto::ids::ShardId(1));
        state.partitions.by_id.insert(at, partition);
        let mut lost = state.lost_pages(at, std::slice::from_ref(&(end..end + 1))).remove(0);
        for (offset, kind) in (0..).zip(log.chars()).filter(|(_, kind)| *kind != '-') {
            let producer = ProducerIdAndEpoch { id: 7, epoch: 0 };
            let mut bytes = marker::encode(producer, kind == 'c', 0, &[]);
            let mut batch = ReceivedBatch::split_from(&mut bytes, false).unwrap();
            batch.base_offset = offset;
            batch.header.count = i32::from(kind != 'f');
            if kind == 'r' {
                batch.header.attributes = TRANSACTIONAL;
            }
            lost.add(&batch);
        }
        state.replace_lost_page(at, lost);
        let (aborted, pages) =
            state.partition(at).unwrap().transactions.unwrap().aborted_in(&(0..end));
        assert_eq!(pages, []);
        aborted.iter().map(|aborted| (aborted.first_offset, aborted.marker_offset)).collect()
    }

    #[test]
    fn a_rebuilt_page_hides_all_records_but_those_whose_commit_follows_without_a_gap() {
        assert_eq!(rebuilt("rrarcr"), [(0, 2), (5, 6)]);
        assert_eq!(rebuilt("r-rc--"), [(0, 1)]);
        assert_eq!(rebuilt("rfcr-ra-"), [(0, 1), (3, 4), (5, 6)]);
    }
}
