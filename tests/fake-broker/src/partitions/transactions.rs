//! The fake is a cluster whose upgrade has not activated transactions.

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_node_broker::admin::{
    AtomicOutcome, AtomicRequest, EndRequest, InitRequest, NodeView, TransactionAdmin,
    TransactionStatus, TransactionalProducer,
};
use waymark_node_broker::logs::PreparedWrite;
use waymark_node_state::command::CommitOffsets;
use waymark_node_state::transactions::ProducerIdAndEpoch;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::TopicPartition;

use super::Fake;

fn inactive() -> Failure {
    Failure::new(FailureCode::Unsupported, "the fake has no transactions")
}

#[async_trait]
impl TransactionAdmin for Fake {
    async fn may_have_transactions(&self) -> bool {
        false
    }

    async fn transaction_coordinator(&self, _: &str) -> Result<NodeView, Failure> {
        Err(inactive())
    }

    async fn init_transactions(
        &self,
        _: InitRequest,
        _: Instant,
    ) -> Result<ProducerIdAndEpoch, Failure> {
        Err(inactive())
    }

    async fn add_to_transaction(
        &self,
        _: &TransactionalProducer,
        _: &[TopicPartition],
        _: Option<&str>,
        _: Instant,
    ) -> Result<u64, Failure> {
        Err(inactive())
    }

    async fn end_transaction(
        &self,
        _: EndRequest,
        _: Instant,
    ) -> Result<Option<ProducerIdAndEpoch>, Failure> {
        Err(inactive())
    }

    async fn prepare_writes(
        &self,
        _: &TransactionalProducer,
        partitions: &[TopicPartition],
        _: bool,
        _: Instant,
    ) -> Vec<Result<PreparedWrite, Failure>> {
        vec![Err(inactive()); partitions.len()]
    }

    async fn commit_in_transaction(
        &self,
        _: &TransactionalProducer,
        _: CommitOffsets,
        _: bool,
        _: Instant,
    ) -> Result<Vec<Result<(), Failure>>, Failure> {
        Err(inactive())
    }

    async fn write_atomically(
        &self,
        _: AtomicRequest,
        _: Instant,
    ) -> Result<AtomicOutcome, Failure> {
        Err(inactive())
    }

    async fn list_transactions(
        &self,
        _: bool,
        _: Instant,
    ) -> Result<Vec<TransactionStatus>, Failure> {
        Err(inactive())
    }

    async fn describe_transaction(
        &self,
        _: &str,
        _: Instant,
    ) -> Result<TransactionStatus, Failure> {
        Err(inactive())
    }

    async fn abort_transaction(
        &self,
        _: &str,
        _: Option<u64>,
        _: Instant,
    ) -> Result<TransactionStatus, Failure> {
        Err(inactive())
    }
}
