//! Converts a proposal's outcome to and from messages, so that a remote caller gets exactly the
//! same result as a local one. Never proposes.

use bytes::Bytes;
use waymark_node_state::groups::Changed;
use waymark_node_state::mirror::MirrorRefusal;
use waymark_node_state::transactions::{ProducerIdAndEpoch, TransactionRefusal, TransactionReply};
use waymark_node_state::{Receipt, Refusal, Reply};
use waymark_proto::ids::{NodeId, ShardId, TopicId};
use waymark_proto::peer;

use super::shares;
use super::wire::{self, Malformed};
use crate::raft::proposal::{Committed, OutcomeLost, ProposeError};
use crate::raft::types::{from_raft_log_id, to_raft_log_id};

pub(super) fn propose_to(outcome: Result<Committed, ProposeError>) -> peer::ProposeResponse {
    use peer::propose_response::Kind;
    let kind = match outcome {
        Ok(committed) => Kind::Committed(peer::Committed {
            reply: Some(reply_to(committed.reply)),
            at: Some(wire::log_id_to(to_raft_log_id(committed.at))),
            durable_replicas: committed.durable_replicas,
            replicas: committed.replicas,
        }),
        Err(error) => Kind::Failure(peer::ProposeFailure { kind: Some(failure_to(error)) }),
    };
    peer::ProposeResponse { kind: Some(kind) }
}

pub(super) fn propose_from(
    response: peer::ProposeResponse,
) -> Result<Result<Committed, ProposeError>, Malformed> {
    use peer::propose_response::Kind;
    match response.kind.ok_or(Malformed("an empty outcome"))? {
        Kind::Committed(committed) => {
            let at = wire::log_id_from(committed.at.ok_or(Malformed("no position"))?)?;
            Ok(Ok(Committed {
                reply: reply_from(committed.reply.ok_or(Malformed("no reply"))?)?,
                at: from_raft_log_id(at),
                durable_replicas: committed.durable_replicas,
                replicas: committed.replicas,
            }))
        }
        Kind::Failure(failure) => {
            failure_from(failure.kind.ok_or(Malformed("an empty failure"))?).map(Err)
        }
    }
}

fn failure_to(error: ProposeError) -> peer::propose_failure::Kind {
    use peer::propose_failure::Kind;
    match error {
        ProposeError::NotLeader { shard, leader } => {
            Kind::NotLeader(peer::NotLeader { shard: shard.0, leader: leader.map(|node| node.0) })
        }
        ProposeError::NoQuorum(shard) => Kind::NoQuorum(shard.0),
        ProposeError::ExpiredUnsent => Kind::ExpiredUnsent(peer::End {}),
        ProposeError::OutcomeUnknown(why) => Kind::OutcomeUnknown(why.to_string()),
        ProposeError::TooLarge { bytes, limit } => Kind::TooLarge(peer::TooLarge { bytes, limit }),
        ProposeError::NotHere(shard) => Kind::NotHere(shard.0),
        // Only arises when a command is encoded, and peers send encoded commands.
        ProposeError::Inactive(inactive) => Kind::OutcomeUnknown(inactive.to_string()),
    }
}

fn failure_from(kind: peer::propose_failure::Kind) -> Result<ProposeError, Malformed> {
    use peer::propose_failure::Kind;
    Ok(match kind {
        Kind::NotLeader(to) => {
            ProposeError::NotLeader { shard: ShardId(to.shard), leader: to.leader.map(NodeId) }
        }
        Kind::NoQuorum(shard) => ProposeError::NoQuorum(ShardId(shard)),
        Kind::ExpiredUnsent(_) => ProposeError::ExpiredUnsent,
        Kind::OutcomeUnknown(why) => OutcomeLost::Forwarded(why).into(),
        Kind::TooLarge(peer::TooLarge { bytes, limit }) => ProposeError::TooLarge { bytes, limit },
        Kind::NotHere(shard) => ProposeError::NotHere(ShardId(shard)),
    })
}

