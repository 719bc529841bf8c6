//! Tests of one coordinator of transactions with paused time: who is fenced, whose offsets a group
//! takes, and which ids make room.

use tokio::time::Instant;
use waymark_node_state::command::{CommitOffsets, Committer};
use waymark_node_state::groups::{Actor, Limits, Subscription};
use waymark_node_state::transactions::TransactionEntry;
use waymark_node_state::{Command, ShardState};
use waymark_proto::failure::FailureCode::{self, Overloaded, ProducerFenced, UnknownMember};

use super::id_limit::eviction;
use crate::admin::{
    AtomicRequest, ConnectionAge, EndRequest, InitRequest, TransactionAdmin as _,
    TransactionalProducer,
};
use crate::groups::coordinator::{GroupCoordinator as _, MemberUpdate};
use crate::tests::fixture::{BrokerFixture, MOMENT, NOON, PATIENCE, at, batch, limits, position};

const TIMEOUT_MS: i32 = 60_000;
const HOUR_MS: i64 = 3_600_000;

fn deadline() -> Instant {
    Instant::now() + PATIENCE
}

impl BrokerFixture {
    /// Takes an id as a new process.
    async fn take_id(&self, id: &str) -> Result<TransactionalProducer, FailureCode> {
        let request = InitRequest {
            id: id.to_owned(),
            known: None,
            timeout_ms: Some(TIMEOUT_MS),
            client: Actor::default(),
        };
        let given = self.broker.init_transactions(request, deadline()).await;
        let identity = given.map_err(|failure| failure.code)?;
        Ok(TransactionalProducer { id: id.into(), identity })
    }

    async fn open_transaction(&self, producer: &TransactionalProducer) {
        self.broker.add_to_transaction(producer, &[at(0)], Some("g"), deadline()).await.unwrap();
    }

    /// Ends a transaction in Kafka's older protocol, on a new connection.
    async fn end(
        &self,
        producer: &TransactionalProducer,
        commits: bool,
    ) -> Result<(), FailureCode> {
        let connection = ConnectionAge { began: Instant::now() + MOMENT, added_to: None };
        let request =
            EndRequest { producer: producer.clone(), commits, raises_epoch: false, connection };
        let ended = self.broker.end_transaction(request, deadline()).await;
        ended.map(|next| assert!(next.is_some())).map_err(|failure| failure.code)
    }
}

