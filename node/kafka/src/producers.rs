//! Idempotent producers: allocates producer ids and describes a partition's active producers.

use kafka_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, InitProducerIdRequest,
    InitProducerIdResponse,
};
use tokio::time::{Duration, Instant};
use waymark_node_broker::logs::ProducerInfo;
use waymark_node_budget::{MOST_REPEATS, Repeats};

use super::KafkaService;
use super::error_codes::{
    Family, INVALID_REQUEST, TRANSACTIONAL_ID_AUTHORIZATION_FAILED, code_of, message_of,
};
use super::turns::{in_turns, topics_in_turns};
use super::versions::NO_TRANSACTIONS;

/// Timeout for allocating a producer id.
const ID_WITHIN: Duration = Duration::from_secs(3);

impl KafkaService {
    /// Without a transactional id, allocates a new id on every call, so that needs no state.
    pub(super) async fn init_producer_id(
        &self,
        asked: InitProducerIdRequest,
        version: i16,
    ) -> InitProducerIdResponse {
        let answer = InitProducerIdResponse::default();
        let code = match &asked.transactional_id {
            Some(id) if id.is_empty() => INVALID_REQUEST,
            Some(id) if self.admin().may_have_transactions().await => {
                return self.init_transactions(id, &asked, version).await;
            }
            Some(_) => self.refuse_transactions("InitProducerId"),
            None => match self.logs().new_producer_id(Instant::now() + ID_WITHIN).await {
                Ok(id) => return answer.with_producer_id(id.into()).with_producer_epoch(0),
                Err(failure) => {
                    self.send_away_if_cut_off();
                    code_of(&failure, Family::ProducerId)
                }
            },
        };
        answer.with_error_code(code).with_producer_id((-1).into()).with_producer_epoch(-1)
    }

    /// Logs the cause and returns the one code that ends a transactional producer of every library
    /// at once. librdkafka retries all others until its timeout.
    pub(super) fn refuse_transactions(&self, call: &str) -> i16 {
        self.log_unsupported(&format!("{call} failed, because {NO_TRANSACTIONS}"));
        TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    }

    pub(super) async fn describe_producers(
        &self,
        mut asked: DescribeProducersRequest,
        _: i16,
    ) -> DescribeProducersResponse {
        let mut repeats = Repeats::up_to(MOST_REPEATS);
        for topic in &mut asked.topics {
            topic.partition_indexes.retain(|index| repeats.admits((topic.name.clone(), *index), 1));
        }
        let sizes = asked.topics.iter().map(|topic| topic.partition_indexes.len()).collect();
        let topics = asked.topics.into_iter().map(async |topic| {
            let heard = topic.partition_indexes.iter().map(async |index| {
                let answer = PartitionResponse::default().with_partition_index(*index);
                let found = async {
                    let at = self.partition_of(&topic.name, *index).await?;
                    self.logs().producers(at).await
                };
                match found.await {
                    Ok(all) => answer.with_active_producers(all.iter().map(producer).collect()),
                    Err(failure) => answer
                        .with_error_code(code_of(&failure, Family::Offsets))
                        .with_error_message(message_of(&failure)),
                }
            });
            let partitions = in_turns(heard).await;
            TopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
        });
        DescribeProducersResponse::default().with_topics(topics_in_turns(sizes, topics).await)
    }
}

fn producer(heard: &ProducerInfo) -> ProducerState {
    ProducerState::default()
        .with_producer_id(heard.producer_id.into())
        .with_producer_epoch(heard.epoch.into())
        .with_last_sequence(heard.last_sequence)
        .with_last_timestamp(heard.last_append_ms)
        .with_coordinator_epoch(-1)
        .with_current_txn_start_offset(heard.transaction_start.unwrap_or(-1))
}
