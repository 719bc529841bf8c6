//! Holds what the members of a share group got, acknowledged and were told. Never judges.

use std::fmt;
use std::rc::Rc;

use waymark_client_core::JobOutcomes;

use crate::kafka::history::PolledRecord;

/// What a member asks for a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestedOutcome {
    Accept,
    Release,
    Reject,
}

/// A record that a poll returned. Its times are [steps](ShareGroupHistory::step).
#[derive(Debug, Clone)]
pub(super) struct PolledDelivery {
    pub(super) worker: Rc<str>,
    pub(super) record: PolledRecord,
    /// Before its client was opened. The library may have fetched the record at any time since.
    pub(super) opened: u64,
    /// After the poll, and before the acknowledgement. The records of one poll share it.
    pub(super) polled: u64,
    /// `None` if the member left without an acknowledgement.
    pub(super) outcome: Option<RequestedOutcome>,
    /// After the confirmation. Without one, the acknowledgement may have taken effect or not.
    pub(super) confirmed: Option<u64>,
}

/// A dead letter, by its headers and its copy of the value.
#[derive(Debug, Clone, Copy)]
pub(super) struct LetterOfRecord {
    pub(super) original: PolledRecord,
    pub(super) delivery_count: u32,
}

/// The history of one share group.
#[derive(Debug, Default)]
pub(in crate::kafka) struct ShareGroupHistory {
    pub(super) deliveries: Vec<PolledDelivery>,
    /// Read after the group has ended.
    pub(super) letters: Vec<LetterOfRecord>,
    /// What the cluster has counted by then, if every leader has answered.
    pub(super) outcomes: Option<JobOutcomes>,
    steps: u64,
}

impl RequestedOutcome {
    pub(super) const ALL: [Self; 3] = [Self::Accept, Self::Release, Self::Reject];

    /// Returns the name of Kafka's `AcknowledgeType`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Accept => "ACCEPT",
            Self::Release => "RELEASE",
            Self::Reject => "REJECT",
        }
    }
}

impl PolledDelivery {
    pub(super) fn is_confirmed_as(&self, outcome: RequestedOutcome) -> bool {
        self.confirmed.is_some() && self.outcome == Some(outcome)
    }

    /// Returns the step from which the record must never be delivered again.
    pub(super) fn finished(&self) -> Option<u64> {
        self.confirmed.filter(|_| self.outcome != Some(RequestedOutcome::Release))
    }
}

impl ShareGroupHistory {
    /// Returns a number above all earlier ones, which orders events without a clock.
    pub(super) fn step(&mut self) -> u64 {
        self.steps += 1;
        self.steps
    }

    pub(super) fn count_confirmed(&self, outcome: RequestedOutcome) -> usize {
        self.deliveries.iter().filter(|delivery| delivery.is_confirmed_as(outcome)).count()
    }
}

impl fmt::Display for ShareGroupHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [accepted, released, rejected] =
            RequestedOutcome::ALL.map(|outcome| self.count_confirmed(outcome));
        let unconfirmed = self.deliveries.len() - accepted - released - rejected;
        write!(
            f,
            "{accepted} deliveries accepted, {released} released, {rejected} rejected, \
             {unconfirmed} unconfirmed; {} dead letters",
            self.letters.len()
        )
    }
}
