//! Members of Kafka's newer group protocol (KIP-848): each heartbeat says what a member wants and
//! owns, and the answer says what it may own. A member has one epoch for all of its partitions. So
//! while it has something to give up, it hears only what it keeps, and goes on in its old epoch: a
//! late commit of what it gives up is refused. Then it hears everything, in the new one.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions as OwnedPartitions;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};

use super::error_codes::{Family, code_of, message_of};
use super::members::{
    LONGEST_DRAIN_MS, LONGEST_WORK_MS, WITHIN, check_ids, kept, legal_names, since,
};
use super::topic_names::{from_uuid, to_uuid};
use super::{Caller, KafkaService};
use crate::broker::groups::coordinator::{
    Assigned, Assignor, Limits, MemberAssignment, MemberUpdate, Subscription,
};

/// The epochs by which a member joins, leaves, and leaves its seat to return to it.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const LEAVES_TO_RETURN: i32 = -2;
/// The coordinator decides how long a member may be silent; as in Kafka.
const SESSION_MS: i32 = 45_000;
/// So many heartbeats a member may say nothing of what it was told to give up, before it is asked
/// for all that it owns.
const UNANSWERED: u32 = 10;

/// What a member has said and was told since it joined, or since this coordinator began.
#[derive(Debug, Clone, Default)]
pub(super) struct MemberView {
    pub(super) epoch: i32,
    subscription: Subscription,
    /// What it said that it owns, and what it was told since.
    may_own: BTreeSet<TopicPartition>,
    told: BTreeSet<TopicPartition>,
    /// Heartbeats that gave up nothing since it had to.
    unanswered: u32,
}

/// As over gRPC.
const LONGEST_PATTERN: usize = 4_096;

fn refusal(code: FailureCode, message: &str) -> Failure {
    Failure::new(code, message)
}

impl KafkaService {
    pub(super) async fn consumer_heartbeat(
        &self,
        mut asked: ConsumerGroupHeartbeatRequest,
        _: i16,
        caller: Caller,
    ) -> ConsumerGroupHeartbeatResponse {
        if asked.member_id.is_empty() && asked.member_epoch == JOINS {
            // Clients of the first version are given their id.
            asked.member_id = StrBytes::from_string(uuid::Uuid::new_v4().to_string());
        }
        let heard = match asked.member_epoch {
            _ if asked.member_id.is_empty() => {
                Err(refusal(FailureCode::InvalidArgument, "a member needs an id"))
            }
            JOINS.. => self.member_heard(&asked, &caller).await,
            LEAVES => self.member_leaves(&asked, &caller).await,
            LEAVES_TO_RETURN if asked.instance_id.is_some() => {
                self.member_leaves(&asked, &caller).await
            }
            _ => Err(refusal(FailureCode::InvalidArgument, "no member has such an epoch")),
        };
        let answer = heard.unwrap_or_else(|failure| {
            ConsumerGroupHeartbeatResponse::default()
                .with_error_code(code_of(&failure, Family::ConsumerHeartbeat))
                .with_error_message(message_of(&failure))
        });
        answer.with_member_id(Some(asked.member_id))
    }

