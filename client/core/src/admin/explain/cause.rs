//! The closed list of causes, each with its severity and advice.

use waymark_proto::suggested_command::SuggestedCommand;

use super::super::groups::{ExpelCause, GroupEventKind};
pub use super::severity::Severity;

/// The cause of a change in a group, or of a problem with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Cause {
    /// The group was created.
    Created,
    /// A member joined.
    Joined,
    /// A member left permanently.
    Left,
    /// A member left temporarily.
    Away,
    /// A new process took over an instance that was away.
    Returned,
    /// Expelled: connected, but sent no heartbeats.
    Heartbeat,
    /// Expelled: processed the same records for too long.
    Progress,
    /// Expelled: lost its connection and did not reconnect.
    Crash,
    /// Expelled by an operator.
    Operator,
    /// Expelled: left temporarily and did not return.
    DidNotReturn,
    /// Expelled: another process took over its instance.
    Replaced,
    /// Expelled, for a cause that this client does not know.
    Expelled,
    /// A member changed its subscription.
    SubscriptionChanged,
    /// Topics were created, deleted, or given more partitions.
    TopicsChanged,
    /// The group changed its assignor.
    AssignorChanged,
    /// A partition was not released in time.
    DrainOverdue,
    /// A partition was released in time, but slowly.
    SlowDrain,
    /// An operator reset offsets.
    OffsetsReset,
    /// An operator restored earlier offsets.
    OffsetsUndone,
    /// An operator removed offsets.
    OffsetsDeleted,
    /// Offsets will be removed.
    ExpiryAnnounced,
    /// Offsets were removed.
    OffsetsExpired,
    /// Another node coordinates the group.
    CoordinatorChanged,
    /// The same instance restarts repeatedly.
    CrashLoop,
    /// A member is approaching its processing timeout.
    SlowProgress,
    /// A member is approaching its session timeout.
    GoingSilent,
    /// A member still holds partitions that are being revoked.
    Draining,
    /// Members without partitions.
    IdleMembers,
    /// Partitions that nobody owns.
    Unowned,
    /// The lag grows.
    FallingBehind,
    /// Retention will remove unread records.
    LossAhead,
    /// Retention has removed unread records.
    RecordsLost,
    /// The lag is unknown.
    LagUnknown,
    /// A member of a client-assigned group asked for a rebalance.
    RebalanceAsked,
    /// The group waits for an open transaction.
    OpenTransaction,
    /// A member commits for partitions that it does not own.
    CommitOfNonOwner,
    /// A client that has not joined commits while the group has members.
    CommitOfNonMember,
    /// A member subscribes to a topic that it may not read.
    UnreadableTopic,
    /// A partition of a share group is at its limit of unfinished records.
    PartitionPaused,
    /// The topic of a share group's dead letters does not take them.
    DeadLettersWait,
    /// A partition's leader has records of a share group, and delivers none now.
    NothingDelivered,
    /// A partition's leader has not said whether it delivers records.
    DeliveryUnknown,
    /// A share group has given jobs up, and has no topic for dead letters.
    NoDeadLetters,
}

