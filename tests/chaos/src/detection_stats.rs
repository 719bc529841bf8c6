//! Counts the files corrupted in a run and the damaged ranges that nodes reported, and decides
//! whether damage went undetected. The runner waits for the repair.

use std::collections::BTreeMap;
use std::fmt;

use super::cluster::ChaosCluster;
use super::faults::Rotten;
use super::metrics::{page, value};
use super::rot::Kind;

/// The counters of damage found since a node started: in segments and checkpoints, and in the
/// journal.
const FOUND: [&str; 2] = ["waymark_damaged_ranges_total", "waymark_journal_damaged_parts_total"];

/// The totals of a run.
#[derive(Debug, Default)]
pub(super) struct DetectionStats {
    flipped: BTreeMap<Kind, usize>,
    /// The number of faults that corrupted segments; `unseen` counts those that no node detected.
    strikes: usize,
    unseen: usize,
    found: u64,
}

/// Each node's damage count before a fault.
#[derive(Debug)]
pub(super) struct Before(BTreeMap<u32, u64>);

/// Scrapes each node's damage count. An unresponsive node counts as zero.
async fn found(cluster: &ChaosCluster) -> BTreeMap<u32, u64> {
    let mut found = BTreeMap::new();
    for node in cluster.nodes() {
        let page = page(cluster.metrics(node)).await.unwrap_or_default();
        found.insert(node, FOUND.iter().filter_map(|name| value(&page, name)).sum());
    }
    found
}

impl Before {
    pub(super) async fn scrape(cluster: &ChaosCluster) -> Self {
        Self(found(cluster).await)
    }
}

impl DetectionStats {
    /// Records the corruption injected since `before`. Call it once the cluster has recovered.
    pub(super) async fn note_damage(
        &mut self,
        cluster: &ChaosCluster,
        before: &Before,
        rotten: &Rotten,
    ) {
        let now = found(cluster).await;
        // A node that was killed meanwhile counts from zero.
        let more = |(node, now): (&u32, &u64)| {
            let before = before.0.get(node).copied().unwrap_or(0);
            now.checked_sub(before).unwrap_or(*now)
        };
        self.record(rotten, now.iter().map(more).sum());
    }

    fn record(&mut self, rotten: &Rotten, found: u64) {
        self.found += found;
        let mut segments = 0;
        for (kind, files) in rotten.0.values().flatten() {
            *self.flipped.entry(*kind).or_default() += files;
            let holds_records = matches!(kind, Kind::Segments | Kind::Rows | Kind::Bodies);
            segments += if holds_records { *files } else { 0 };
        }
        if segments > 0 {
            self.strikes += 1;
            self.unseen += usize::from(found == 0);
        }
    }

    /// Reports a violation if no segment corruption was ever detected. A single one may go
    /// unnoticed: the data may be rewritten from the journal, or deleted, before it is read.
    pub(super) fn unseen_damage(&self) -> Option<String> {
        let all = self.strikes > 0 && self.unseen == self.strikes;
        all.then(|| format!("no node found any damage: {self}"))
    }
}

impl fmt::Display for DetectionStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bits flipped in ")?;
        for (kind, files) in &self.flipped {
            write!(f, "{files} {}, ", kind.name())?;
        }
        let Self { found, strikes, unseen, .. } = self;
        write!(f, "{found} damaged places found; ")?;
        write!(f, "after {} of {strikes} strikes at segments", strikes - unseen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rotten(kind: Kind) -> Rotten {
        Rotten([(1, [(kind, 2)].into())].into())
    }

    #[test]
    fn damage_to_segments_that_nobody_ever_found_is_told() {
        let mut stats = DetectionStats::default();
        assert_eq!(stats.unseen_damage(), None);
        stats.record(&rotten(Kind::Checkpoints), 0);
        assert_eq!(stats.unseen_damage(), None);
        stats.record(&rotten(Kind::Segments), 0);
        let reported = stats.unseen_damage().unwrap();
        assert!(reported.contains("2 segments, 2 checkpoints, 0 damaged places"), "{reported}");
        stats.record(&rotten(Kind::Segments), 3);
        assert_eq!(stats.unseen_damage(), None);
        assert!(
            stats.to_string().ends_with("3 damaged places found; after 1 of 2 strikes at segments")
        );
    }
}
