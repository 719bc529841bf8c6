//! Administration of transactions, whichever protocol their producers speak.

use tonic::transport::Channel;
use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;
use wire::transaction_service_client::TransactionServiceClient;

use super::Admin;
use crate::connections::NodeLink;
use crate::error::Result;
use crate::record::TopicPartition;
use crate::rpc;

/// How far the latest transaction of a transactional id is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactionState {
    /// The id has had no transaction.
    Empty,
    /// Its producer may write.
    Open,
    /// It is committed, and some readers cannot see that yet.
    Committing,
    /// It is aborted, and some readers still wait for it.
    Aborting,
    /// It is committed everywhere.
    Committed,
    /// It is aborted everywhere.
    Aborted,
    /// This client does not know the state.
    Unknown,
}

impl TransactionState {
    /// Returns the name that the commands print.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Open => "open",
            Self::Committing => "committing",
            Self::Aborting => "aborting",
            Self::Committed => "committed",
            Self::Aborted => "aborted",
            Self::Unknown => "unknown",
        }
    }
}

/// A transactional id with its latest transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// The `transactional.id`, or the name of an atomic writer.
    pub transactional_id: String,
    /// How far the transaction is.
    pub state: TransactionState,
    /// Counts the transactions of the id, from 1.
    pub number: i64,
    /// Who has aborted it: `producer`, `timeout`, `new producer` or `operator`.
    pub aborted_by: Option<String>,
    /// The producer id in its records.
    pub producer_id: i64,
    /// The epoch of that id.
    pub producer_epoch: i32,
    /// The `client.id` of the process that has the id.
    pub client_id: String,
    /// The address of that process.
    pub address: String,
    /// The node that coordinates the id.
    pub coordinator: i32,
    /// How long a transaction may be open.
    pub timeout_ms: i64,
    /// How long it has been open; `None` once it has ended.
    pub age_ms: Option<i64>,
    /// The partitions of an unfinished transaction. A list has the first 20.
    pub partitions: Vec<TopicPartition>,
    /// The number of all those partitions.
    pub partition_count: i32,
    /// The groups whose offsets an unfinished transaction commits.
    pub groups: Vec<String>,
}

impl TransactionDescription {
    /// Returns the time after which the cluster aborts an open transaction.
    #[must_use]
    pub fn time_left_ms(&self) -> Option<i64> {
        let age_ms = self.age_ms.filter(|_| self.state == TransactionState::Open)?;
        Some(self.timeout_ms.saturating_sub(age_ms).max(0))
    }
}

/// The transactions of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionListings {
    /// The oldest first, and at most 10,000.
    pub transactions: Vec<TransactionDescription>,
    /// Their number without that limit.
    pub total: i64,
    /// Nodes whose transactions are missing, because they did not respond or one of their shards
    /// has no leader.
    pub silent_nodes: Vec<i32>,
}

/// An unfinished transaction for which the members of a group wait.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlockingTransaction {
    /// The transaction.
    pub transaction: TransactionDescription,
    /// The partitions that end at its first record for `read_committed`, each with that offset.
    pub last_stable_offsets: Vec<(TopicPartition, i64)>,
    /// Whether it commits offsets of the group. A new owner of their partitions waits for it.
    pub has_offsets: bool,
}

fn service(link: &NodeLink) -> TransactionServiceClient<Channel> {
    TransactionServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
}