impl Cause {
    /// Returns the name used in both JSON and text output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Joined => "joined",
            Self::Left => "left",
            Self::Away => "away",
            Self::Returned => "returned",
            Self::Heartbeat => "heartbeat",
            Self::Progress => "progress",
            Self::Crash => "crash",
            Self::Operator => "operator",
            Self::DidNotReturn => "did_not_return",
            Self::Replaced => "replaced",
            Self::Expelled => "expelled",
            Self::SubscriptionChanged => "subscription_changed",
            Self::TopicsChanged => "topics_changed",
            Self::AssignorChanged => "assignor_changed",
            Self::DrainOverdue => "drain_overdue",
            Self::SlowDrain => "slow_drain",
            Self::OffsetsReset => "offsets_reset",
            Self::OffsetsUndone => "offsets_undone",
            Self::OffsetsDeleted => "offsets_deleted",
            Self::ExpiryAnnounced => "expiry_announced",
            Self::OffsetsExpired => "offsets_expired",
            Self::CoordinatorChanged => "coordinator_changed",
            Self::CrashLoop => "crash_loop",
            Self::SlowProgress => "slow_progress",
            Self::GoingSilent => "going_silent",
            Self::Draining => "draining",
            Self::IdleMembers => "idle_members",
            Self::Unowned => "unowned",
            Self::FallingBehind => "falling_behind",
            Self::LossAhead => "loss_ahead",
            Self::RecordsLost => "records_lost",
            Self::LagUnknown => "lag_unknown",
            Self::RebalanceAsked => "rebalance_asked",
            Self::OpenTransaction => "open_transaction",
            Self::CommitOfNonOwner => "commit_of_non_owner",
            Self::CommitOfNonMember => "commit_of_non_member",
            Self::UnreadableTopic => "unreadable_topic",
            Self::PartitionPaused => "partition_paused",
            Self::DeadLettersWait => "dead_letters_wait",
            Self::NothingDelivered => "nothing_delivered",
            Self::DeliveryUnknown => "delivery_unknown",
            Self::NoDeadLetters => "no_dead_letters",
        }
    }

    /// Returns the cause for an event that triggers a change, or `None` for a consequence, such as
    /// a partition move.
    pub(super) fn of(kind: GroupEventKind, detail: &str) -> Option<Self> {
        Some(match kind {
            GroupEventKind::Created => Self::Created,
            GroupEventKind::Joined => Self::Joined,
            GroupEventKind::Left => Self::Left,
            GroupEventKind::Away => Self::Away,
            GroupEventKind::Returned => Self::Returned,
            GroupEventKind::Expelled(cause) => Self::of_expulsion(cause),
            GroupEventKind::SubscriptionChanged if detail.is_empty() => Self::SubscriptionChanged,
            GroupEventKind::SubscriptionChanged => Self::RebalanceAsked,
            GroupEventKind::TopicsChanged => Self::TopicsChanged,
            GroupEventKind::AssignorChanged => Self::AssignorChanged,
            GroupEventKind::OffsetsReset => Self::OffsetsReset,
            GroupEventKind::OffsetsUndone => Self::OffsetsUndone,
            GroupEventKind::OffsetsDeleted => Self::OffsetsDeleted,
            GroupEventKind::ExpiryAnnounced => Self::ExpiryAnnounced,
            GroupEventKind::OffsetsExpired => Self::OffsetsExpired,
            GroupEventKind::CoordinatorChanged => Self::CoordinatorChanged,
            GroupEventKind::RevokeAsked
            | GroupEventKind::Assigned
            | GroupEventKind::DrainOverdue
            | GroupEventKind::Unknown => return None,
        })
    }

    fn of_expulsion(cause: ExpelCause) -> Self {
        match cause {
            ExpelCause::Heartbeat => Self::Heartbeat,
            ExpelCause::Progress => Self::Progress,
            ExpelCause::Crash => Self::Crash,
            ExpelCause::Operator => Self::Operator,
            ExpelCause::DidNotReturn => Self::DidNotReturn,
            ExpelCause::Replaced => Self::Replaced,
            ExpelCause::Unknown => Self::Expelled,
        }
    }

    /// Returns whether this cause can reassign partitions.
    pub(super) fn moves_partitions(self) -> bool {
        !matches!(
            self,
            Self::Created
                | Self::Away
                | Self::Returned
                | Self::Replaced
                | Self::OffsetsReset
                | Self::OffsetsUndone
                | Self::OffsetsDeleted
                | Self::ExpiryAnnounced
                | Self::OffsetsExpired
                | Self::CoordinatorChanged
        )
    }

    /// Returns the severity.
    #[must_use]
    pub fn gravity(self) -> Severity {
        match self {
            Self::CrashLoop | Self::Unowned | Self::LossAhead | Self::RecordsLost => {
                Severity::Urgent
            }
            Self::Heartbeat
            | Self::Progress
            | Self::Crash
            | Self::DidNotReturn
            | Self::Expelled
            | Self::DrainOverdue
            | Self::SlowDrain
            | Self::SlowProgress
            | Self::GoingSilent
            | Self::FallingBehind
            | Self::ExpiryAnnounced
            | Self::OffsetsExpired
            | Self::OpenTransaction
            | Self::CommitOfNonOwner
            | Self::CommitOfNonMember
            | Self::UnreadableTopic
            | Self::PartitionPaused
            | Self::DeadLettersWait
            | Self::NoDeadLetters
            | Self::LagUnknown => Severity::Warning,
            _ => Severity::Note,
        }
    }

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
            Self::OffsetsDeleted | Self::OffsetsExpired | Self::CommitOfNonMember => {
                self.advice_with(&command("group reset"))
            }
            _ => self.advice().to_owned(),
        }
    }

    /// Returns the advice for membership changes.
    fn about_members(self) -> Option<&'static str> {
        Some(match self {
            Self::Created => "nothing to do",
            Self::Joined | Self::Left => {
                "nothing to do: a planned change; the partitions that moved were handed over without repeated work"
            }
            Self::Away => {
                "nothing to do, if the member is restarting: its partitions wait for it until its session timeout has passed"
            }
            Self::Returned => {
                "nothing to do: a restart under the same group.instance.id moves nothing"
            }
            Self::Heartbeat => {
                "the process was there but did not run: look for a paused or starved process (garbage collection, a throttled or swapping host, a blocked async runtime) and for a bad network; only then raise session.timeout.ms"
            }
            Self::Progress => {
                "the handler needs longer than it may: raise max.poll.interval.ms, or make the batch smaller (max.poll.records), or the handler faster"
            }
            Self::Crash => {
                "look at the member's host and at its log: it crashed, was killed or was cut off; give it a group.instance.id if it is meant to restart, so that its partitions wait for it"
            }
            Self::Operator => {
                "somebody decided this; a process that still runs joins again: stop it, if it should stay out"
            }
            Self::DidNotReturn => {
                "the member announced that it would return and did not in time: see why it did not start again, or raise session.timeout.ms if a restart takes that long"
            }
            Self::Replaced => {
                "expected, if the old process was being replaced; if not, two processes use the same group.instance.id: give each its own"
            }
            Self::Expelled => {
                "see the group's coordinator's log; this client is older than the cluster and does not know the cause"
            }
            _ => return None,
        })
    }

    /// Returns the advice for changes to the group as a whole.
    fn about_the_group(self) -> Option<&'static str> {
        Some(match self {
            Self::SubscriptionChanged => {
                "expected while a new version is rolled out; all members should then read the same topics"
            }
            Self::RebalanceAsked => {
                "nothing to do, unless it goes on and on: a cooperative assignor needs a second rebalance to move a partition, and Streams asks for one while it warms up its state"
            }
            Self::TopicsChanged => {
                "nothing to do: new partitions and topics that match are picked up"
            }
            Self::AssignorChanged => {
                "expected while a new version is rolled out; the newest member that names an assignor decides"
            }
            Self::DrainOverdue => {
                "records since the old owner's last commit were read twice: raise drain.timeout.ms, or finish faster after a revoke (smaller max.poll.records, commit more often)"
            }
            Self::SlowDrain => {
                "the new owner waited for the old one: finish faster after a revoke (smaller max.poll.records, a faster handler), or accept the pause"
            }
            Self::OffsetsReset => {
                "somebody moved the offsets; take it back with: waymark group undo GROUP --to TIME"
            }
            Self::OffsetsUndone => {
                "somebody put the offsets back; see the ledger with: waymark group history GROUP"
            }
            Self::OffsetsDeleted => {
                "somebody removed offsets; members begin there by auto.offset.reset; set them with: waymark group reset GROUP"
            }
            Self::ExpiryAnnounced => {
                "start a member, or commit offsets from outside, before that date; or let the group keep its offsets for longer"
            }
            Self::OffsetsExpired => {
                "the group was without members for longer than its offsets are kept; members begin by auto.offset.reset; choose the offsets with: waymark group reset GROUP"
            }
            _ => return None,
        })
    }

    /// Returns the advice for the group's current state, and for a coordinator change.
    fn about_now(self) -> Option<&'static str> {
        Some(match self {
            Self::CoordinatorChanged => {
                "nothing to do: no member, no offset and no partition was lost by the change"
            }
            Self::CrashLoop => {
                "the process starts and dies again and again: stop restarting it, read its log from the first failure, and fix that"
            }
            Self::SlowProgress => {
                "the member will be expelled soon: raise max.poll.interval.ms, or make the batch smaller (max.poll.records), or the handler faster"
            }
            Self::GoingSilent => {
                "the member will be expelled soon: see whether its process is paused, starved or cut off"
            }
            Self::Draining => {
                "wait: past its deadline the old owner is fenced and the new owner begins at the last committed offset"
            }
            Self::IdleMembers => {
                "there are more members than partitions: stop some, or give the topics more partitions"
            }
            Self::Unowned => "nobody reads these: see that a member subscribes to their topics",
            Self::FallingBehind => {
                "producers are faster than the group: add members (up to one for each partition), more partitions, or a faster handler"
            }
            Self::LossAhead => {
                "catch up before that: add members or a faster handler; or raise retention.ms and retention.bytes of the topics"
            }
            Self::RecordsLost => {
                "these records are gone; raise retention.ms and retention.bytes of the topics, or hold retention for this group"
            }
            Self::OpenTransaction => {
                "see whether its producer still runs; if it is gone for good, end the wait now with: waymark transaction abort ID"
            }
            Self::CommitOfNonOwner => {
                "commit only assigned partitions, and forget the offsets of revoked ones: a Kafka client joins again after each such refusal"
            }
            Self::CommitOfNonMember => {
                "let the client subscribe, or give it another group.id; move a running group's offsets with: waymark group reset GROUP"
            }
            Self::UnreadableTopic => {
                "the member gets none of its partitions; allow it to read, or remove the ACL that denies that; see which with: waymark acl test USER read --topic TOPIC"
            }
            Self::LagUnknown => "leaders did not answer; see: waymark cluster health",
            _ => return super::shares::advice(self),
        })
    }
}
