//! The clients with which this node calls the public services of another. A generated client
//! refuses responses above 4 MiB, and these take all that a node may send. Never makes a call.

use waymark_proto::transport::MAX_MESSAGE;
use waymark_proto::v1::cluster_service_client::ClusterServiceClient;
use waymark_proto::v1::group_service_client::GroupServiceClient;
use waymark_proto::v1::offset_service_client::OffsetServiceClient;
use waymark_proto::v1::record_service_client::RecordServiceClient;
use waymark_proto::v1::share_service_client::ShareServiceClient;
use waymark_proto::v1::topic_service_client::TopicServiceClient;
use waymark_proto::v1::transaction_service_client::TransactionServiceClient;

use super::node_channels::NodeChannel;

macro_rules! clients {
    ($($name:ident: $client:ident,)*) => {$(
        pub(super) fn $name(channel: NodeChannel) -> $client<NodeChannel> {
            $client::new(channel).max_decoding_message_size(MAX_MESSAGE)
        }
    )*};
}

clients! {
    cluster: ClusterServiceClient,
    groups: GroupServiceClient,
    offsets: OffsetServiceClient,
    records: RecordServiceClient,
    shares: ShareServiceClient,
    topics: TopicServiceClient,
    transactions: TransactionServiceClient,
}
