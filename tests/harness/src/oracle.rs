//! Judges a history by every promise in the table. A pure function of the history: it never runs
//! anything.

use std::fmt;

use crate::history::Event;
use crate::invariants::TABLE;

/// A promise that was broken, and the evidence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The promise's id.
    pub id: &'static str,
    /// A description of the violation in the history.
    pub evidence: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.id, self.evidence)
    }
}

/// Promises that must hold for every prefix of a history.
const AT_EVERY_MOMENT: &[&str] = &[
    "G2", "G4e", "G6", "G10", "G10e", "G12", "G12b", "G12c", "G12d", "G12e", "G12f", "G12g",
    "G12h", "S36b",
];

/// Returns the violations of an unfinished run. Skips promises that need the final state.
pub(crate) fn judge_unfinished(events: &[Event]) -> Vec<Violation> {
    let mut broken = judge(events);
    broken.retain(|violation| AT_EVERY_MOMENT.contains(&violation.id));
    broken
}

/// Returns all violations, in table order.
#[must_use]
pub fn judge(events: &[Event]) -> Vec<Violation> {
    let broken = TABLE.iter().flat_map(|invariant| {
        let evidence = (invariant.check)(events);
        evidence.into_iter().map(|evidence| Violation { id: invariant.id, evidence })
    });
    broken.collect()
}
