//! The step of a round that writes atomically, and asks for its transaction.

use waymark_proto::batch::{self, Compression, PlainRecord};
use waymark_proto::v1::FailureCode::{ConditionFailed, UnknownMember};
use waymark_proto::v1::{self, TopicRef, TransactionState};

use super::caller::{Checked, FieldCaller, same};

/// Checks that a stranger's offsets abort a write, and that an ended transaction stays as it is.
pub(super) async fn write_and_abort(caller: &mut FieldCaller, topic: &TopicRef) -> Checked {
    let writer = topic.name.clone();
    let first: v1::InitWriterResponse =
        caller.ask(&v1!(InitWriterRequest { writer: &*writer })).await?;
    let again = v1!(InitWriterRequest { writer: &*writer, known: first.identity });
    let identity = caller.ask::<v1::InitWriterResponse>(&again).await?.identity;
    let batch =
        batch::encode(&[PlainRecord::default()], Compression::None, None).expect("a record");
    let write = v1! { AtomicWriteRequest {
        writer: &*writer, identity: identity, group_id: format!("{writer}-atomic"),
        batches: [v1!(AtomicBatch { topic_id: topic.topic_id.clone(), partition: 0, batch: batch })],
        member: v1!(MemberRef { member_id: "a-stranger", member_epoch: 1 }),
        offsets: [v1!(OffsetCommit { topic: topic.clone(), partition: 0, offset: 1 })],
    } };
    // A retry would learn only that the write was aborted.
    let codes = caller.once(&write).await?;
    same(&codes, &vec![UnknownMember], "a stranger's write has another outcome")?;
    let described: v1::TransactionDescription =
        caller.ask(&v1!(DescribeTransactionRequest { transactional_id: &*writer })).await?;
    let is_aborted =
        matches!(described.state(), TransactionState::Aborting | TransactionState::Aborted);
    same(&is_aborted, &true, "a stranger's write is not aborted")?;
    let list = v1!(ListTransactionsRequest { all: true, producer_ids: [described.producer_id] });
    let listed: v1::ListTransactionsResponse = caller.ask(&list).await?;
    same(
        &listed.transactions.iter().all(|it| it.transactional_id == writer),
        &true,
        "a list has other producers",
    )?;
    caller
        .refused(
            &v1!(AbortTransactionRequest { transactional_id: writer, number: described.number }),
            ConditionFailed,
        )
        .await
}
