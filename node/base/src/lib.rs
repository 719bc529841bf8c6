//! What all layers of the node share: the switch for planted bugs, marks of rare states,
//! counters, and threads for long computations. Never knows a layer.

pub mod compute;
pub mod coverage_marks;
pub mod metrics;
pub mod mutants;
pub mod refusal_log;
