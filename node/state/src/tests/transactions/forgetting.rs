//! What a shard does once it has lost entries, and once it must forget transactional ids.

use super::*;
use crate::command::{CatalogCommand, CommitOffsets, OffsetCommit};
use crate::tests::arbitrary::{bootstrap, pool};
use crate::topic_config::KeySet;
use crate::transactions::TransactionPhase;

const RENEWED: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 70, epoch: 0 };
/// An identity that only the lost entries have given out.
const LOST: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 7, epoch: 30 };
const SKIP: Command = Command::SkipLostValues { skipped: 100 };

/// Returns a recovered coordinator whose id has the identity [`SECOND`].
fn recovered() -> OneShard {
    let mut shard = OneShard::new();
    shard.init(None).unwrap();
    shard.apply(SKIP);
    shard
}

#[test]
fn after_a_recovery_an_id_opens_no_transaction_until_it_has_a_new_producer_id() {
    let mut shard = recovered();
    for producer in [SECOND, LOST] {
        assert_eq!(shard.add(producer, false, 9), Err(UnknownProducerId.into()));
    }
    assert!(shard.known().needs_producer_id());
    assert_eq!(shard.init(None), Ok(RENEWED));
    assert_eq!(shard.add(RENEWED, false, 9), Ok(RENEWED));
    assert_eq!(shard.init(None), Ok(ProducerIdAndEpoch { epoch: 1, ..RENEWED }));
}

#[test]
fn after_a_recovery_a_running_process_may_go_on_and_a_replaced_one_may_not() {
    for running in [SECOND, LOST] {
        assert_eq!(recovered().init(Some(running)), Ok(RENEWED));
    }
    for replaced in [FIRST, ProducerIdAndEpoch { id: 8, ..LOST }] {
        assert_eq!(recovered().init(Some(replaced)), Err(Fenced.into()));
    }
    assert_eq!(OneShard::new().init(Some(LOST)), Err(Fenced.into()), "nothing is lost");
}

#[test]
fn a_transaction_that_has_survived_a_recovery_can_be_committed() {
    let mut shard = OneShard::new();
    shard.add(FIRST, true, 9).unwrap();
    shard.apply(SKIP);
    assert_eq!(shard.add(FIRST, true, 9), Ok(FIRST));
    assert_eq!(shard.end(LOST, true, true), Err(UnknownProducerId.into()));
    for _ in 0..2 {
        assert_eq!(shard.end(FIRST, true, true), Ok(RENEWED));
    }
    assert_eq!(shard.known().last.unwrap().phase, TransactionPhase::Ending(Decision::Committed));
    assert!(!shard.known().needs_producer_id());
}

#[test]
fn a_recovery_raises_leader_epochs_generations_and_the_incarnations_of_new_groups() {
    let mut shard = OneShard::new();
    let commit = |group: &str| {
        let items = vec![OffsetCommit::default()];
        Command::CommitOffsets(CommitOffsets {
            group: group.to_owned(),
            items,
            ..Default::default()
        })
    };
    shard.apply(commit("old"));
    shard.apply(SKIP);
    shard.apply(commit("new"));
    assert_eq!(shard.state.partition(at()).unwrap().leader_epoch, 100);
    assert_eq!(shard.state.group("old").unwrap().generation, 100);
    assert_eq!(shard.state.group("new").unwrap().incarnation, 102);
}

#[test]
fn a_recovery_raises_the_versions_of_the_metadata_and_of_each_topic() {
    let mut shard = OneShard { state: ShardState::new(ShardId::CATALOG), index: 0 };
    let create = CatalogCommand::CreateTopic {
        topic: topic(1),
        name: "orders".to_owned(),
        partitions: 1,
        replication: 3,
        configs: Vec::new(),
        keys: KeySet::Original,
        time_ms: 1,
    };
    for command in [bootstrap(3), pool(3, 1), create] {
        shard.apply(Command::Catalog(command));
    }
    let before = shard.state.catalog().unwrap().metadata_version();
    shard.apply(SKIP);
    let catalog = shard.state.catalog().unwrap();
    assert_eq!(catalog.metadata_version(), before + 100);
    assert_eq!(catalog.topic(topic(1)).unwrap().version, 101);
}

#[test]
fn an_id_is_forgotten_only_if_it_is_named_and_still_idle() {
    let outlives = |shard: &mut OneShard, id: &str, last_used_before_ms| {
        shard.apply(Command::ForgetTransactionalIds {
            ids: vec![id.to_owned()],
            last_used_before_ms,
        });
        shard.state.transactional_id("t").is_some()
    };
    let mut idle = OneShard::new();
    assert!(outlives(&mut idle, "other", 2));
    assert!(outlives(&mut idle, "t", 1));
    assert!(!outlives(&mut idle, "t", 2));

    let mut busy = OneShard::new();
    busy.add(FIRST, true, 9).unwrap();
    assert!(outlives(&mut busy, "t", 2));
}