fn reply_to(reply: Reply) -> peer::Reply {
    use peer::reply::Kind;
    let kind = match reply {
        Reply::Done => Kind::Done(peer::End {}),
        Reply::Produced(verdicts) => Kind::Produced(peer::ProducedReply {
            verdicts: verdicts.into_iter().map(verdict_to).collect(),
        }),
        Reply::Committed(verdicts) => Kind::Committed(peer::CommittedReply {
            verdicts: verdicts.into_iter().map(commit_verdict_to).collect(),
        }),
        Reply::Group(changed) => Kind::Group(group_to(changed)),
        Reply::OffsetsDeleted(count) => Kind::OffsetsDeleted(count),
        Reply::LogStarts(starts) => Kind::LogStarts(peer::LogStartsReply {
            starts: starts.into_iter().map(log_start_to).collect(),
        }),
        Reply::Topic { topic, version } => {
            Kind::Topic(peer::TopicReply { topic_id: topic_to(topic), version })
        }
        Reply::Pool(shards) => Kind::Pool(peer::PoolReply {
            shards: shards.into_iter().map(|shard| shard.0).collect(),
        }),
        Reply::ProducerIds { first, count } => {
            Kind::ProducerIds(peer::ProducerIdsReply { first, count })
        }
        Reply::Incarnation(incarnation) => Kind::Incarnation(incarnation),
        Reply::Transaction(it) => Kind::Transaction(peer::TransactionReply {
            producer_id: it.producer.id,
            producer_epoch: it.producer.epoch.into(),
            number: it.number,
            is_first_of_epoch: it.is_first_of_epoch,
        }),
        Reply::ShareStarts(starts) => Kind::ShareStarts(peer::ShareStartsReply {
            starts: starts.into_iter().map(shares::start_to).collect(),
        }),
        Reply::Refused(refusal) => Kind::Refused(refusal_to(refusal)),
    };
    peer::Reply { kind: Some(kind) }
}

fn reply_from(reply: peer::Reply) -> Result<Reply, Malformed> {
    use peer::reply::Kind;
    Ok(match reply.kind.ok_or(Malformed("an empty reply"))? {
        Kind::Done(_) => Reply::Done,
        Kind::Produced(produced) => Reply::Produced(all_from(produced.verdicts, verdict_from)?),
        Kind::Committed(committed) => {
            Reply::Committed(all_from(committed.verdicts, commit_verdict_from)?)
        }
        Kind::Group(group) => Reply::Group(group_from(group)?),
        Kind::OffsetsDeleted(count) => Reply::OffsetsDeleted(count),
        Kind::LogStarts(list) => Reply::LogStarts(all_from(list.starts, log_start_from)?),
        Kind::Topic(topic) => {
            Reply::Topic { topic: topic_from(&topic.topic_id)?, version: topic.version }
        }
        Kind::Pool(pool) => Reply::Pool(pool.shards.into_iter().map(ShardId).collect()),
        Kind::ProducerIds(ids) => Reply::ProducerIds { first: ids.first, count: ids.count },
        Kind::Incarnation(incarnation) => Reply::Incarnation(incarnation),
        Kind::Transaction(it) => {
            let epoch = it.producer_epoch.try_into().map_err(|_| Malformed("a bad epoch"))?;
            Reply::Transaction(TransactionReply {
                producer: ProducerIdAndEpoch { id: it.producer_id, epoch },
                number: it.number,
                is_first_of_epoch: it.is_first_of_epoch,
            })
        }
        Kind::ShareStarts(list) => {
            Reply::ShareStarts(list.starts.into_iter().map(shares::start_from).collect())
        }
        Kind::Refused(refusal) => Reply::Refused(refusal_from(refusal)?),
    })
}

fn all_from<M, T>(
    messages: Vec<M>,
    from: fn(M) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    messages.into_iter().map(from).collect()
}

fn commit_verdict_to(verdict: Result<(), Refusal>) -> peer::CommitVerdict {
    peer::CommitVerdict { refused: verdict.err().map(refusal_to) }
}

fn commit_verdict_from(verdict: peer::CommitVerdict) -> Result<Result<(), Refusal>, Malformed> {
    Ok(verdict.refused.map(refusal_from).transpose()?.map_or(Ok(()), Err))
}

fn group_to(changed: Changed) -> peer::GroupReply {
    peer::GroupReply {
        generation: changed.generation,
        news: changed.notifies,
        offsets: changed.offsets.into_iter().map(commit_verdict_to).collect(),
        before: changed.before.into_iter().map(|offset| peer::OptionalOffset { offset }).collect(),
    }
}

fn group_from(reply: peer::GroupReply) -> Result<Changed, Malformed> {
    Ok(Changed {
        generation: reply.generation,
        notifies: reply.news,
        offsets: all_from(reply.offsets, commit_verdict_from)?,
        before: reply.before.into_iter().map(|previous| previous.offset).collect(),
    })
}

