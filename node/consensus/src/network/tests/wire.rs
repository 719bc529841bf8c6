//! Round-trip tests of every request and response, through messages and bytes.

use openraft::raft::{
    AppendError, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use proptest::prelude::*;
use prost::Message;

use super::super::heartbeat_info;
use super::super::raft_rpc::VoteKind;
use super::super::wire::*;
use super::*;
use crate::raft::membership::RaftMembership;
use crate::raft::membership::tests::{any_log_id, any_membership, any_replica};

/// Encodes and decodes a message.
#[allow(clippy::needless_pass_by_value, reason = "reads better where it is used")]
fn trip<M: Message + Default>(message: M) -> M {
    M::decode(Bytes::from(message.encode_to_vec())).unwrap()
}

fn any_vote() -> impl Strategy<Value = Vote> {
    (any::<u64>(), any_replica(), any::<bool>()).prop_map(|(term, node, committed)| {
        let mut vote = Vote::new(term, RaftNode(node));
        vote.committed = committed;
        vote
    })
}

fn any_payload() -> impl Strategy<Value = EntryPayload<Payload, RaftMembership>> {
    prop_oneof![
        Just(EntryPayload::Blank),
        proptest::collection::vec(any::<u8>(), 0..40)
            .prop_map(|bytes| EntryPayload::Normal(Payload(bytes.into()))),
        any_membership().prop_map(EntryPayload::Membership),
    ]
}

fn maybe_log_id() -> impl Strategy<Value = Option<LogId>> {
    proptest::option::of(any_log_id())
}

/// Entries that follow `previous` without a hole.
fn any_append() -> impl Strategy<Value = AppendEntriesRequest<C>> {
    let entries = proptest::collection::vec((any_replica(), any_payload()), 0..5);
    (any_vote(), proptest::option::of((any::<u32>(), any_replica())), entries, maybe_log_id())
        .prop_map(|(vote, previous, entries, leader_commit)| {
            let id = |index, leader| to_raft_log_id(record::LogId { term: 3, leader, index });
            let prev_log_id = previous.map(|(index, leader)| id(u64::from(index), leader));
            let first = prev_log_id.map_or(0, |id| id.index + 1);
            let entries = (first..)
                .zip(entries)
                .map(|(index, (leader, payload))| Entry { log_id: id(index, leader), payload })
                .collect();
            let leader_commit = leader_commit.filter(|commit| commit.leader_id <= vote.leader_id);
            AppendEntriesRequest { vote, prev_log_id, entries, leader_commit }
        })
}

proptest! {
    #[test]
    fn append_requests_read_back(request in any_append()) {
        let back = append_from(trip(append_to(request.clone()))).unwrap();
        prop_assert_eq!(back.vote, request.vote);
        prop_assert_eq!(back.prev_log_id, request.prev_log_id);
        prop_assert_eq!(back.leader_commit, request.leader_commit);
        prop_assert!(back.entries == request.entries);
    }

    #[test]
    fn append_answers_read_back(last in maybe_log_id(), at in any_log_id(), vote in any_vote()) {
        let conflict = AppendError::Conflict { log_id: at, hint: None };
        for answer in [Ok(last), Err(conflict), Err(AppendError::HigherVote(vote))] {
            prop_assert_eq!(answer_from(trip(answer_to(&answer))), Ok(answer));
        }
    }

    #[test]
    fn votes_read_back(vote in any_vote(), last in maybe_log_id(), flag in any::<bool>()) {
        let route = Route { shard: ShardId(1), from: replica(1), to: replica(2) };
        for kind in [VoteKind::PreVote, VoteKind::Election, VoteKind::Transfer] {
            let mut request = VoteRequest::new(vote, last);
            request.leadership_transfer_from = (kind == VoteKind::Transfer).then_some(vote);
            let message = trip(vote_request_to(route, &request, kind == VoteKind::PreVote));
            prop_assert_eq!(vote_request_from(message), Ok((VoteRequest::new(vote, last), kind)));
        }
        let response = VoteResponse::new(vote, last, flag);
        prop_assert_eq!(vote_response_from(trip(vote_response_to(&response))), Ok(response));
    }

    #[test]
    fn transfers_read_back(vote in any_vote(), other in any_vote(), last in maybe_log_id(), to in any_replica()) {
        let request = TransferLeaderRequest::new(vote, RaftNode(to), last);
        let route = Route { shard: ShardId(1), from: replica(1), to: replica(2) };
        prop_assert_eq!(transfer_from(trip(transfer_to(route, &request))), Ok(request));
        for response in [
            Ok(()),
            Err(TransferLeaderError::VoteChanged { expected: vote, actual: other }),
            Err(TransferLeaderError::LogNotFlushed { expected: last, actual: None }),
        ] {
            let back = transfer_response_from(trip(transfer_response_to(&response)));
            prop_assert_eq!(back, Ok(response));
        }
    }
}

#[test]
fn the_commit_of_a_later_leader_is_neither_sent_nor_accepted() {
    let vote = Vote::new_committed(3, RaftNode(replica(2)));
    for (term, node, is_kept) in [(2, 3, true), (3, 2, true), (3, 3, false), (4, 1, false)] {
        let commit = to_raft_log_id(record::LogId { term, leader: replica(node), index: 3 });
        let request = AppendEntriesRequest { vote, leader_commit: Some(commit), ..append(3, 1) };
        let mut message = append_to(request);
        assert_eq!(message.commit.is_some(), is_kept, "term {term} of node {node}");
        message.commit = Some(log_id_to(commit));
        assert_eq!(append_from(message).unwrap().leader_commit, is_kept.then_some(commit));
    }
}

#[test]
fn a_hole_between_entries_is_refused() {
    let mut request = append(3, 10);
    request.entries.push(entry(5, 10));
    assert!(append_from(append_to(request)).is_err());
}

#[test]
fn a_payload_is_a_slice_of_the_received_message() {
    let bytes = Bytes::from(append_to(append(3, 1000)).encode_to_vec());
    let range = bytes.as_ptr_range();
    let request = append_from(waymark_proto::peer::AppendRequest::decode(bytes).unwrap()).unwrap();
    let EntryPayload::Normal(payload) = &request.entries[0].payload else { panic!("a command") };
    assert!(range.contains(&payload.0.as_ptr()), "not copied");
}

#[test]
fn a_peer_learns_whether_a_journal_is_slow() {
    for journal_is_slow in [false, true] {
        let info = HeartbeatInfo { journal_is_slow, ..HeartbeatInfo::default() };
        assert_eq!(heartbeat_info::decode(trip(heartbeat_info::encode(info.clone()))), info);
    }
}
