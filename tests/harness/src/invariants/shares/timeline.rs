//! Sorts the events of share groups by record, and joins each call with its answer. Checks nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::history::Event;
use crate::share_history::{
    AcknowledgeKind, DrainedQueue, JobDelivery, JobId, JobLetter, LockedJob, QueueRules,
    ShareEvent, ShareFact,
};

/// The time in which a call that was not refused has taken effect, if it has.
#[derive(Debug, Clone, Copy)]
pub(super) struct CallTime {
    pub(super) sent: Duration,
    /// `Duration::MAX` if the outcome is unknown.
    pub(super) answered: Duration,
}

impl CallTime {
    pub(super) fn is_confirmed(self) -> bool {
        self.answered < Duration::MAX
    }

    pub(super) fn precedes(self, other: Self) -> bool {
        self.answered < other.sent
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SeenDelivery<'a> {
    pub(super) time: CallTime,
    pub(super) locked: LockedJob,
    pub(super) response: &'a JobDelivery,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SentAcknowledgement {
    pub(super) time: CallTime,
    pub(super) member: u64,
    pub(super) kind: AcknowledgeKind,
    /// The count of the delivery that it has met, if that is certain.
    pub(super) count: Option<u16>,
    /// The time of that delivery, if that is certain.
    pub(super) delivery: Option<CallTime>,
}

impl SentAcknowledgement {
    pub(super) fn is_final(&self) -> bool {
        matches!(self.kind, AcknowledgeKind::Accept | AcknowledgeKind::Reject)
    }
}

/// The calls that concern one record, without those that were refused.
#[derive(Debug, Default)]
pub(super) struct JobTimeline<'a> {
    pub(super) deliveries: Vec<SeenDelivery<'a>>,
    pub(super) acknowledgements: Vec<SentAcknowledgement>,
    pub(super) redrives: Vec<CallTime>,
    pub(super) give_ups: Vec<CallTime>,
    pub(super) letters: Vec<JobLetter>,
}

impl JobTimeline<'_> {
    pub(super) fn confirmed(&self) -> impl Iterator<Item = &SentAcknowledgement> {
        self.acknowledgements.iter().filter(|sent| sent.time.is_confirmed())
    }

    /// Returns the confirmed calls that have given the record up, of members and of operators.
    pub(super) fn given_up_at(&self) -> impl Iterator<Item = CallTime> {
        let rejections = self.confirmed().filter(|sent| sent.kind == AcknowledgeKind::Reject);
        let of_operators = self.give_ups.iter().copied().filter(|time| time.is_confirmed());
        rejections.map(|sent| sent.time).chain(of_operators)
    }

    /// Returns the calls that have found the record unfinished.
    pub(super) fn unfinished_at(&self) -> impl Iterator<Item = CallTime> {
        let delivered = self.deliveries.iter().map(|delivery| delivery.time);
        delivered.chain(self.confirmed().map(|sent| sent.time))
    }

    /// An acknowledgement has met its member's latest delivery, unless the member may have another.
    fn match_deliveries(&mut self, interrupted: &BTreeMap<u64, Duration>) {
        for sent in &mut self.acknowledgements {
            let latest = self.deliveries.iter().rfind(|delivery| {
                delivery.response.member == sent.member && !sent.time.precedes(delivery.time)
            });
            let knows_all = interrupted.get(&sent.member).is_none_or(|at| *at > sent.time.answered);
            let met = latest.filter(|met| knows_all && met.time.answered <= sent.time.sent);
            sent.delivery = met.map(|met| met.time);
            sent.count = sent.count.or(met.map(|met| met.locked.count));
        }
    }
}

/// The history of one group.
#[derive(Debug)]
pub(super) struct QueueTimeline<'a> {
    pub(super) rules: QueueRules,
    pub(super) jobs: BTreeMap<JobId, JobTimeline<'a>>,
    /// When each value was published.
    pub(super) published: BTreeMap<u64, Duration>,
    /// When each member was first interrupted.
    pub(super) interrupted: BTreeMap<u64, Duration>,
    resets: Vec<(JobId, CallTime)>,
    pub(super) stalls: Vec<&'a str>,
    pub(super) drained: Option<&'a DrainedQueue>,
    /// Members may work on after this time.
    pub(super) drained_at: Duration,
}

/// By call: when it was confirmed, or `None` if it was refused.
type Confirmations = BTreeMap<u64, Option<Duration>>;

impl<'a> QueueTimeline<'a> {
    fn new(rules: QueueRules, events: &[&'a ShareEvent]) -> Self {
        let answers = events.iter().filter_map(|event| match event.fact {
            ShareFact::Answered { call, is_confirmed } => {
                Some((call, is_confirmed.then_some(event.at)))
            }
            _ => None,
        });
        let answers = answers.collect();
        let without_lock = events.iter().filter_map(|event| match event.fact {
            ShareFact::LockMissing { call } => Some(call),
            _ => None,
        });
        let without_lock: BTreeSet<u64> = without_lock.collect();
        let mut queue = Self {
            rules,
            jobs: BTreeMap::new(),
            published: BTreeMap::new(),
            interrupted: BTreeMap::new(),
            resets: Vec::new(),
            stalls: Vec::new(),
            drained: None,
            drained_at: Duration::MAX,
        };
        events.iter().for_each(|event| queue.add(event, &answers, &without_lock));
        queue.jobs.values_mut().for_each(|job| job.match_deliveries(&queue.interrupted));
        queue
    }

    fn job(&mut self, id: JobId) -> &mut JobTimeline<'a> {
        self.jobs.entry(id).or_default()
    }