fn verdict_to(verdict: Result<Receipt, Refusal>) -> peer::Verdict {
    use peer::verdict::Kind;
    let kind = match verdict {
        Ok(receipt) => Kind::Receipt(peer::Receipt {
            base_offset: receipt.base_offset,
            record_count: receipt.record_count,
            append_time_ms: receipt.append_time_ms,
            leader_epoch: receipt.leader_epoch,
            log_start_offset: receipt.log_start_offset,
            duplicate: receipt.duplicate,
        }),
        Err(refusal) => Kind::Refused(refusal_to(refusal)),
    };
    peer::Verdict { kind: Some(kind) }
}

fn verdict_from(verdict: peer::Verdict) -> Result<Result<Receipt, Refusal>, Malformed> {
    use peer::verdict::Kind;
    match verdict.kind.ok_or(Malformed("an empty verdict"))? {
        Kind::Receipt(receipt) => Ok(Ok(Receipt {
            base_offset: receipt.base_offset,
            record_count: receipt.record_count,
            append_time_ms: receipt.append_time_ms,
            leader_epoch: receipt.leader_epoch,
            log_start_offset: receipt.log_start_offset,
            duplicate: receipt.duplicate,
        })),
        Kind::Refused(refusal) => refusal_from(refusal).map(Err),
    }
}

fn log_start_to(start: Result<i64, Refusal>) -> peer::LogStart {
    use peer::log_start::Kind;
    let kind = match start {
        Ok(offset) => Kind::Offset(offset),
        Err(refusal) => Kind::Refused(refusal_to(refusal)),
    };
    peer::LogStart { kind: Some(kind) }
}

fn log_start_from(start: peer::LogStart) -> Result<Result<i64, Refusal>, Malformed> {
    use peer::log_start::Kind;
    match start.kind.ok_or(Malformed("an empty log start"))? {
        Kind::Offset(offset) => Ok(Ok(offset)),
        Kind::Refused(refusal) => refusal_from(refusal).map(Err),
    }
}

fn refusal_to(refusal: Refusal) -> peer::Refusal {
    use peer::refusal::Kind;
    let none = peer::End {};
    let kind = match refusal {
        Refusal::NoPartition(at) => Kind::NoPartition(wire::partition_to(at)),
        Refusal::Moving(at) => Kind::Moving(wire::partition_to(at)),
        Refusal::NoTopic(topic) => Kind::NoTopic(topic_to(topic)),
        Refusal::TopicExists(name) => Kind::TopicExists(name),
        Refusal::VersionMismatch { actual } => Kind::VersionMismatch(actual),
        Refusal::UserCondition { exists } => Kind::UserCondition(exists),
        Refusal::NoPool(factor) => Kind::NoPool(factor),
        Refusal::Invalid(why) => Kind::Invalid(why),
        Refusal::PartitionLimit(why) => Kind::PartitionLimit(why),
        Refusal::ConditionFailed { actual } => {
            Kind::ConditionFailed(peer::OptionalOffset { offset: actual })
        }
        Refusal::OutOfOrderSequence { expected } => Kind::OutOfOrderSequence(expected),
        Refusal::DuplicateSequence => Kind::DuplicateSequence(none),
        Refusal::ProducerFenced => Kind::ProducerFenced(none),
        Refusal::UnknownProducer => Kind::UnknownProducer(none),
        Refusal::BatchTooLarge { limit } => Kind::BatchTooLarge(limit),
        Refusal::BadBatch => Kind::BadBatch(none),
        Refusal::Superseded => Kind::Superseded(none),
        Refusal::SequenceBehind { actual } => Kind::SequenceBehind(actual),
        Refusal::Fenced { actual } => Kind::Fenced(actual),
        Refusal::NotAttempted => Kind::NotAttempted(none),
        Refusal::NoGroup => Kind::NoGroup(none),
        Refusal::MovedSince { generation } => Kind::MovedSince(generation),
        Refusal::GroupNotEmpty => Kind::GroupNotEmpty(none),
        Refusal::GroupFull { limit } => Kind::GroupFull(limit as u64),
        Refusal::UnknownMember => Kind::UnknownMember(none),
        Refusal::NotOwner(at) => Kind::NotOwner(wire::partition_to(at)),
        Refusal::InstanceInUse(instance) => Kind::InstanceInUse(instance),
        Refusal::InstanceFenced => Kind::InstanceFenced(none),
        Refusal::TopicInUse => Kind::TopicInUse(none),
        Refusal::NoMajorityWithout => Kind::NoMajorityWithout(none),
        Refusal::OffsetOutOfRange { log_start, next_offset } => {
            Kind::OffsetOutOfRange(peer::OffsetRange { log_start, next_offset })
        }
        Refusal::Misplaced(why) => Kind::Misplaced(why.to_owned()),
        Refusal::Transaction(refusal) => Kind::Transaction(refusal as u32),
        Refusal::Mirror(refusal) => Kind::Mirror(refusal as u32),
        Refusal::IllegalGeneration { actual } => Kind::IllegalGeneration(actual),
        Refusal::Rebalancing => Kind::Rebalancing(none),
        // Only a group's coordinator proposes what is refused like this, so no peer waits for it.
        local @ (Refusal::GroupTooLarge { .. }
        | Refusal::InconsistentProtocol(_)
        | Refusal::OnlyCompacted
        | Refusal::Outdated
        | Refusal::MembersAssign) => Kind::Invalid(local.to_string()),
    };
    peer::Refusal { kind: Some(kind) }
}

