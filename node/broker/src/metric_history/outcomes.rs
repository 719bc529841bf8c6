//! Turns the totals of share groups into rates. A group has these only while it has a lag series.

use std::collections::BTreeMap;

use super::series::Series;
use crate::admin::Metric;
use crate::groups::coordinator::GroupLag;

pub(super) const OUTCOMES: [Metric; 3] =
    [Metric::AcceptedJobs, Metric::RetriedJobs, Metric::GivenUpJobs];
const UNKNOWN: [f32; 3] = [f32::NAN; 3];

#[derive(Debug, Clone, Copy)]
struct MeasuredTotals {
    time_ms: i64,
    totals: [i64; 3],
    rates: [f32; 3],
}

impl MeasuredTotals {
    fn advance(&mut self, time_ms: i64, totals: [i64; 3]) {
        // Two samples may see the same measurement.
        if time_ms == self.time_ms {
            return;
        }
        let seconds = (time_ms - self.time_ms) as f32 / 1_000.0;
        let gains: [i64; 3] = std::array::from_fn(|at| totals[at] - self.totals[at]);
        // A reset begins the totals again.
        let is_known = seconds > 0.0 && gains.iter().all(|gain| *gain >= 0);
        let rates = if is_known { gains.map(|gain| gain as f32 / seconds) } else { UNKNOWN };
        *self = Self { time_ms, totals, rates };
    }
}

/// Adds up a group's totals, unless those of a partition in which it has begun are unknown.
fn totals_of(group: &GroupLag) -> Option<[i64; 3]> {
    let mut sum = None;
    for partition in &group.partitions {
        if partition.share.is_none() && partition.committed.unwrap_or(0) == 0 {
            continue;
        }
        let totals = partition.share?.totals?;
        let [accepted, retried, given_up] = sum.unwrap_or([0_i64; 3]);
        sum = Some([
            accepted + totals.accepted,
            retried + totals.retried,
            given_up + totals.given_up,
        ]);
    }
    sum
}

#[derive(Debug, Default)]
pub(super) struct SampledOutcomes(BTreeMap<String, (MeasuredTotals, Series<3>)>);

impl SampledOutcomes {
    pub(super) fn add(&mut self, group: &GroupLag, now_ms: i64) {
        let Some(totals) = totals_of(group) else { return };
        let first = MeasuredTotals { time_ms: group.measured_ms, totals, rates: UNKNOWN };
        let (last, series) =
            self.0.entry(group.group.clone()).or_insert_with(|| (first, Series::default()));
        last.advance(group.measured_ms, totals);
        series.add(now_ms, OUTCOMES, last.rates);
    }

    pub(super) fn end_round(&mut self, has_lag_series: impl Fn(&String) -> bool) {
        self.0.retain(|group, _| has_lag_series(group));
    }

    pub(super) fn series(&self, group: &str) -> Option<&Series<3>> {
        self.0.get(group).map(|(_, series)| series)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_lasts_until_the_next_measurement_and_is_unknown_across_a_reset() {
        let mut last = MeasuredTotals { time_ms: 0, totals: [100, 0, 0], rates: UNKNOWN };
        for _ in 0..2 {
            last.advance(5_000, [150, 10, 5]);
            assert_eq!(last.rates, [10.0, 2.0, 1.0]);
        }
        last.advance(10_000, [3, 0, 0]);
        assert!(last.rates.iter().all(|rate| rate.is_nan()));
    }
}
