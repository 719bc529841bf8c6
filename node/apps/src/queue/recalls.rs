//! Decides when a stream of `Work` asks its caller for the jobs that it has not started.

use std::collections::BTreeSet;

use waymark_proto::failure::FailureCode;
use waymark_proto::v1;

use super::settling::SettledJobs;
use crate::opaque::JobAck;

pub(super) struct JobRecalls {
    are_accepted: bool,
    /// The topic and number of each partition that must be recalled. An empty topic means all.
    due: BTreeSet<(String, i32)>,
}

impl JobRecalls {
    pub(super) fn new(are_accepted: bool) -> Self {
        Self { are_accepted, due: BTreeSet::new() }
    }

    pub(super) fn recall_all(&mut self) {
        self.due.extend(self.are_accepted.then(Default::default));
    }

    /// Recalls the partitions in which a lock has ended. That usually means a new leader, which has
    /// given the caller's other jobs to other workers too. `held` has each job with its topic.
    pub(super) fn recall_lost<'a>(
        &mut self,
        results: &SettledJobs,
        held: impl Iterator<Item = (&'a JobAck, &'a str)>,
    ) {
        let lost: BTreeSet<_> = results
            .iter()
            .filter(|(_, result)| result.as_ref().is_err_and(|it| it.code == FailureCode::NotOwner))
            .map(|(outcome, _)| (&outcome.job.topic_id, outcome.job.partition))
            .collect();
        if self.are_accepted && !lost.is_empty() {
            let affected = held.filter(|(job, _)| lost.contains(&(&job.topic_id, job.partition)));
            self.due.extend(affected.map(|(job, topic)| (topic.to_owned(), job.partition)));
        }
    }

    pub(super) fn is_any_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(super) fn take(&mut self) -> Vec<v1::Recall> {
        let due = std::mem::take(&mut self.due).into_iter();
        due.map(|(topic, partition)| v1::Recall { topic, partition }).collect()
    }
}
