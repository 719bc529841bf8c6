//! The fake's topic service: it has one topic and supports only deletion.

use tonic::{Request, Response, Status};
use waymark_proto::v1 as wire;
use wire::{FailureCode as Code, RetryClass as Class};

use super::{Fake, Inner, TOPIC_ID, failure};

impl Inner {
    /// Returns the topic's current id.
    pub fn topic_id(&self) -> [u8; 16] {
        self.made_anew.unwrap_or(TOPIC_ID)
    }

    fn delete(&mut self, topic: wire::TopicRef) -> wire::TopicResult {
        let is_it = topic.topic_id.is_empty() || topic.topic_id == self.topic_id().as_slice();
        let failure = (!is_it).then(|| failure(Code::TopicIdMismatch, Class::Fix));
        self.deletions.push((topic.topic_id.to_vec(), is_it));
        wire::TopicResult {
            name: topic.name,
            topic_id: topic.topic_id,
            failure,
            ..Default::default()
        }
    }
}

#[tonic::async_trait]
impl wire::topic_service_server::TopicService for Fake {
    async fn delete_topics(
        &self,
        request: Request<wire::DeleteTopicsRequest>,
    ) -> Result<Response<wire::DeleteTopicsResponse>, Status> {
        let mut inner = self.lock();
        let topics = request.into_inner().topics.into_iter();
        let results = topics.map(|topic| inner.delete(topic)).collect();
        if let Some(id) = inner.made_anew_unheard.take() {
            inner.made_anew = Some(id);
            return Err(Status::unavailable("the answer is lost"));
        }
        Ok(Response::new(wire::DeleteTopicsResponse { results, ..Default::default() }))
    }

    not_in_the_box! {
        create_topics(CreateTopicsRequest) -> CreateTopicsResponse;
        list_topics(ListTopicsRequest) -> ListTopicsResponse;
        describe_topics(DescribeTopicsRequest) -> DescribeTopicsResponse;
        list_partitions(ListPartitionsRequest) -> ListPartitionsResponse;
        add_partitions(AddPartitionsRequest) -> AddPartitionsResponse;
        describe_configs(DescribeConfigsRequest) -> DescribeConfigsResponse;
        alter_configs(AlterConfigsRequest) -> AlterConfigsResponse;
        delete_records(DeleteRecordsRequest) -> DeleteRecordsResponse;
    }
}
