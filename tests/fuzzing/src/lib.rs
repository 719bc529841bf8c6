//! Starts the fuzz targets. Under `cargo bolero test`, [`check!`] is bolero's own macro. In an
//! ordinary test, bolero would take its inputs from the system's randomness, so that the same
//! commit could pass and then fail. Here they follow from the variables of the property tests.

use std::fmt::Debug;

use bolero::bolero_engine::driver::cache::Cache;
use bolero::bolero_engine::driver::{self, Options};
use bolero::bolero_engine::input::cache::Driver;
use bolero::{BorrowedInput, ByteSliceGenerator, Engine, Test, TestTarget};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

/// The number of cases of a property test, unless `PROPTEST_CASES` is set.
const USUAL_CASES: u64 = 256;
/// A target usually rejects an input after a few bytes, so inputs are cheaper than cases.
const INPUTS_PER_CASE: u64 = 4;

#[cfg(fuzzing)]
pub use bolero::check;

/// Begins a fuzz target, in the way of `bolero::check!`.
#[cfg(not(fuzzing))]
#[macro_export]
macro_rules! check {
    () => {
        $crate::SeededEngine::from_environment().target()
    };
}

/// Gives a target a fixed number of inputs, which follow from a seed.
#[derive(Debug, Clone, Copy)]
pub struct SeededEngine {
    seed: u64,
    inputs: u64,
}

impl SeededEngine {
    /// Reads `PROPTEST_RNG_SEED` and `PROPTEST_CASES`.
    #[must_use]
    pub fn from_environment() -> Self {
        let number = |name| std::env::var(name).ok().and_then(|value| value.parse().ok());
        Self {
            seed: number("PROPTEST_RNG_SEED").unwrap_or_default(),
            inputs: INPUTS_PER_CASE * number("PROPTEST_CASES").unwrap_or(USUAL_CASES),
        }
    }

    /// Returns bolero's builder of a target, which this engine will run.
    #[must_use]
    pub fn target(self) -> TestTarget<ByteSliceGenerator, Self, BorrowedInput> {
        TestTarget::new(self)
    }
}

impl<T: Test<Value: Debug>> Engine<T> for SeededEngine {
    type Output = ();

    #[allow(clippy::panic, reason = "this is how the test fails")]
    fn run(self, mut test: T, options: Options) {
        let mut seeds = SmallRng::seed_from_u64(self.seed);
        let (mut cache, mut buffer) = (Cache::default(), Vec::new());
        for _ in 0..self.inputs {
            let seed = seeds.random();
            let randomness = || driver::Rng::new(SmallRng::seed_from_u64(seed), &options);
            buffer.clear();
            if let Err(error) = test.test(&mut Driver::new(randomness(), &mut cache, &mut buffer)) {
                buffer.clear();
                let mut again = Driver::new(randomness(), &mut cache, &mut buffer);
                let input = test.generate_value(&mut again);
                panic!("{error}\nwith PROPTEST_RNG_SEED={}, for the input {input:?}", self.seed);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::AssertUnwindSafe;

    use super::*;

    fn inputs_of(seed: u64) -> Vec<Vec<u8>> {
        let mut inputs = AssertUnwindSafe(Vec::new());
        let collected = &mut inputs;
        let target = SeededEngine { seed, inputs: 20 }.target();
        target.for_each(move |bytes: &[u8]| collected.push(bytes.to_vec()));
        inputs.0
    }

    #[test]
    fn the_seed_alone_decides_the_inputs() {
        let inputs = inputs_of(1);
        assert_eq!(inputs.len(), 20);
        assert!(inputs.iter().any(|input| *input != inputs[0]));
        assert_eq!(inputs, inputs_of(1));
        assert_ne!(inputs, inputs_of(2));
    }

    #[test]
    #[should_panic = "with PROPTEST_RNG_SEED=7, for the input true"]
    fn a_failure_reports_the_seed_and_the_input() {
        let target = SeededEngine { seed: 7, inputs: 100 }.target();
        target.with_type::<bool>().for_each(|is_set| assert!(!is_set));
    }
}