fn description(it: wire::TransactionDescription) -> Result<TransactionDescription> {
    let partitions = it.partitions.iter().map(super::groups::at_ref);
    Ok(TransactionDescription {
        state: match it.state() {
            wire::TransactionState::Empty => TransactionState::Empty,
            wire::TransactionState::Open => TransactionState::Open,
            wire::TransactionState::Committing => TransactionState::Committing,
            wire::TransactionState::Aborting => TransactionState::Aborting,
            wire::TransactionState::Committed => TransactionState::Committed,
            wire::TransactionState::Aborted => TransactionState::Aborted,
            wire::TransactionState::Unspecified => TransactionState::Unknown,
        },
        partitions: partitions.collect::<Result<_>>()?,
        transactional_id: it.transactional_id,
        number: it.number,
        aborted_by: Some(it.aborted_by).filter(|it| !it.is_empty()),
        producer_id: it.producer_id,
        producer_epoch: it.producer_epoch,
        client_id: it.client_id,
        address: it.address,
        coordinator: it.coordinator,
        timeout_ms: it.timeout_ms.into(),
        age_ms: it.age_ms,
        partition_count: it.partition_count,
        groups: it.group_ids,
    })
}

impl Admin {
    /// Lists the unfinished transactions, or with `all` every transactional id.
    ///
    /// # Errors
    /// When no node answers in time.
    #[boxed_body]
    pub async fn list_transactions(&self, all: bool) -> Result<TransactionListings> {
        let listed = self.call("listing transactions", |link, timeout| async move {
            let request = wire::ListTransactionsRequest { all, ..Default::default() };
            link.answer(service(&link).list_transactions(link.call(request, timeout)).await)
        });
        let wire::ListTransactionsResponse { transactions, total, silent_nodes, .. } =
            listed.await?;
        let transactions = transactions.into_iter().map(description).collect::<Result<_>>()?;
        Ok(TransactionListings { transactions, total, silent_nodes })
    }

    /// Describes a transactional id.
    ///
    /// # Errors
    /// `UNKNOWN_PRODUCER` if nobody has the id; or when no node answers in time.
    #[boxed_body]
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription> {
        let described = self.call("describing a transaction", |link, timeout| async move {
            let request = wire::DescribeTransactionRequest { transactional_id: id.to_owned() };
            link.answer(service(&link).describe_transaction(link.call(request, timeout)).await)
        });
        description(described.await?)
    }

    /// Aborts the transaction of an id that has this [number](TransactionDescription::number), so
    /// never a later one. Its producer must initialize itself again.
    ///
    /// # Errors
    /// `CONDITION_FAILED` if that transaction is not open; or when no node answers in time.
    #[boxed_body]
    pub async fn abort_transaction(&self, id: &str, number: i64) -> Result<TransactionDescription> {
        let aborted = self.call("aborting a transaction", |link, timeout| async move {
            let request = wire::AbortTransactionRequest {
                transactional_id: id.to_owned(),
                number: Some(number),
            };
            link.answer(service(&link).abort_transaction(link.call(request, timeout)).await)
        });
        description(aborted.await?)
    }

    /// Returns the transactions for which a group that reads these partitions waits, the oldest
    /// first.
    ///
    /// # Errors
    /// When a partition does not exist, or no node answers in time.
    #[boxed_body]
    pub async fn blocking_transactions(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<Vec<BlockingTransaction>> {
        let unfinished = self.list_transactions(false).await?.transactions;
        let mut ends = Vec::new();
        if !unfinished.is_empty() && !partitions.is_empty() {
            let query =
                &wire::OffsetQuery { spec: wire::OffsetSpec::Latest.into(), ..Default::default() };
            let found = self.call("listing offsets", |link, timeout| async move {
                rpc::query_offsets(&link, partitions, query.clone(), timeout).await
            });
            ends = found.await?;
            ends.retain(|(_, end)| end.blocking_producer_id.is_some());
        }
        let blocking = unfinished.into_iter().map(|transaction| {
            let own = ends
                .iter()
                .filter(|(_, end)| end.blocking_producer_id == Some(transaction.producer_id));
            let last_stable_offsets =
                own.filter_map(|(at, end)| Some((at.clone(), end.offset?))).collect();
            let has_offsets = transaction.groups.iter().any(|it| it == group);
            BlockingTransaction { transaction, last_stable_offsets, has_offsets }
        });
        Ok(blocking.filter(|it| it.has_offsets || !it.last_stable_offsets.is_empty()).collect())
    }
}