    fn add(
        &mut self,
        event: &'a ShareEvent,
        answers: &Confirmations,
        without_lock: &BTreeSet<u64>,
    ) {
        let time_of = |call| {
            let answered = answers.get(call).copied().unwrap_or(Some(Duration::MAX))?;
            Some(CallTime { sent: event.at, answered })
        };
        match &event.fact {
            ShareFact::Configured(_)
            | ShareFact::Answered { .. }
            | ShareFact::LockMissing { .. } => {}
            ShareFact::Published { values } => {
                self.published.extend(values.iter().map(|value| (*value, event.at)));
            }
            ShareFact::Delivered(response) => {
                let time = CallTime { sent: response.sent, answered: event.at };
                for locked in response.jobs.iter().copied() {
                    self.job(locked.id).deliveries.push(SeenDelivery { time, locked, response });
                }
            }
            ShareFact::Interrupted { member } => {
                self.interrupted.entry(*member).or_insert(event.at);
            }
            ShareFact::Acknowledging { call, member, jobs } => {
                let unknown = CallTime { sent: event.at, answered: Duration::MAX };
                for job in jobs {
                    // An unlock needs no entry, so it holds even if its call's entry is refused.
                    let may_hold =
                        job.kind == AcknowledgeKind::Unlock && !without_lock.contains(call);
                    let if_refused = may_hold.then_some(unknown);
                    let Some(time) = time_of(call).or(if_refused) else { continue };
                    self.job(job.id).acknowledgements.push(SentAcknowledgement {
                        time,
                        member: *member,
                        kind: job.kind,
                        count: job.count,
                        delivery: None,
                    });
                }
            }
            ShareFact::GivingUp { call, id } => self.job(*id).give_ups.extend(time_of(call)),
            ShareFact::Redriving { call, id } => self.job(*id).redrives.extend(time_of(call)),
            ShareFact::Resetting { call, to } => {
                self.resets.extend(time_of(call).map(|time| (*to, time)));
            }
            ShareFact::Stalled { what } => self.stalls.push(what),
            ShareFact::Drained(drained) => {
                drained.retained.keys().for_each(|id| _ = self.job(*id));
                drained.letters.iter().for_each(|letter| self.job(letter.id).letters.push(*letter));
                self.drained = Some(drained);
                self.drained_at = event.at;
            }
        }
    }

    /// Returns the targets and times of a partition's resets, which follow one another.
    pub(super) fn resets_of(&self, partition: u32) -> impl Iterator<Item = (i64, CallTime)> {
        let own = self.resets.iter().filter(move |(to, _)| to.0 == partition);
        own.map(|(to, time)| (to.1, *time))
    }

    /// Returns whether no operator can have reopened a record between two calls, in either order.
    pub(super) fn is_undisturbed(&self, id: JobId, one: CallTime, other: CallTime) -> bool {
        let both =
            CallTime { sent: one.sent.min(other.sent), answered: one.answered.max(other.answered) };
        let resets = self.resets_of(id.0).map(|(_, time)| time);
        let mut changes = resets.chain(self.jobs[&id].redrives.iter().copied());
        changes.all(|change| change.precedes(both) || both.precedes(change))
    }

    /// Returns whether neither retention nor compaction has removed a record by the end.
    pub(super) fn is_retained(&self, id: JobId) -> bool {
        self.drained.is_some_and(|drained| drained.retained.contains_key(&id))
    }

    pub(super) fn is_above_log_start(&self, id: JobId) -> bool {
        let start = self.drained.and_then(|drained| drained.log_starts.get(&id.0));
        start.is_some_and(|start| id.1 >= *start)
    }
}

/// Applies a check to each group.
pub(super) fn check_queues(
    events: &[Event],
    check: impl Fn(&QueueTimeline<'_>) -> Vec<String>,
) -> Vec<String> {
    let mut groups: BTreeMap<&str, Vec<&ShareEvent>> = BTreeMap::new();
    for event in events {
        if let Event::Share(event) = event {
            groups.entry(event.group).or_default().push(event);
        }
    }
    let mut evidence = Vec::new();
    for (group, events) in groups {
        let ShareFact::Configured(rules) = events[0].fact else { continue };
        let found = check(&QueueTimeline::new(rules, &events));
        evidence.extend(found.into_iter().map(|found| format!("in group {group}, {found}")));
    }
    evidence
}

/// Says what is wrong with a record.
pub(super) type JobCheck = fn(&QueueTimeline<'_>, JobId, &JobTimeline<'_>) -> Option<String>;

/// Applies checks to each record of each group.
pub(super) fn check_jobs(events: &[Event], checks: &[JobCheck]) -> Vec<String> {
    check_queues(events, |queue| {
        let found = queue.jobs.iter().filter_map(|(id, job)| {
            let found = checks.iter().find_map(|check| check(queue, *id, job))?;
            Some(format!("offset {} of partition {} {found}", id.1, id.0))
        });
        found.collect()
    })
}
