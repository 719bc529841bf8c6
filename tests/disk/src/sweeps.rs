//! Sizes the long sweeps over seeds and crash points. They are too slow without optimisation, so a
//! plain `cargo test` tries a sample, and `tests/cluster.sh` tries every case.

/// The alias `cargo test-cluster` sets this variable.
const WHOLE_SWEEPS: &str = "WAYMARK_WHOLE_SWEEPS";
/// A sample has one case of this many.
const SAMPLE_DIVISOR: u64 = 10;

/// Returns the number by which this run divides the cases of a sweep.
#[must_use]
pub fn divisor() -> u64 {
    if std::env::var_os(WHOLE_SWEEPS).is_some() { 1 } else { SAMPLE_DIVISOR }
}

/// Returns how many of a sweep's cases this run tries.
#[must_use]
pub fn sample(cases: u64) -> u64 {
    cases / divisor()
}
