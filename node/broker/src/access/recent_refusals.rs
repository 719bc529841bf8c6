//! Decides which refusals of one window get a line in the audit log, and counts the others by their
//! source: a principal, or the address of a caller that has none. Never reads a clock.

use std::collections::{BTreeMap, BTreeSet};

/// The most lines about one source, so that its flood hides nobody else's refusals.
const LINES_OF_A_SOURCE: usize = 1_000;
/// The most lines about all sources, and so the most sources that are counted apart.
const LINES: usize = 10_000;
/// The source of the refusals that a full window cannot count apart.
const OTHERS: &str = "others";

#[derive(Debug, Default)]
struct SourceRefusals {
    /// The fingerprints of the refusals that have a line.
    logged: BTreeSet<u64>,
    repeats: u64,
    dropped: u64,
}

#[derive(Debug, Default)]
pub(super) struct RecentRefusals {
    sources: BTreeMap<String, SourceRefusals>,
    lines: usize,
}

impl RecentRefusals {
    /// Returns whether a refusal gets a line, and counts it if not.
    pub(super) fn admit(&mut self, source: &str, fingerprint: u64) -> bool {
        let is_full = self.lines >= LINES;
        let source = if is_full && !self.sources.contains_key(source) { OTHERS } else { source };
        let refusals = self.sources.entry(source.to_owned()).or_default();
        if refusals.logged.contains(&fingerprint) {
            refusals.repeats += 1;
            return false;
        }
        if is_full || refusals.logged.len() >= LINES_OF_A_SOURCE {
            refusals.dropped += 1;
            return false;
        }
        self.lines += 1;
        refusals.logged.insert(fingerprint)
    }

    /// Returns the number of each source's refusals that were dropped since the last call.
    pub(super) fn take_dropped(&mut self) -> Vec<(String, u64)> {
        let floods = self.sources.iter_mut().filter(|(_, refusals)| refusals.dropped > 0);
        floods
            .map(|(source, refusals)| (source.clone(), std::mem::take(&mut refusals.dropped)))
            .collect()
    }

    /// Returns the number of each source's refusals that were merged into an earlier line.
    pub(super) fn repeats(&self) -> impl Iterator<Item = (&str, u64)> {
        let counts = self.sources.iter().map(|(source, all)| (source.as_str(), all.repeats));
        counts.filter(|(_, repeats)| *repeats > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refusal_is_logged_or_counted_and_a_flood_hides_no_other_source() {
        let mut refusals = RecentRefusals::default();
        let logged = (0..1_500).chain(0..7).filter(|cause| refusals.admit("User:a", *cause));
        assert_eq!(logged.count(), LINES_OF_A_SOURCE);
        assert!(refusals.admit("User:b", 0));
        assert_eq!(refusals.take_dropped(), [("User:a".to_owned(), 500)]);
        assert_eq!(refusals.take_dropped(), []);
        assert_eq!(Vec::from_iter(refusals.repeats()), [("User:a", 7)]);
    }

    #[test]
    fn a_flood_of_many_sources_is_counted_in_bounded_memory() {
        let mut refusals = RecentRefusals::default();
        let logged = (0..LINES + 30).filter(|source| refusals.admit(&source.to_string(), 0));
        assert_eq!(logged.count(), LINES);
        assert_eq!(refusals.take_dropped(), [(OTHERS.to_owned(), 30)]);
        assert_eq!(refusals.sources.len(), LINES + 1);
    }
}
