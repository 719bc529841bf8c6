//! The locks of a share group: each has one holder, only real failures count as deliveries, a
//! record waits for its delay and its back-off, and the unfinished records are bounded.

use std::collections::BTreeMap;
use std::time::Duration;

use super::timeline::{JobTimeline, QueueTimeline, SeenDelivery, check_jobs, check_queues};
use crate::history::Event;
use crate::share_history::{AcknowledgeKind, HEARTBEAT, JobId, SESSION_TIMEOUT};

/// Hosts take turns within a tick, so their times differ a little.
const TOLERANCE: Duration = Duration::from_millis(5);

pub(in super::super) fn check(events: &[Event]) -> Vec<String> {
    let checks = [
        two_holders,
        acknowledged_without_lock,
        counted_without_failure,
        retried_wrongly,
        last_attempt,
        released_last_attempt,
        delivered_early,
    ];
    check_jobs(events, &checks)
}

/// Returns how long a lock surely lasts. One without a session ends with its member's expulsion.
fn lock_time(queue: &QueueTimeline<'_>, held: &SeenDelivery<'_>) -> Duration {
    match held.response.has_session {
        true => queue.rules.lock,
        false => queue.rules.lock.min(SESSION_TIMEOUT - HEARTBEAT),
    }
}

/// Returns the time before which a lock neither expires nor is given back.
fn held_until(
    queue: &QueueTimeline<'_>,
    job: &JobTimeline<'_>,
    held: &SeenDelivery<'_>,
) -> Duration {
    let mut until = held.time.sent + lock_time(queue, held) - TOLERANCE;
    let own = job.acknowledgements.iter().filter(|sent| sent.member == held.response.member);
    for sent in own.filter(|sent| !sent.time.precedes(held.time)) {
        if sent.kind != AcknowledgeKind::Renew {
            return until.min(sent.time.sent);
        }
        if sent.time.answered < until {
            until = until.max(sent.time.sent + lock_time(queue, held) - TOLERANCE);
        }
    }
    until
}

fn two_holders(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    let is_certain = |held: &&SeenDelivery<'_>| {
        let may_be_closed =
            held.response.has_session && queue.interrupted.contains_key(&held.response.member);
        queue.rules.has_true_timers && !may_be_closed
    };
    job.deliveries.iter().filter(is_certain).find_map(|held| {
        let term = held.response.terms.get(&id.0)?;
        let until = held_until(queue, job, held);
        let second = job.deliveries.iter().find(|other| {
            let overlaps = is_certain(other) && held.time.answered < held_until(queue, job, other);
            let is_later = held.time.precedes(other.time) || other.locked.count > held.locked.count;
            !std::ptr::eq(held, *other)
                && other.response.terms.get(&id.0) == Some(term)
                && other.time.answered < until
                && (overlaps || is_later)
                && queue.is_undisturbed(id, held.time, other.time)
        })?;
        Some(format!(
            "went to member {} at {:?}, while member {} held it under the same leader",
            second.response.member, second.time.answered, held.response.member
        ))
    })
}

fn acknowledged_without_lock(
    queue: &QueueTimeline<'_>,
    id: JobId,
    job: &JobTimeline<'_>,
) -> Option<String> {
    job.confirmed().find_map(|sent| {
        let successor = job.deliveries.iter().find(|other| {
            let is_later = sent.delivery.is_some_and(|own| own.precedes(other.time))
                || sent.count.is_some_and(|count| other.locked.count > count);
            is_later
                && other.time.precedes(sent.time)
                && queue.is_undisturbed(id, other.time, sent.time)
        })?;
        Some(format!(
            "was acknowledged by member {} at {:?}, after its lock had passed to member {}",
            sent.member, sent.time.answered, successor.response.member
        ))
    })
}

/// An interrupted member explains any failure, so this check needs members that are never that.
fn counted_without_failure(
    queue: &QueueTimeline<'_>,
    _: JobId,
    job: &JobTimeline<'_>,
) -> Option<String> {
    if !queue.interrupted.is_empty() || !queue.rules.has_true_timers {
        return None;
    }
    job.deliveries.iter().find_map(|delivery| {
        let now = delivery.time.answered;
        let releases = job.acknowledgements.iter().filter(|sent| sent.time.sent < now);
        let releases = releases.filter(|sent| sent.kind == AcknowledgeKind::Release);
        let expiries =
            job.deliveries.iter().map(|earlier| earlier.time.sent + lock_time(queue, earlier));
        let failures = releases.count() + expiries.filter(|at| *at < now + TOLERANCE).count();
        let count = delivery.locked.count;
        (usize::from(count) > failures + 1)
            .then(|| format!("has the delivery count {count} after {failures} failures"))
    })
}

