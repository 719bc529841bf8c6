//! How the records of a share group end: each is accepted or given up, stays so, and has one dead
//! letter if it is given up. Only an operator changes that.

use super::timeline::{JobTimeline, QueueTimeline, check_jobs, check_queues};
use crate::history::Event;
use crate::share_history::{AcknowledgeKind, JobId};

/// Lost job: the group has passed a record that nobody has finished, or it does not get on.
pub(in super::super) fn check_completion(events: &[Event]) -> Vec<String> {
    let stalls =
        check_queues(events, |queue| queue.stalls.iter().map(|what| (*what).to_owned()).collect());
    [stalls, check_jobs(events, &[skipped])].concat()
}

/// A record returns after a confirmed acceptance or rejection, or after an operator gave it up.
pub(in super::super) fn check_returns(events: &[Event]) -> Vec<String> {
    check_jobs(events, &[returned, returned_after_give_up])
}

/// A letter is missing, repeated, without a cause, or no copy of its original.
pub(in super::super) fn check_letters(events: &[Event]) -> Vec<String> {
    check_jobs(events, &[miscounted_letters, wrong_letter])
}

/// After a reset or deletion, the group gets a record before its target, or misses one after it.
pub(in super::super) fn check_resets(events: &[Event]) -> Vec<String> {
    check_jobs(events, &[before_target, skipped_after_reset])
}

fn is_passed(queue: &QueueTimeline<'_>, id: JobId) -> bool {
    let reached = queue.drained.and_then(|drained| drained.reached.get(&id.0));
    queue.is_retained(id) && reached.is_none_or(|reached| id.1 < *reached)
}

/// A group without letters has so high a delivery limit that no record reaches it.
fn skipped(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    if !is_passed(queue, id) || queue.resets_of(id.0).next().is_some() {
        return None;
    }
    let finishing = job.acknowledgements.iter().filter(|sent| match sent.kind {
        AcknowledgeKind::Reject => !queue.rules.has_letters,
        kind => kind == AcknowledgeKind::Accept,
    });
    let endings = finishing.count() + job.letters.len();
    let redrives = job.redrives.iter().filter(|time| time.is_confirmed()).count();
    (endings <= redrives)
        .then(|| format!("was neither accepted nor given up, after {redrives} redrives"))
}

fn returned(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    job.confirmed().filter(|sent| sent.is_final()).find_map(|sent| {
        // The member has held the lock ever since its delivery.
        let since = sent.delivery.unwrap_or(sent.time);
        let again = job.deliveries.iter().find(|other| {
            let has_higher_count = sent.count.is_some_and(|count| other.locked.count > count);
            (since.precedes(other.time) || has_higher_count)
                && queue.is_undisturbed(id, sent.time, other.time)
        })?;
        Some(format!(
            "went to member {} at {:?}, although member {} has finished it at {:?}",
            again.response.member, again.time.answered, sent.member, sent.time.answered
        ))
    })
}

fn returned_after_give_up(
    queue: &QueueTimeline<'_>,
    id: JobId,
    job: &JobTimeline<'_>,
) -> Option<String> {
    job.give_ups.iter().find_map(|given_up| {
        let again = job.deliveries.iter().find(|other| {
            given_up.precedes(other.time) && queue.is_undisturbed(id, *given_up, other.time)
        })?;
        Some(format!("was delivered at {:?}, after an operator gave it up", again.time.answered))
    })
}

/// A reset forgets unwritten letters, and lets records die again.
fn miscounted_letters(
    queue: &QueueTimeline<'_>,
    id: JobId,
    job: &JobTimeline<'_>,
) -> Option<String> {
    if !queue.rules.has_letters || queue.resets_of(id.0).next().is_some() {
        return None;
    }
    let accepted = job.confirmed().filter(|sent| sent.kind == AcknowledgeKind::Accept).count();
    let rejected = job.given_up_at().count();
    let letters = job.letters.len();
    let redrives = job.redrives.len();
    // Retention may have overtaken the rejection.
    let lacks_one = letters < rejected && queue.is_above_log_start(id);
    (lacks_one || (letters > 0 && letters + accepted > 1 + redrives)).then(|| {
        format!(
            "has {letters} letters after {rejected} rejections, {accepted} acceptances and \
             {redrives} redrives"
        )
    })
}

fn wrong_letter(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    let is_rejected = job.acknowledgements.iter().any(|sent| sent.kind == AcknowledgeKind::Reject);
    let last_attempts = queue.rules.delivery_limit..=queue.rules.most_deliveries();
    let original = queue.drained?.retained.get(&id);
    job.letters.iter().find_map(|letter| {
        if !is_rejected && job.give_ups.is_empty() && !last_attempts.contains(&letter.count) {
            return Some(format!("was given up after {} deliveries", letter.count));
        }
        let differs = original.is_some() && letter.copy.as_ref() != original;
        differs.then(|| format!("holds {original:?}, and its letter {:?}", letter.copy))
    })
}

fn before_target(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    job.deliveries.iter().find_map(|delivery| {
        let begun = queue.resets_of(id.0).filter(|(_, reset)| !delivery.time.precedes(*reset));
        let (target, reset) = begun.last()?;
        (id.1 < target && reset.precedes(delivery.time) && job.redrives.is_empty()).then(|| {
            format!("was delivered at {:?}, after a reset to {target}", delivery.time.answered)
        })
    })
}

fn skipped_after_reset(
    queue: &QueueTimeline<'_>,
    id: JobId,
    job: &JobTimeline<'_>,
) -> Option<String> {
    let (target, reset) = queue.resets_of(id.0).last()?;
    let is_due = reset.is_confirmed() && id.1 >= target && is_passed(queue, id);
    let is_finished =
        job.acknowledgements.iter().any(|sent| sent.is_final() && !sent.time.precedes(reset));
    (is_due && !is_finished && job.letters.is_empty())
        .then(|| format!("was not finished after the reset to {target} at {:?}", reset.answered))
}