fn refusal_from(refusal: peer::Refusal) -> Result<Refusal, Malformed> {
    use peer::refusal::Kind;
    Ok(match refusal.kind.ok_or(Malformed("an empty refusal"))? {
        Kind::NoPartition(at) => Refusal::NoPartition(wire::partition_from(Some(&at))?),
        Kind::Moving(at) => Refusal::Moving(wire::partition_from(Some(&at))?),
        Kind::NoTopic(topic) => Refusal::NoTopic(topic_from(&topic)?),
        Kind::TopicExists(name) => Refusal::TopicExists(name),
        Kind::VersionMismatch(actual) => Refusal::VersionMismatch { actual },
        Kind::UserCondition(exists) => Refusal::UserCondition { exists },
        Kind::NoPool(factor) => Refusal::NoPool(factor),
        Kind::Invalid(why) => Refusal::Invalid(why),
        Kind::PartitionLimit(why) => Refusal::PartitionLimit(why),
        Kind::ConditionFailed(at) => Refusal::ConditionFailed { actual: at.offset },
        Kind::OffsetOutOfRange(range) => {
            Refusal::OffsetOutOfRange { log_start: range.log_start, next_offset: range.next_offset }
        }
        Kind::OutOfOrderSequence(expected) => Refusal::OutOfOrderSequence { expected },
        Kind::DuplicateSequence(_) => Refusal::DuplicateSequence,
        Kind::ProducerFenced(_) => Refusal::ProducerFenced,
        Kind::UnknownProducer(_) => Refusal::UnknownProducer,
        Kind::BatchTooLarge(limit) => Refusal::BatchTooLarge { limit },
        Kind::BadBatch(_) => Refusal::BadBatch,
        Kind::Superseded(_) => Refusal::Superseded,
        Kind::SequenceBehind(actual) => Refusal::SequenceBehind { actual },
        Kind::Fenced(actual) => Refusal::Fenced { actual },
        Kind::NotAttempted(_) => Refusal::NotAttempted,
        Kind::NoGroup(_) => Refusal::NoGroup,
        Kind::MovedSince(generation) => Refusal::MovedSince { generation },
        Kind::GroupNotEmpty(_) => Refusal::GroupNotEmpty,
        Kind::GroupFull(limit) => {
            Refusal::GroupFull { limit: usize::try_from(limit).unwrap_or(usize::MAX) }
        }
        Kind::UnknownMember(_) => Refusal::UnknownMember,
        Kind::NotOwner(at) => Refusal::NotOwner(wire::partition_from(Some(&at))?),
        Kind::InstanceInUse(instance) => Refusal::InstanceInUse(instance),
        Kind::InstanceFenced(_) => Refusal::InstanceFenced,
        Kind::TopicInUse(_) => Refusal::TopicInUse,
        Kind::NoMajorityWithout(_) => Refusal::NoMajorityWithout,
        Kind::IllegalGeneration(actual) => Refusal::IllegalGeneration { actual },
        Kind::Rebalancing(_) => Refusal::Rebalancing,
        Kind::Transaction(number) => {
            let known = TransactionRefusal::ALL.into_iter().find(|it| *it as u32 == number);
            known.ok_or(Malformed("an unknown refusal"))?.into()
        }
        Kind::Mirror(number) => {
            let known = MirrorRefusal::ALL.into_iter().find(|refusal| *refusal as u32 == number);
            known.ok_or(Malformed("an unknown refusal"))?.into()
        }
        // The text is only informational. The variant needs a static string, so it is replaced.
        Kind::Misplaced(_) => Refusal::Misplaced("refused by the shard's leader"),
    })
}

fn topic_to(topic: TopicId) -> Bytes {
    Bytes::copy_from_slice(&topic.0)
}

fn topic_from(bytes: &[u8]) -> Result<TopicId, Malformed> {
    TopicId::from_slice(bytes).map_err(|_| Malformed("a bad topic id"))
}