fn retried_wrongly(queue: &QueueTimeline<'_>, id: JobId, job: &JobTimeline<'_>) -> Option<String> {
    job.confirmed().filter(|sent| sent.kind == AcknowledgeKind::Release).find_map(|release| {
        let failures = release.count?;
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1).into());
        let backoff = (queue.rules.backoff * factor).min(queue.rules.longest_backoff);
        let mut others = job
            .deliveries
            .iter()
            .filter(|other| queue.is_undisturbed(id, release.time, other.time));
        others.find_map(|other| {
            if other.locked.count <= failures {
                let is_forgotten = release.time.precedes(other.time);
                return is_forgotten.then(|| format!("has lost its failure number {failures}"));
            }
            let waited = other.time.answered.saturating_sub(release.time.sent);
            (queue.rules.has_true_timers && waited + TOLERANCE < backoff)
                .then(|| format!("returned after {waited:?} of a back-off of {backoff:?}"))
        })
    })
}

fn last_attempt(queue: &QueueTimeline<'_>, _: JobId, job: &JobTimeline<'_>) -> Option<String> {
    let limit = queue.rules.delivery_limit;
    let most = queue.rules.most_deliveries();
    job.deliveries.iter().find_map(|delivery| match delivery.locked.count {
        count if count > most => Some(format!("had delivery {count} of at most {most}")),
        count if count >= limit && limit > 1 && delivery.response.jobs.len() > 1 => {
            Some(format!("was not alone in its last attempt, at {:?}", delivery.time.answered))
        }
        _ => None,
    })
}

/// Only a last attempt without an acknowledgement is repeated.
fn released_last_attempt(
    queue: &QueueTimeline<'_>,
    id: JobId,
    job: &JobTimeline<'_>,
) -> Option<String> {
    let limit = queue.rules.delivery_limit;
    let mut releases = job
        .confirmed()
        .filter(|sent| sent.kind == AcknowledgeKind::Release && sent.count == Some(limit));
    releases.find_map(|release| {
        let again = job.deliveries.iter().find(|other| {
            other.locked.count > limit && queue.is_undisturbed(id, release.time, other.time)
        })?;
        Some(format!("returned at {:?}, after its last attempt was released", again.time.answered))
    })
}

/// A transaction is published after its append, so a group with a delay must have none. Compaction
/// may change append times, and a redrive knows no delay.
fn delivered_early(queue: &QueueTimeline<'_>, _: JobId, job: &JobTimeline<'_>) -> Option<String> {
    let rules = queue.rules;
    if !rules.has_true_ages || rules.is_compacted || !job.redrives.is_empty() {
        return None;
    }
    job.deliveries.iter().find_map(|delivery| {
        let published = queue.published.get(&delivery.locked.job.value)?;
        let waited = delivery.time.answered.saturating_sub(*published);
        (waited + TOLERANCE < rules.delay)
            .then(|| format!("was delivered after {waited:?} of a delay of {:?}", rules.delay))
    })
}

/// A record is unfinished from its first delivery until the last call that finds it so.
pub(in super::super) fn check_bound(events: &[Event]) -> Vec<String> {
    check_queues(events, |queue| {
        let mut steps: BTreeMap<u32, Vec<(Duration, isize)>> = BTreeMap::new();
        for (id, job) in queue.jobs.iter().filter(|(id, _)| queue.is_retained(**id)) {
            let Some(first) = job.deliveries.first().map(|first| first.time) else { continue };
            let later = job.unfinished_at().filter(|time| queue.is_undisturbed(*id, first, *time));
            let last = later.map(|time| time.sent).max();
            if let Some(last) = last.filter(|last| *last > first.answered) {
                steps.entry(id.0).or_default().extend([(first.answered, 1), (last, -1)]);
            }
        }
        let has_redrives = queue.jobs.values().any(|job| !job.redrives.is_empty());
        let most = queue.rules.most_unfinished * if has_redrives { 2 } else { 1 };
        let beyond = steps.into_iter().filter_map(|(partition, mut steps)| {
            steps.sort_unstable();
            let mut unfinished = 0;
            let (at, _) = steps.into_iter().find(|(_, step)| {
                unfinished += step;
                unfinished > most.cast_signed()
            })?;
            Some(format!("partition {partition} has more than {most} unfinished records at {at:?}"))
        });
        beyond.collect()
    })
}
