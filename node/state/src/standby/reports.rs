//! Keeps the last report of each mirror, so that nodes can tell its problems after its process has
//! died.

use super::{Pairing, PairingKey};

/// The most mirrors whose reports a catalog keeps.
const MOST_REPORTS: usize = 64;

/// What only a mirror's process knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MirrorReport {
    /// The name that the mirror's topics have.
    pub mirror_name: String,
    /// The source's cluster id.
    pub source_cluster_id: String,
    /// Whether offsets wait for cuts.
    pub is_consistent: bool,
    /// The time of the first such report, Unix ms.
    pub first_ms: i64,
    /// The time of this one.
    pub time_ms: i64,
    /// When the last cut began whose offsets are all imported.
    pub cut_ms: Option<i64>,
    /// What is not copied, and why.
    pub findings: Vec<MirrorFinding>,
}

/// Something that a mirror does not copy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MirrorFinding {
    /// The value of a `MirrorFindingKind`.
    pub kind: i32,
    /// The topic that it is about; may be empty.
    pub topic: String,
    /// The group that it is about; may be empty.
    pub group: String,
    /// The cause and the cure.
    pub text: String,
}

impl MirrorReport {
    /// Returns the age of the last cut, or the time for which the first has been due.
    #[must_use]
    pub fn offsets_age_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.cut_ms.unwrap_or(self.first_ms)).max(0)
    }
}

impl Pairing {
    /// Replaces a mirror's report. A process that has just started knows of no cut, so the last
    /// one stays.
    pub(crate) fn store_report(&mut self, mut report: MirrorReport, time_ms: i64) {
        let key = (report.source_cluster_id.clone(), report.mirror_name.clone());
        let old = self.reports.remove(&key).filter(|old| old.is_consistent == report.is_consistent);
        report.time_ms = time_ms;
        report.first_ms = old.as_ref().map_or(time_ms, |old| old.first_ms);
        // A cut in the future stems from a wrong clock.
        let old_cut = old.and_then(|old| old.cut_ms).map(|cut_ms| cut_ms.min(time_ms));
        report.cut_ms = report.cut_ms.max(old_cut);
        if self.reports.len() >= MOST_REPORTS {
            let oldest = self.reports.iter().min_by_key(|(_, other)| other.time_ms);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                self.reports.remove(&oldest);
                self.dirty.insert(PairingKey::Report(oldest));
            }
        }
        self.dirty.insert(PairingKey::Report(key.clone()));
        self.reports.insert(key, report);
    }

    pub(crate) fn forget_reports(&mut self) {
        self.dirty.extend(std::mem::take(&mut self.reports).into_keys().map(PairingKey::Report));
    }
}
