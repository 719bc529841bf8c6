//! The advice that an operator gets for each cause.

use waymark_proto::suggested_command::SuggestedCommand;

use super::Cause;

impl Cause {
    /// Returns the advice for the operator. A command in it has placeholders, which the advice of a
    /// [`Finding`](super::Finding) fills.
    #[must_use]
    pub fn advice(self) -> &'static str {
        let known = self.about_members().or_else(|| self.about_the_group());
        known.or_else(|| self.about_now()).unwrap_or("nothing to do")
    }

    /// Returns the advice, with this command instead of the one with which it ends.
    pub(super) fn advice_with(self, command: &SuggestedCommand) -> String {
        let words = self.advice().split("waymark").next().unwrap_or_default();
        format!("{words}{command}")
    }

    /// Returns the advice, with the group's name in its command.
    pub(super) fn advice_for_group(self, group: &str) -> String {
        let command = |words| SuggestedCommand::new(words).operand(group);
        match self {
            Self::OffsetsReset => self.advice_with(&command("group undo").option("to", "TIME")),
            Self::OffsetsUndone => self.advice_with(&command("group history")),
            Self::OffsetBeforeStart => {
                self.advice_with(&command("group reset").option("to", "earliest"))
            }
            Self::RedriveGroup => self.advice_with(&command("group failed")),
            Self::OffsetsDeleted
            | Self::OffsetsExpired
            | Self::CommitOfNonMember
            | Self::OffsetBeyondEnd => self.advice_with(&command("group reset")),
            _ => self.advice().to_owned(),
        }
    }

    /// Returns the advice for membership changes.
    fn about_members(self) -> Option<&'static str> {
        Some(match self {
            Self::Created => "nothing to do",
            Self::Joined => {
                "nothing to do: this was a planned change, and the partitions that moved were \
                 handed over without reprocessing"
            }
            Self::Left => {
                "nothing to do if this was a planned change, which hands partitions over without \
                 reprocessing. A subscriber of the application API also leaves when it crashes, \
                 so check its log if nobody stopped it"
            }
            Self::Away => {
                "nothing to do if the member is restarting: its partitions stay reserved for it \
                 until its session times out"
            }
            Self::Returned => {
                "nothing to do: a restart with the same group.instance.id moves no partitions"
            }
            Self::Heartbeat => {
                "the process stayed connected but sent no heartbeats: check for a paused or \
                 starved process (garbage collection, a throttled or swapping host, a blocked \
                 async runtime, a slow handler in a client such as KafkaJS) and for network \
                 problems before you raise session.timeout.ms"
            }
            Self::Progress => {
                "processing took longer than allowed: raise max.poll.interval.ms, lower \
                 max.poll.records, or speed up the handler"
            }
            Self::Crash => {
                "check the member's host and log: it crashed, was killed or lost its network. If \
                 it is meant to restart, set group.instance.id so that it keeps its partitions"
            }
            Self::Operator => {
                "this was deliberate, but a process that is still running will rejoin: stop it if \
                 it should stay out of the group"
            }
            Self::DidNotReturn => {
                "the static member did not rejoin in time: check why it did not restart, or raise \
                 session.timeout.ms if a restart takes that long"
            }
            Self::Replaced => {
                "this is expected if you were replacing the old process. Otherwise, two processes \
                 use the same group.instance.id: give each a unique one"
            }
            Self::Expelled => {
                "check the log of the group's coordinator; this client is older than the cluster \
                 and does not recognize the cause"
            }
            _ => return None,
        })
    }

    /// Returns the advice for changes to the group as a whole.
    fn about_the_group(self) -> Option<&'static str> {
        Some(match self {
            Self::SubscriptionChanged => {
                "this is expected during a rolling deployment; afterwards, all members should \
                 subscribe to the same topics"
            }
            Self::RebalanceAsked => {
                "nothing to do unless it keeps repeating: a cooperative assignor needs a second \
                 rebalance to move a partition, and Kafka Streams requests one while it warms up \
                 its state"
            }
            Self::TopicsChanged => {
                "nothing to do: new partitions and matching topics are assigned automatically"
            }
            Self::AssignorChanged => {
                "this is expected during a rolling deployment; Kafka members choose the assignor \
                 by a vote, and otherwise the newest member that specifies one decides"
            }
            Self::DrainOverdue => {
                "the records after the old owner's last commit were read twice: raise \
                 drain.timeout.ms, or finish faster after a revocation (lower max.poll.records, \
                 commit more often)"
            }
            Self::SlowDrain => {
                "the new owner had to wait for the old owner: finish faster after a revocation \
                 (lower max.poll.records, speed up the handler), or accept the pause"
            }
            Self::OffsetsReset => {
                "the offsets were reset manually; to undo the reset, run: waymark group undo \
                 GROUP --to TIME"
            }
            Self::OffsetsUndone => {
                "earlier offsets were restored manually; to see the offset history, run: waymark \
                 group history GROUP"
            }
            Self::OffsetsDeleted => {
                "offsets were deleted manually, so auto.offset.reset decides where members start \
                 in those partitions; to set the offsets, run: waymark group reset GROUP"
            }
            Self::ExpiryAnnounced => {
                "before that date, start a member or commit offsets manually; or increase the \
                 group's offset retention"
            }
            Self::OffsetsExpired => {
                "the group had no members for longer than its offset retention, so \
                 auto.offset.reset decides where members start; to set the offsets, run: waymark \
                 group reset GROUP"
            }
            _ => return None,
        })
    }

    /// Returns the advice for the group's current state, and for a coordinator change.
    fn about_now(self) -> Option<&'static str> {
        Some(match self {
            Self::CoordinatorChanged => {
                "nothing to do: the change lost no members, offsets or assignments"
            }
            Self::CrashLoop => {
                "the process is in a crash loop: stop restarting it, find the first failure in \
                 its log, and fix that"
            }
            Self::SlowProgress => {
                "the member will soon be removed from the group: raise max.poll.interval.ms, \
                 lower max.poll.records, or speed up the handler"
            }
            Self::GoingSilent => {
                "the member will soon be removed from the group: check whether its process is \
                 paused, starved of CPU or disconnected"
            }
            Self::Draining => {
                "wait: at the deadline, the old owner is fenced and the new owner starts at the \
                 last committed offset"
            }
            Self::IdleMembers => {
                "there are more members than partitions: stop some members, or add partitions to \
                 the topics"
            }
            Self::Unowned => {
                "no member reads these partitions: make sure that a member subscribes to their \
                 topics"
            }
            _ => return self.about_progress(),
        })
    }

    /// Returns the advice for lag, and for what keeps a group from making progress.
    fn about_progress(self) -> Option<&'static str> {
        Some(match self {
            Self::FallingBehind => {
                "start a consumer if the group has no members; otherwise producers are faster than \
                 the group: add members (up to one per partition), add partitions, or speed up the \
                 handler"
            }
            Self::LossAhead => {
                "catch up before then by adding members or speeding up the handler, or raise the \
                 topics' retention.ms and retention.bytes"
            }
            Self::RecordsLost => {
                "these records are lost; to prevent further loss, raise the topics' retention.ms \
                 and retention.bytes, or hold retention for this group"
            }
            Self::OpenTransaction => {
                "check whether its producer is still running; if the producer has stopped \
                 permanently, abort the transaction with: waymark transaction abort ID"
            }
            Self::CommitOfNonOwner => {
                "commit only assigned partitions, and discard the offsets of revoked partitions: \
                 a Kafka client rejoins the group after each rejected commit"
            }
            Self::CommitOfNonMember => {
                "make the client subscribe, or give it another group.id; to change the offsets of \
                 a running group, run: waymark group reset GROUP"
            }
            Self::UnreadableTopic => {
                "the member is assigned no partitions of that topic; grant it read permission, or \
                 remove the ACL that denies it; to find that ACL, run: waymark acl test USER read \
                 --topic TOPIC"
            }
            Self::OffsetBeyondEnd => {
                "until the log reaches that offset, a consumer is sent to where auto.offset.reset \
                 says, and afterwards it starts at the offset; both can skip records. Find the \
                 wrong commit in the group's history, and move the offset back with: waymark group \
                 reset GROUP"
            }
            Self::OffsetBeforeStart => {
                "a Kafka consumer with the default auto.offset.reset=latest also skips the records \
                 that remain; to read them, run: waymark group reset GROUP --to earliest"
            }
            Self::RedriveGroup => {
                "do not consume in this group, reset it or delete it, because that changes which \
                 jobs count as failed; to list the jobs, run: waymark group failed GROUP"
            }
            Self::LagUnknown => "some leaders did not respond; see: waymark cluster health",
            _ => return super::shares::advice(self),
        })
    }
}
