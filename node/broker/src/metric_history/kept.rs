//! Chooses the topics or groups whose series a node keeps. While there is room, all are kept.
//! After that, one that a caller asks for replaces the one that was asked for least recently.

use std::collections::{BTreeMap, BTreeSet};

use super::series::Series;
use crate::admin::Metric;

/// The most topics, groups, and outcomes of share groups. Together they take 16 MB.
const MOST_SERIES: usize = 500;

#[derive(Debug)]
pub(super) struct KeptSeries<const N: usize> {
    pub(super) series: Series<N>,
    /// The time of the first sample, if the subject had nothing to measure before it.
    pub(super) idle_until_ms: Option<i64>,
    /// The number of the last request for it; 0 if there was none.
    requested: u64,
}

#[derive(Debug)]
pub(super) struct KeptSubjects<K, const N: usize> {
    kept: BTreeMap<K, KeptSeries<N>>,
    /// The subjects without a series that callers have asked for since the last samples.
    wanted: BTreeSet<K>,
    requests: u64,
}

impl<K, const N: usize> Default for KeptSubjects<K, N> {
    fn default() -> Self {
        Self { kept: BTreeMap::new(), wanted: BTreeSet::new(), requests: 0 }
    }
}

impl<K: Ord + Clone, const N: usize> KeptSubjects<K, N> {
    /// Adds a sample, if the subject is kept or gets room. `is_new` says that it was idle so far.
    pub(super) fn add(
        &mut self,
        subject: &K,
        is_new: bool,
        time_ms: i64,
        (metrics, sample): ([Metric; N], [f32; N]),
    ) {
        if !self.kept.contains_key(subject) {
            let is_wanted = self.wanted.remove(subject);
            if self.kept.len() >= MOST_SERIES {
                let oldest = is_wanted.then(|| self.kept.iter().min_by_key(|(_, it)| it.requested));
                let Some(oldest) = oldest.flatten().map(|(key, _)| key.clone()) else { return };
                self.kept.remove(&oldest);
            }
            let requested = if is_wanted { self.requests } else { 0 };
            let (series, idle_until_ms) = (Series::default(), is_new.then_some(time_ms));
            self.kept.insert(subject.clone(), KeptSeries { series, idle_until_ms, requested });
        }
        if let Some(kept) = self.kept.get_mut(subject) {
            kept.series.add(time_ms, metrics, sample);
        }
    }

    pub(super) fn has_series(&self, subject: &K) -> bool {
        self.kept.contains_key(subject)
    }

    /// Ends a round of samples, and forgets the subjects that have had none for a day.
    pub(super) fn end_round(&mut self, now_ms: i64) {
        self.wanted.clear();
        self.kept.retain(|_, it| !it.series.has_expired(now_ms));
    }

    /// Returns a subject's series, and sees that it has one from now on.
    pub(super) fn request(&mut self, subject: &K) -> Option<&KeptSeries<N>> {
        self.requests += 1;
        let Some(kept) = self.kept.get_mut(subject) else {
            if self.wanted.len() < MOST_SERIES {
                self.wanted.insert(subject.clone());
            }
            return None;
        };
        kept.requested = self.requests;
        Some(kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requested_subject_replaces_the_one_that_was_requested_least_recently() {
        let mut subjects = KeptSubjects::default();
        let round = |subjects: &mut KeptSubjects<usize, 1>| {
            for subject in 0..600 {
                subjects.add(&subject, false, 0, ([Metric::LagRecords], [1.0]));
            }
            subjects.end_round(0);
        };
        round(&mut subjects);
        assert!(subjects.request(&0).is_some() && subjects.request(&599).is_none());
        round(&mut subjects);
        assert_eq!(subjects.kept.len(), MOST_SERIES);
        assert_eq!(
            [0, 1, 598, 599].map(|it| subjects.kept.contains_key(&it)),
            [true, false, false, true]
        );
    }
}