    async fn member_heard(
        &self,
        asked: &ConsumerGroupHeartbeatRequest,
        caller: &Caller,
    ) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
        let (group, member) = (asked.group_id.as_str(), asked.member_id.as_str());
        check_ids(group, member, asked.instance_id.as_ref())?;
        let joins = asked.member_epoch == JOINS;
        let view = self.view(asked)?;
        let before = self.parts.groups.assignment(group, member).await.ok();
        let epoch = match &before {
            Some(before) if joins => before.generation,
            _ => asked.member_epoch,
        };
        let update = MemberUpdate {
            group: group.to_owned(),
            member: member.to_owned(),
            // A member that joins again begins anew, and keeps what nobody has asked back.
            member_epoch: (!joins || before.is_some()).then_some(epoch),
            instance: asked.instance_id.as_ref().map(ToString::to_string),
            rack: asked.rack_id.as_ref().map(ToString::to_string).unwrap_or_default(),
            subscription: says_subscription(asked).then(|| view.subscription.clone()),
            assignor: Some(assignor(asked.server_assignor.as_deref().unwrap_or("uniform"))?),
            assignor_only_if_first: true,
            limits: limits(asked)?,
            owned: before.map(|it| still_owned(&it, &view.may_own)),
            actor: caller.actor(member),
            ..MemberUpdate::default()
        };
        let after = self.parts.groups.update(update, Instant::now() + WITHIN).await?;
        let must_give_up = |it: &Assigned| {
            view.may_own.contains(&it.at) && (it.revoked.is_some() || since(it) > epoch)
        };
        let waits = after.assigned.iter().any(must_give_up);
        let epoch = if waits { epoch } else { after.generation };
        let told: BTreeSet<TopicPartition> = kept(&after, epoch).map(|it| it.at).collect();
        let is_news = says_all(asked) || told != view.told;
        let answer = ConsumerGroupHeartbeatResponse::default()
            .with_member_epoch(epoch)
            .with_heartbeat_interval_ms(after.heartbeat_ms)
            .with_assignment(is_news.then(|| by_topic(&told)));
        let may_own = view.may_own.union(&told).copied().collect();
        let unanswered = if waits { view.unanswered + 1 } else { 0 };
        self.consumers.note(group, member, MemberView { epoch, may_own, told, unanswered, ..view });
        Ok(answer)
    }

    /// What is known of a member, with what it says now. Clients say only what has changed since
    /// the last answer, and everything after an error.
    fn view(&self, asked: &ConsumerGroupHeartbeatRequest) -> Result<MemberView, Failure> {
        let (group, member) = (asked.group_id.as_str(), asked.member_id.as_str());
        let known = self.consumers.of(group, member).filter(|_| asked.member_epoch != JOINS);
        let must_say_all = known.as_ref().is_none_or(|it| it.unanswered > UNANSWERED);
        if must_say_all && !says_all(asked) {
            let why = "say all that you want and own again: this node does not know it";
            return Err(refusal(FailureCode::CoordinatorLoading, why));
        }
        let mut view = known.unwrap_or_default();
        if let Some(names) = &asked.subscribed_topic_names {
            view.subscription.names = legal_names(names.iter().map(|it| &*it.0));
        }
        if let Some(pattern) = &asked.subscribed_topic_regex {
            if pattern.len() > LONGEST_PATTERN {
                let why = format!("a pattern has at most {LONGEST_PATTERN} bytes");
                return Err(refusal(FailureCode::InvalidPattern, &why));
            }
            view.subscription.pattern = pattern.to_string();
        }
        if let Some(owned) = &asked.topic_partitions {
            view.may_own = view.told.iter().copied().chain(owned.iter().flat_map(named)).collect();
            view.unanswered = 0;
        }
        Ok(view)
    }

    async fn member_leaves(
        &self,
        asked: &ConsumerGroupHeartbeatRequest,
        caller: &Caller,
    ) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
        let (group, member) = (asked.group_id.as_str(), asked.member_id.as_str());
        self.consumers.forget(group, member);
        let update = MemberUpdate {
            group: group.to_owned(),
            member: member.to_owned(),
            member_epoch: Some(0),
            leave: Some(asked.member_epoch == LEAVES_TO_RETURN),
            actor: caller.actor(member),
            ..MemberUpdate::default()
        };
        self.parts.groups.update(update, Instant::now() + WITHIN).await?;
        Ok(ConsumerGroupHeartbeatResponse::default().with_member_epoch(asked.member_epoch))
    }
}

fn says_subscription(asked: &ConsumerGroupHeartbeatRequest) -> bool {
    asked.subscribed_topic_names.is_some() || asked.subscribed_topic_regex.is_some()
}

/// As at the beginning, and after an error.
fn says_all(asked: &ConsumerGroupHeartbeatRequest) -> bool {
    says_subscription(asked) && asked.topic_partitions.is_some()
}

fn assignor(name: &str) -> Result<Assignor, Failure> {
    match name {
        "uniform" => Ok(Assignor::Sticky),
        "range" => Ok(Assignor::Range),
        other => {
            let why = format!("the cluster shares out by uniform and range, not by {other:?}");
            Err(Failure::new(FailureCode::UnsupportedAssignor, why))
        }
    }
}

/// `None`: as before.
fn limits(asked: &ConsumerGroupHeartbeatRequest) -> Result<Option<Limits>, Failure> {
    match asked.rebalance_timeout_ms {
        1.. => Ok(Some(Limits {
            session_ms: SESSION_MS,
            processing_ms: LONGEST_WORK_MS,
            drain_ms: asked.rebalance_timeout_ms.min(LONGEST_DRAIN_MS),
        })),
        _ if asked.member_epoch == JOINS => {
            Err(refusal(FailureCode::InvalidArgument, "a join needs a rebalance timeout"))
        }
        _ => Ok(None),
    }
}

/// All that the member was given, but what it was asked back and no longer owns.
fn still_owned(
    reported: &MemberAssignment,
    may_own: &BTreeSet<TopicPartition>,
) -> BTreeMap<TopicPartition, i64> {
    let owned = reported.assigned.iter();
    let owned = owned.filter(|it| it.revoked.is_none() || may_own.contains(&it.at));
    owned.map(|it| (it.at, it.fencing_epoch)).collect()
}

fn named(owned: &OwnedPartitions) -> impl Iterator<Item = TopicPartition> {
    let partitions = owned.partitions.iter().map(|number| PartitionId(*number));
    from_uuid(owned.topic_id).into_iter().flat_map(move |topic| {
        partitions.clone().map(move |partition| TopicPartition { topic, partition })
    })
}

fn by_topic(partitions: &BTreeSet<TopicPartition>) -> Assignment {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for at in partitions {
        topics.entry(at.topic).or_default().push(at.partition.0);
    }
    let topics = topics.into_iter().map(|(topic, partitions)| {
        TopicPartitions::default().with_topic_id(to_uuid(topic)).with_partitions(partitions)
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
