//! The transaction service: lists, describes and aborts the transactions of both protocols.

use std::cmp::Reverse;

use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_node_broker::admin::TransactionStatus;
use waymark_node_state::transactions::{Decision, TransactionPhase};
use waymark_proto::ids::TopicPartition;
use waymark_proto::v1::transaction_service_server::TransactionService;
use waymark_proto::v1::{self, TransactionDescription, TransactionState};

use super::Api;
use super::call::CallContext;
use super::convert::cluster::node_number;
use super::convert::fields::optional;
use super::convert::topics::id_bytes;
use super::fan_out::ask_every_node;
use super::listed_shards::{ElectionWait, ListedShards};
use super::node_clients;
use super::status::whole_call;
use super::topic_refs::bounded;

const MOST_LISTED: usize = 10_000;
/// The partitions and the groups that a list names for each transaction.
const LISTED_NAMES: usize = 20;

fn state(phase: Option<TransactionPhase>) -> TransactionState {
    match phase {
        None => TransactionState::Empty,
        Some(TransactionPhase::Open) => TransactionState::Open,
        Some(TransactionPhase::Ending(Decision::Committed)) => TransactionState::Committing,
        Some(TransactionPhase::Ending(_)) => TransactionState::Aborting,
        Some(TransactionPhase::Complete(Decision::Committed)) => TransactionState::Committed,
        Some(TransactionPhase::Complete(_)) => TransactionState::Aborted,
    }
}

fn aborted_by(outcome: Option<Decision>) -> &'static str {
    match outcome {
        None | Some(Decision::Committed) => "",
        Some(Decision::Aborted) => "producer",
        Some(Decision::TimedOut) => "timeout",
        Some(Decision::Replaced) => "new producer",
        Some(Decision::AbortedByOperator) => "operator",
    }
}

/// While an id's coordinator changes, two nodes report it. Returns the number of dropped entries.
fn drop_repeats(all: &mut Vec<TransactionDescription>) -> i64 {
    let reported = all.len();
    all.sort_by(|a, b| {
        (&a.transactional_id, Reverse(a.number)).cmp(&(&b.transactional_id, Reverse(b.number)))
    });
    all.dedup_by(|a, b| a.transactional_id == b.transactional_id);
    (reported - all.len()).try_into().unwrap_or(0)
}

fn keep_oldest(all: &mut Vec<TransactionDescription>) {
    all.sort_by(|a, b| {
        (Reverse(a.age_ms), &a.transactional_id).cmp(&(Reverse(b.age_ms), &b.transactional_id))
    });
    all.truncate(MOST_LISTED);
}

impl Api {
    fn description(&self, status: TransactionStatus, most_names: usize) -> TransactionDescription {
        let TransactionStatus { id, known, age, coordinator } = status;
        let unfinished = known.unfinished();
        let producer = unfinished.map_or(known.producer, |it| it.producer);
        let timeout_ms =
            unfinished.and_then(|it| it.atomic).map_or(known.timeout_ms, |it| it.timeout_ms);
        let (phase, number) = known.last.as_ref().map(|it| (it.phase, it.number)).unzip();
        let scope = known.last.map(|it| it.scope).unwrap_or_default();
        let partition = |at: &TopicPartition| v1::PartitionRef {
            topic: Some(v1::TopicRef {
                name: self.topic_name_of(*at),
                topic_id: id_bytes(at.topic),
            }),
            partition: Some(at.partition.0),
        };
        TransactionDescription {
            transactional_id: id,
            producer_id: producer.id,
            producer_epoch: producer.epoch.into(),
            client_id: known.client.client_id,
            address: known.client.address,
            coordinator: node_number(coordinator),
            timeout_ms,
            state: state(phase).into(),
            number: number.unwrap_or(0).cast_signed(),
            aborted_by: aborted_by(phase.and_then(TransactionPhase::outcome)).to_owned(),
            age_ms: age.map(|it| it.as_millis().try_into().unwrap_or(i64::MAX)),
            partitions: scope.partitions.iter().take(most_names).map(partition).collect(),
            partition_count: scope.partitions.len().try_into().unwrap_or(i32::MAX),
            group_ids: scope.groups.into_iter().take(most_names).collect(),
            throttle_ms: 0,
            failure: None,
        }
    }

    /// Lists the transactions of all nodes, or only this node's if the request was forwarded.
    async fn merged_transactions(
        &self,
        call: &CallContext,
        request: &v1::ListTransactionsRequest,
    ) -> Result<(v1::ListTransactionsResponse, ListedShards), Status> {
        let mut shards = ListedShards::own(self);
        let mut answer = v1::ListTransactionsResponse::default();
        match self.admin().list_transactions(request.all, call.deadline).await {
            Ok(own) => answer
                .transactions
                .extend(own.into_iter().map(|it| self.description(it, LISTED_NAMES))),
            Err(failure) if !call.may_hop() => return Err(whole_call(failure)),
            Err(_) => answer.silent_nodes.push(node_number(self.parts.node)),
        }
        let wanted = &request.producer_ids;
        answer
            .transactions
            .retain(|it| wanted.is_empty() || wanted.binary_search(&it.producer_id).is_ok());
        answer.total = answer.transactions.len().try_into().unwrap_or(i64::MAX);
        if call.may_hop() {
            let ask = |channel, asked| async move {
                node_clients::transactions(channel).list_transactions(asked).await
            };
            for (node, other) in ask_every_node(self, call, request.clone(), ask).await {
                let Some(other) = other.map(|response| shards.add(response)) else {
                    answer.silent_nodes.push(node);
                    continue;
                };
                answer.transactions.extend(other.transactions);
                answer.total += other.total;
            }
        }
        answer.total -= drop_repeats(&mut answer.transactions);
        keep_oldest(&mut answer.transactions);
        Ok((answer, shards))
    }
}

#[async_impl]
impl TransactionService for Api {
    async fn list_transactions(
        &self,
        request: Request<v1::ListTransactionsRequest>,
    ) -> Result<Response<v1::ListTransactionsResponse>, Status> {
        let (call, mut request) = CallContext::split(request);
        // An empty list asks for all.
        bounded(request.producer_ids.len().max(1))?;
        request.producer_ids.sort_unstable();
        let wait = ElectionWait::new(&call);
        loop {
            let (mut list, shards) = self.merged_transactions(&call, &request).await?;
            if !wait.repeats(self, &shards, &mut list.silent_nodes).await {
                return Ok(shards.respond(&call, list));
            }
        }
    }

    async fn describe_transaction(
        &self,
        request: Request<v1::DescribeTransactionRequest>,
    ) -> Result<Response<TransactionDescription>, Status> {
        let (call, request) = CallContext::split(request);
        let status =
            self.admin().describe_transaction(&request.transactional_id, call.deadline).await;
        Ok(Response::new(self.description(status.map_err(self.refused(&call))?, usize::MAX)))
    }

    async fn abort_transaction(
        &self,
        request: Request<v1::AbortTransactionRequest>,
    ) -> Result<Response<TransactionDescription>, Status> {
        let (call, request) = CallContext::split(request);
        let number = optional("number", request.number).map_err(whole_call)?.map(i64::unsigned_abs);
        let status =
            self.admin().abort_transaction(&request.transactional_id, number, call.deadline).await;
        Ok(Response::new(self.description(status.map_err(self.refused(&call))?, usize::MAX)))
    }
}
