//! Adds a share group of each library to the run.
//!
//! | file | owns |
//! |---|---|
//! | `workload`, `history` | what the share consumers do, and what they were told |
//! | `operator` | the groups' settings, their start offsets and their dead letters |
//! | `judge` | the verdicts |

pub(super) mod history;
pub(super) mod judge;
pub(super) mod operator;
#[cfg(test)]
mod tests;
pub(super) mod workload;
