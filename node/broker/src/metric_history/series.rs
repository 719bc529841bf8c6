//! The samples of one subject: 15 minutes in steps of 5 s, and 24 hours in steps of 2 minutes.
//! Steps are numbered from the Unix epoch, so those of all nodes line up. Never reads a clock.

use std::collections::VecDeque;

use crate::admin::Metric;

/// A step, and the number of steps that are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Resolution {
    pub(super) step_ms: i32,
    pub(super) steps: u16,
}

pub(super) const FINE: Resolution = Resolution { step_ms: 5_000, steps: 180 };
pub(super) const COARSE: Resolution = Resolution { step_ms: 120_000, steps: 720 };

impl Resolution {
    pub(super) fn step_at(self, time_ms: i64) -> i64 {
        time_ms.div_euclid(self.step_ms.into())
    }

    pub(super) fn span_ms(self) -> i64 {
        i64::from(self.step_ms) * i64::from(self.steps)
    }
}

/// The newest steps of one resolution. A step without a sample is NaN.
#[derive(Debug)]
struct StepSeries<const N: usize> {
    values: VecDeque<[f32; N]>,
    newest: i64,
    /// The number of known samples of each metric in the newest step.
    samples: [u8; N],
}

impl<const N: usize> StepSeries<N> {
    fn new(of: Resolution) -> Self {
        Self { values: VecDeque::with_capacity(of.steps.into()), newest: 0, samples: [0; N] }
    }

    fn add(&mut self, of: Resolution, time_ms: i64, metrics: [Metric; N], sample: [f32; N]) {
        let step = of.step_at(time_ms);
        // A clock that goes back takes the steps with it that now lie ahead.
        let ahead = usize::try_from(self.newest - step).unwrap_or(0);
        self.values.truncate(self.values.len().saturating_sub(ahead));
        let missing = match self.values.is_empty() {
            true => 1,
            false => (step - self.newest).clamp(0, of.steps.into()),
        };
        for _ in 0..missing {
            if self.values.len() == usize::from(of.steps) {
                self.values.pop_front();
            }
            self.values.push_back([f32::NAN; N]);
        }
        if std::mem::replace(&mut self.newest, step) != step {
            self.samples = [0; N];
        }
        let Some(kept) = self.values.back_mut() else { return };
        for at in (0..N).filter(|at| !sample[*at].is_nan()) {
            self.samples[at] = self.samples[at].saturating_add(1);
            kept[at] = match metrics[at] {
                _ if self.samples[at] == 1 => sample[at],
                Metric::LagRecords | Metric::LagSeconds => kept[at].max(sample[at]),
                _ => kept[at] + (sample[at] - kept[at]) / f32::from(self.samples[at]),
            };
        }
    }

    fn get(&self, step: i64) -> Option<&[f32; N]> {
        self.values.iter().nth_back(usize::try_from(self.newest.checked_sub(step)?).ok()?)
    }
}

/// The history of `N` metrics of one subject.
#[derive(Debug)]
pub(super) struct Series<const N: usize> {
    fine: StepSeries<N>,
    coarse: StepSeries<N>,
}

impl<const N: usize> Default for Series<N> {
    fn default() -> Self {
        Self { fine: StepSeries::new(FINE), coarse: StepSeries::new(COARSE) }
    }
}

impl<const N: usize> Series<N> {
    /// Adds a sample. A step keeps the mean of a rate, and the maximum of a lag.
    pub(super) fn add(&mut self, time_ms: i64, metrics: [Metric; N], sample: [f32; N]) {
        self.fine.add(FINE, time_ms, metrics, sample);
        self.coarse.add(COARSE, time_ms, metrics, sample);
    }

    /// Returns the value of the metric at a position, or NaN.
    pub(super) fn value(&self, of: Resolution, step: i64, metric: usize) -> f32 {
        let steps = if of == FINE { &self.fine } else { &self.coarse };
        steps.get(step).map_or(f32::NAN, |values| values[metric])
    }

    /// Returns whether all samples are older than a day.
    pub(super) fn has_expired(&self, now_ms: i64) -> bool {
        COARSE.step_at(now_ms) - self.coarse.newest >= COARSE.steps.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: [Metric; 2] = [Metric::ProducedBytes, Metric::LagSeconds];

    fn values(series: &Series<2>, of: Resolution, steps: std::ops::Range<i64>) -> String {
        format!("{:?}", steps.map(|step| series.value(of, step, 0)).collect::<Vec<_>>())
    }

    #[test]
    fn a_long_step_keeps_the_mean_of_a_rate_and_the_maximum_of_a_lag() {
        let mut series = Series::default();
        for (time_ms, value) in [(0, 1.0), (5_000, 8.0), (10_000, f32::NAN), (15_000, 3.0)] {
            series.add(time_ms, METRICS, [value; 2]);
        }
        assert_eq!([0, 1].map(|metric| series.value(COARSE, 0, metric)), [4.0, 8.0]);
        assert_eq!(values(&series, FINE, 0..5), "[1.0, 8.0, NaN, 3.0, NaN]");
    }

    #[test]
    fn a_clock_that_jumps_leaves_gaps_and_never_grows_a_series() {
        let mut series = Series::default();
        for (time_ms, value) in [(50_000, 1.0), (65_000, 2.0), (55_000, 3.0)] {
            series.add(time_ms, METRICS, [value; 2]);
        }
        assert_eq!(values(&series, FINE, 9..14), "[NaN, 1.0, 3.0, NaN, NaN]");
        series.add(i64::MAX, METRICS, [4.0; 2]);
        assert_eq!((series.fine.values.len(), series.coarse.values.len()), (180, 720));
        assert!(series.value(FINE, 10, 0).is_nan());
        series.add(0, METRICS, [5.0; 2]);
        assert_eq!(values(&series, FINE, 0..2), "[5.0, NaN]");
        assert!(!series.has_expired(COARSE.span_ms() - 1) && series.has_expired(COARSE.span_ms()));
    }
}
