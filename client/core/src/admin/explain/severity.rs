//! How much a finding matters.

/// The severity of a finding. The most severe sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize), serde(rename_all = "snake_case"))]
pub enum Severity {
    /// Records are lost or not read.
    Urgent,
    /// Processing is repeated or slow, and needs attention.
    Warning,
    /// For information only.
    Note,
}
