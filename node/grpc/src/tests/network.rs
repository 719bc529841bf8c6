//! Nodes that serve over streams in memory, each found by its address.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::sync::{mpsc, watch};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Channel;
use tower::layer::layer_fn;
use waymark_fake_broker::{Fake, FakeGroups, Noon, open_access};
use waymark_node_broker::admin::NodeView;
use waymark_node_budget::{Budget, Connections};
use waymark_node_consensus::env::Random;
use waymark_proto::failure::LeaderHint;
use waymark_proto::ids::{ClusterId, NodeId};
use waymark_proto::transport::{BoxedIo, Connecting, Dial, Purpose, channel, server};

use crate::budget::{CountRequests, GrpcSocket};
use crate::{ApiParts, ClientPolicy, NodeChannels, routes};

pub(super) const CLUSTER: ClusterId = ClusterId([9; 16]);

/// All listeners, by address.
#[derive(Debug, Default, Clone)]
pub(super) struct TestNetwork {
    listeners: Arc<Mutex<BTreeMap<String, mpsc::Sender<DuplexStream>>>>,
    unformed: bool,
}

impl Dial for TestNetwork {
    fn connect(&self, address: &str) -> Connecting {
        let listeners = self.listeners.lock();
        let listener = listeners.get(address).cloned();
        Box::pin(async move {
            let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            let listener = listener.ok_or_else(refused)?;
            let (ours, theirs) = tokio::io::duplex(1 << 20);
            listener.send(theirs).await.map_err(|_| refused())?;
            Ok(BoxedIo::new(ours, None))
        })
    }
}

/// A running test node.
#[derive(Debug, Clone)]
pub(super) struct Served {
    pub(super) fake: Arc<Fake>,
    pub(super) groups: Arc<FakeGroups>,
    pub(super) channel: Channel,
    pub(super) draining: CancellationToken,
    pub(super) hint: LeaderHint,
}

impl TestNetwork {
    /// Returns a network whose cluster is not formed yet.
    pub(super) fn unformed() -> Self {
        Self { unformed: true, ..Self::default() }
    }

    /// Lets each address lead new connections to the node of the other.
    pub(super) fn exchange(&self, one: &str, other: &str) {
        let mut listeners = self.listeners.lock();
        let first = listeners[one].clone();
        let second = listeners.insert(other.to_owned(), first).expect("a listener");
        listeners.insert(one.to_owned(), second);
    }

    /// Serves a node that leads these partitions.
    pub(super) fn serve(&self, number: u32, partitions: &[i32]) -> Served {
        let (node, address) = (NodeId(number), format!("n{number}:7001"));
        let here = NodeView { node, rack: String::new(), address: address.clone() };
        let fake = Arc::new(Fake::leading(here, partitions));
        let groups = Arc::new(FakeGroups::new(node));
        let draining = CancellationToken::new();
        let budget = Budget::new(Connections::new(1_000, ""), 0);
        let cluster = watch::Sender::new((!self.unformed).then_some(CLUSTER)).subscribe();
        let parts = ApiParts {
            node,
            cluster: cluster.clone(),
            access: open_access(&fake, &groups),
            policy: ClientPolicy::default(),
            budget: budget.clone(),
            channels: Arc::new(NodeChannels::new(
                Arc::new(self.clone()),
                fake.clone(),
                None,
                cluster,
            )),
            random: Arc::new(Random::seeded(u64::from(number))),
            clock: Arc::new(Noon),
            draining: draining.clone(),
        };
        let (listener, arriving) = mpsc::channel(8);
        self.listeners.lock().insert(address.clone(), listener);
        let arriving = ReceiverStream::new(arriving)
            .filter_map(move |stream| budget.admit(BoxedIo::new(stream, None)))
            .map(|socket| Ok::<_, io::Error>(GrpcSocket::new(socket)));
        let serving = server(Purpose::Client)
            .layer(layer_fn(CountRequests))
            .add_routes(routes(parts, Routes::default()).0);
        tokio::spawn(serving.serve_with_incoming(arriving));
        let channel =
            channel(Arc::new(self.clone()), &address, Purpose::Client).expect("an address");
        let hint = LeaderHint { node, leader_epoch: 1, address };
        Served { fake, groups, channel, draining, hint }
    }
}
