//! What a share group may deliver: only committed records, and with order per key only the first
//! unfinished one of each key.

use super::timeline::{JobTimeline, QueueTimeline, check_jobs};
use crate::history::Event;
use crate::share_history::JobId;

pub(in super::super) fn check(events: &[Event]) -> Vec<String> {
    check_jobs(events, &[uncommitted, overtaking])
}

fn uncommitted(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    let stored = queue.drained.and_then(|drained| drained.retained.get(&id));
    let may_be_removed = queue.rules.is_compacted || !queue.is_above_log_start(id);
    job.deliveries.iter().find_map(|delivery| {
        let given = delivery.locked.job;
        let is_published =
            queue.published.get(&given.value).is_some_and(|at| *at <= delivery.time.answered);
        let is_stored = stored.map_or(may_be_removed, |stored| *stored == given);
        (!is_published || !is_stored)
            .then(|| format!("was delivered with value {}, which is not committed", given.value))
    })
}

fn overtaking(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    let key = job.deliveries.first()?.locked.job.key.filter(|_| queue.rules.is_ordered)?;
    let before = queue.drained?.retained.range((id.0, 0)..id);
    before.filter(|(_, earlier)| earlier.key == Some(key)).find_map(|(earlier, _)| {
        let early = job.deliveries.iter().find(|delivery| {
            let is_together = delivery.response.jobs.iter().any(|other| other.id == *earlier);
            is_together
                || queue.jobs[earlier].unfinished_at().any(|time| {
                    delivery.time.precedes(time)
                        && queue.is_undisturbed(*earlier, delivery.time, time)
                })
        })?;
        Some(format!(
            "was delivered at {:?}, before offset {} of the same key was finished",
            early.time.answered, earlier.1
        ))
    })
}
