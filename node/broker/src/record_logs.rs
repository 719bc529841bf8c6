//! Passes the listeners' requests to produce and fetch on to `produce` and `fetch`.

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;
use waymark_macros::async_impl;
use waymark_node_base::mutants;
use waymark_node_state::ShardState;
use waymark_node_state::access::ANONYMOUS;
use waymark_node_state::producer::Producer;
use waymark_proto::failure::Result;
use waymark_proto::ids::{TopicId, TopicPartition};

use crate::Broker;
use crate::logs::{
    Append, Appending, Batches, Freshness, ProducerInfo, ReadAt, RecordLogs, Watermarks,
};
use crate::refusal::not_open;
use crate::tenants::Writer;

/// The maximum number of producers listed for a partition.
const MOST_PRODUCERS: usize = 10_000;

#[async_impl]
impl RecordLogs for Broker {
    fn append(&self, batch: Append) -> Result<Appending> {
        self.appender.append_as(batch, Writer::Client(ANONYMOUS))
    }

    fn append_for(&self, batch: Append, principal: &str) -> Result<Appending> {
        self.appender.append_as(batch, Writer::Client(principal))
    }

    async fn until_room(&self, bytes: usize) {
        self.appender.until_room(bytes).await;
    }

    async fn until_moved(&self, at: TopicPartition) -> bool {
        if self.core.learn_of_arrival(at).await || self.core.until_switched(at).await.is_some() {
            return true;
        }
        let Ok(shard) = self.core.shard_of(at) else { return false };
        self.core.until_moved(shard).await
    }

    async fn freshen(&self, at: TopicPartition, asked: &Freshness) -> Result<()> {
        self.core.freshen(at, asked).await
    }

    async fn new_producer_id(&self, deadline: Instant) -> Result<i64> {
        self.appender.new_producer_id(deadline).await
    }

    fn check_batch(&self, topic: TopicId, batch: &Bytes) -> Result<()> {
        self.appender.check_batch(topic, batch)
    }

    async fn read(&self, at: ReadAt) -> Result<Batches> {
        let mut read = self.reader.read(&at).await?;
        if mutants::planted!("read-above-watermark") {
            self.appender.add_uncommitted(at.at, &mut read);
        }
        Ok(read)
    }

    fn changed(&self, at: TopicPartition, seen: Watermarks) -> BoxFuture<'static, ()> {
        self.reader.changed(at, seen)
    }

    fn marks(&self, at: TopicPartition) -> Option<Watermarks> {
        self.reader.marks(at)
    }

    async fn producers(&self, at: TopicPartition) -> Result<Vec<ProducerInfo>> {
        let shard = self.core.serving_known(at).await?;
        let heard = |state: &ShardState, (producer_id, producer): (i64, &Producer)| ProducerInfo {
            transaction_start: state
                .open_writes(producer_id)
                .and_then(|it| it.partitions.get(&at).copied()),
            producer_id,
            epoch: producer.epoch(),
            last_sequence: producer.last_sequence(),
            last_append_ms: producer.last_append_ms(),
        };
        let all: Option<Vec<ProducerInfo>> =
            shard.read(|state| Some(state.producers(at)?.map(|it| heard(state, it)).collect()));
        let mut all = all.ok_or_else(not_open)?;
        all.sort_by_key(|producer| std::cmp::Reverse(producer.last_append_ms));
        all.truncate(MOST_PRODUCERS);
        Ok(all)
    }
}
