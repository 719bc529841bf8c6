//! Keeps the lengths of this node's recent syncs and pauses. Never judges them: see `slow_node`.
//!
//! A mean is weighted by time: it is the length of the sync or pause that a request meets at a
//! random moment. So a thousand quick syncs do not hide the few that take most of the time.

use std::collections::VecDeque;
use std::time::Duration;

/// The interval between two samples.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// The samples cover four seconds, and the pauses between them.
const SAMPLES: u32 = 80;
/// So many long delays may be an accident.
const OUTLIERS: usize = 2;

/// What has delayed the node since the sample before.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    /// The time by which the sample's timer was late.
    pub(crate) pause: Duration,
    /// The time of the journal's flushes that have ended.
    pub(crate) sync_time: Duration,
    /// Their number. A large flush counts once for each MiB.
    pub(crate) syncs: u32,
}

/// The part of a machine that delays its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DelayCause {
    Processor,
    Disk,
}

impl Sample {
    /// Returns the length of its delays times the time that they have filled, in seconds.
    fn weight(&self, cause: DelayCause) -> f64 {
        let square = |time: Duration| time.as_secs_f64() * time.as_secs_f64();
        match cause {
            DelayCause::Processor => square(self.pause),
            DelayCause::Disk => square(self.sync_time) / f64::from(self.syncs.max(1)),
        }
    }
}

/// The recent samples, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Delays(VecDeque<Sample>);

impl Delays {
    pub(crate) fn record(&mut self, sample: Sample) {
        if self.0.len() == SAMPLES as usize {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    /// Returns the mean delay without outliers, and its cause. A node judges itself by this.
    pub(crate) fn at_best(&self) -> (Duration, DelayCause) {
        let [pauses, syncs] = [DelayCause::Processor, DelayCause::Disk].map(|cause| {
            let mut weights: Vec<f64> = self.weights(cause).collect();
            weights.sort_unstable_by(f64::total_cmp);
            self.mean(weights.iter().rev().skip(OUTLIERS).sum())
        });
        // A pause also lengthens the sync that it interrupts.
        (
            pauses.max(syncs),
            if syncs / 4 > pauses { DelayCause::Disk } else { DelayCause::Processor },
        )
    }

    /// Returns the mean delay with outliers and the sync that has not ended. Peers compare
    /// themselves with this.
    pub(crate) fn at_worst(&self, journal_wait: Duration) -> Duration {
        let unfinished = Sample { sync_time: journal_wait, ..Sample::default() };
        let syncs =
            self.weights(DelayCause::Disk).sum::<f64>() + unfinished.weight(DelayCause::Disk);
        self.mean(syncs.max(self.weights(DelayCause::Processor).sum()))
    }

    fn weights(&self, cause: DelayCause) -> impl Iterator<Item = f64> {
        self.0.iter().map(move |sample| sample.weight(cause))
    }

    fn mean(&self, weight: f64) -> Duration {
        let pauses: Duration = self.0.iter().map(|sample| sample.pause).sum();
        let covered = SAMPLE_INTERVAL * SAMPLES + pauses;
        Duration::try_from_secs_f64(weight / covered.as_secs_f64()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const PAUSE: Sample = Sample { pause: SECOND, sync_time: SECOND, syncs: 1 };
    const SLOW_SYNC: Sample = Sample { pause: Duration::ZERO, ..PAUSE };

    fn delays(samples: &[Sample]) -> Delays {
        Delays(samples.iter().copied().collect())
    }

    #[test]
    fn repeated_delays_count_with_their_cause() {
        assert_eq!(delays(&[PAUSE; 4]).at_best(), (SECOND / 4, DelayCause::Processor));
        assert_eq!(delays(&[SLOW_SYNC; 4]).at_best(), (SECOND / 2, DelayCause::Disk));
    }

    #[test]
    fn outliers_and_an_unfinished_sync_count_only_for_peers() {
        let delays = delays(&[SLOW_SYNC; 2]);
        assert_eq!(delays.at_best().0, Duration::ZERO);
        assert_eq!(delays.at_worst(SECOND), SECOND * 3 / 4);
    }

    #[test]
    fn a_busy_disk_has_the_delay_of_one_sync_once_old_samples_have_gone() {
        let mut delays = delays(&[PAUSE; 4]);
        let busy = Sample { pause: Duration::ZERO, sync_time: SAMPLE_INTERVAL, syncs: 25 };
        (0..SAMPLES).for_each(|_| delays.record(busy));
        assert_eq!(delays.at_worst(Duration::ZERO), Duration::from_millis(2));
    }
}
