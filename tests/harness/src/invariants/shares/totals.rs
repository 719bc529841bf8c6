//! The totals of a share partition: each has all that surely happened, and no more than may have.

use std::ops::RangeInclusive;

use super::timeline::{CallTime, JobTimeline, QueueTimeline, check_queues};
use crate::history::Event;
use crate::share_history::{AcknowledgeKind, JobId};

/// Returns what one record may have added to a total.
type TotalBounds = fn(&QueueTimeline<'_>, JobId, &JobTimeline<'_>) -> RangeInclusive<usize>;

pub(in super::super) fn check(events: &[Event]) -> Vec<String> {
    check_queues(events, |queue| {
        let mut evidence = Vec::new();
        for (partition, totals) in queue.drained.into_iter().flat_map(|drained| &drained.totals) {
            let all: [(&str, i64, TotalBounds); 3] = [
                ("accepted", totals.accepted, accepted),
                ("retried", totals.retried, retried),
                ("given up", totals.given_up, given_up),
            ];
            for (name, total, bounds) in all {
                let due = sum(queue, *partition, bounds);
                if !usize::try_from(total).is_ok_and(|total| due.contains(&total)) {
                    evidence
                        .push(format!("partition {partition} counts {total} {name}, not {due:?}"));
                }
            }
        }
        evidence
    })
}

fn sum(queue: &QueueTimeline<'_>, partition: u32, bounds: TotalBounds) -> RangeInclusive<usize> {
    let mut least = 0;
    let mut most = 0_usize;
    for (id, job) in queue.jobs.iter().filter(|(id, _)| id.0 == partition) {
        let own = bounds(queue, *id, job);
        least += *own.start();
        most = most.saturating_add(*own.end());
    }
    least..=most
}

/// A reset starts the totals again, and a record that retention has removed counts as lost.
fn is_counted(queue: &QueueTimeline<'_>, id: JobId, time: CallTime) -> bool {
    time.answered < queue.drained_at
        && queue.is_above_log_start(id)
        && queue.resets_of(id.0).all(|(_, reset)| reset.precedes(time))
}

fn is_reset(queue: &QueueTimeline<'_>, id: JobId) -> bool {
    queue.resets_of(id.0).next().is_some()
}

fn accepted(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> RangeInclusive<usize> {
    let sent = || job.acknowledgements.iter().filter(|sent| sent.kind == AcknowledgeKind::Accept);
    let sure = sent().filter(|sent| is_counted(queue, id, sent.time)).count();
    let endings = 1 + job.redrives.len();
    sure.min(endings)..=sent().count().min(endings)
}

/// A delivery that no member has seen may fail too, so only a limit of 1 bounds the retries.
fn retried(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> RangeInclusive<usize> {
    let seen = job.deliveries.iter().filter(|delivery| is_counted(queue, id, delivery.time));
    let highest = seen.map(|delivery| delivery.locked.count).max().unwrap_or(1);
    let most = if queue.rules.delivery_limit == 1 { 0 } else { usize::MAX };
    usize::from(highest.saturating_sub(1))..=most
}

fn given_up(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> RangeInclusive<usize> {
    let letters = job.letters.len();
    if queue.rules.has_letters && !is_reset(queue, id) {
        return letters..=letters;
    }
    let is_sure = job.given_up_at().any(|time| is_counted(queue, id, time));
    let rejections =
        job.acknowledgements.iter().filter(|sent| sent.kind == AcknowledgeKind::Reject);
    usize::from(is_sure)..=letters + rejections.count() + job.give_ups.len()
}