#[tokio::test(start_paused = true)]
async fn a_replaced_process_may_repeat_its_commit_and_is_fenced_in_every_other_case() {
    let fixture = BrokerFixture::start().await;
    for decided in [None, Some(false), Some(true)] {
        let old = fixture.take_id("job").await.unwrap();
        fixture.open_transaction(&old).await;
        if let Some(commits) = decided {
            fixture.end(&old, commits).await.unwrap();
        }
        fixture.take_id("job").await.unwrap();
        assert_eq!(fixture.end(&old, false).await, Err(ProducerFenced), "{decided:?}");
        let expected = if decided == Some(true) { Ok(()) } else { Err(ProducerFenced) };
        assert_eq!(fixture.end(&old, true).await, expected, "{decided:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn a_producer_may_abort_what_has_timed_out_until_it_is_replaced() {
    let fixture = BrokerFixture::start().await;
    let old = fixture.take_id("job").await.unwrap();
    fixture.open_transaction(&old).await;
    tokio::time::sleep(3 * PATIENCE).await;
    assert_eq!(fixture.end(&old, false).await, Ok(()));
    fixture.take_id("job").await.unwrap();
    assert_eq!(fixture.end(&old, false).await, Err(ProducerFenced));
}

#[tokio::test(start_paused = true)]
async fn a_replaced_writer_learns_of_its_commit_and_is_fenced_for_other_content() {
    let fixture = BrokerFixture::start().await;
    let old = fixture.take_id("job").await.unwrap();
    let write = async |records| {
        let batches = vec![(at(0), batch(records, None))];
        let request =
            AtomicRequest { producer: old.clone(), batches, offsets: None, fingerprint: None };
        let outcome = fixture.broker.write_atomically(request, deadline()).await;
        outcome.map(|outcome| outcome.receipts.is_ok()).map_err(|failure| failure.code)
    };
    assert_eq!(write(1).await, Ok(true));
    fixture.take_id("job").await.unwrap();
    assert_eq!(write(1).await, Ok(true));
    assert_eq!(write(2).await, Err(ProducerFenced));
}

#[tokio::test(start_paused = true)]
async fn offsets_of_an_unknown_member_need_a_negative_generation_and_an_empty_group() {
    let fixture = BrokerFixture::start().await;
    let producer = fixture.take_id("job").await.unwrap();
    fixture.open_transaction(&producer).await;
    let commit = async |epoch| {
        let committer = Committer::Member { id: "stranger".to_owned(), epoch, instance: None };
        let items = vec![position(at(0), 7)];
        let commit =
            CommitOffsets { group: "g".to_owned(), committer, items, ..Default::default() };
        let stored = fixture.broker.commit_in_transaction(&producer, commit, false, deadline());
        stored.await.and_then(|mut verdicts| verdicts.remove(0)).map_err(|failure| failure.code)
    };
    assert_eq!(commit(-1).await, Ok(()), "the group does not exist");
    assert_eq!(commit(-1).await, Ok(()), "the group is empty");
    assert_eq!(commit(0).await, Err(UnknownMember));

    let join = MemberUpdate {
        group: "g".to_owned(),
        member: "member".to_owned(),
        subscription: Some(Subscription {
            names: ["orders".to_owned()].into(),
            pattern: String::new(),
        }),
        limits: Some(Limits { session_ms: 6_000, processing_ms: 20_000, drain_ms: 3_000 }),
        ..MemberUpdate::default()
    };
    fixture.broker.update(join, deadline()).await.unwrap();
    assert_eq!(commit(-1).await, Err(UnknownMember));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn at_the_limit_one_idle_id_makes_room_and_those_of_several_transactions_go_last() {
    let mut options = limits();
    options.transaction.max_ids = 5;
    let fixture = BrokerFixture::with(options, &[]).await;
    let warnings = async || {
        tokio::time::sleep(PATIENCE).await;
        let notes = fixture.consensus.notes().into_iter();
        notes.filter(|note| note.message.contains("transaction.max_ids is 5")).count()
    };
    let ids = || {
        let names =
            |state: &ShardState| state.transactional_ids().map(|(id, _)| id).collect::<String>();
        fixture.shard().read(names)
    };
    // Each id is used later than the one before it, and `e` has two transactions.
    for (minute, (id, transactions)) in
        (0..).zip([("e", 2), ("d", 1), ("c", 0), ("b", 1), ("a", 1)])
    {
        assert_eq!(warnings().await, usize::from(minute == 4));
        fixture.clock.set(NOON + minute * 60_000);
        let producer = fixture.take_id(id).await.unwrap();
        for _ in 0..transactions {
            fixture.open_transaction(&producer).await;
            fixture.end(&producer, true).await.unwrap();
        }
    }
    fixture.clock.set(NOON + HOUR_MS);
    assert_eq!(fixture.take_id("v").await, Err(Overloaded));
    fixture.take_id("a").await.expect("a known id needs no room");

    fixture.clock.set(NOON + 2 * HOUR_MS);
    assert_eq!((warnings().await, &*ids()), (1, "abcde"), "none goes without a need");
    for (id, left) in [("v", "abcev"), ("w", "abevw"), ("x", "aevwx"), ("y", "avwxy")] {
        fixture.take_id(id).await.unwrap();
        assert_eq!(ids(), left);
    }
    assert_eq!(fixture.take_id("z").await, Err(Overloaded));
}

#[tokio::test(start_paused = true)]
async fn before_ids_can_be_chosen_by_name_only_the_oldest_makes_room() {
    let fixture = BrokerFixture::start().await;
    for (minute, id) in (0..).zip(["c", "b", "a"]) {
        fixture.clock.set(NOON + minute * 60_000);
        fixture.take_id(id).await.unwrap();
    }
    let entry =
        |excess| fixture.shard().read(|state| eviction(state, excess, NOON + 90_000, false));
    let oldest = TransactionEntry::ExpireIds { last_used_before_ms: NOON + 1 };
    assert_eq!(entry(1), Some(Command::Transaction(oldest)));
    assert_eq!(entry(3), None, "the third id has not been idle for long enough");
}
