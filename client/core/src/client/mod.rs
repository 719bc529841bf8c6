//! The handle to a cluster: bootstraps from any address, calls any node or a partition's leader,
//! and keeps metadata fresh. Producers, consumers and admin clients share its channels. Never holds
//! a lock across an await, except the lock that coalesces refreshes.

mod any_node;
mod damaged_reads;
mod outage;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::Instant;
use waymark_macros::{boxed, boxed_body};
use waymark_proto::failure::REMOVED_NODE;
use waymark_proto::tls::TlsError;

use self::any_node::{Operation, is_from_removed};
use self::damaged_reads::DamagedReads;
use crate::bootstrap_check;
use crate::config::{ClientConfig, ConfigError};
use crate::connections::{Carries, Connections, NodeLink};
use crate::error::{Error, ErrorCode, Result, RetryClass};
use crate::handshakes::Handshakes;
use crate::metadata::{Metadata, TopicView};
use crate::record::TopicPartition;
use crate::retry::Repeat;
use crate::rpc::{self, NodeLimits};
use crate::server_error::from_failure;

/// A handle to a cluster. Cheap to clone; all clones share connections and metadata.
///
/// ```no_run
/// # use waymark_client_core as waymark_client;
/// use waymark_client::{Client, ClientConfig, ProducerConfig, ProducerRecord};
/// # async fn example() -> waymark_client::Result<()> {
/// let client = Client::connect(ClientConfig::new(["127.0.0.1:7001"])).await?;
/// let producer = client.producer(ProducerConfig::default()).await?;
/// let receipt = producer.send_and_wait(ProducerRecord::new("orders").key("k").value("v")).await?;
/// println!("{} at offset {:?}", receipt.at, receipt.offset);
/// producer.close(std::time::Duration::from_secs(10)).await
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Client {
    shared: Arc<ClientShared>,
}

#[derive(Debug)]
struct ClientShared {
    config: ClientConfig,
    bootstrap: Vec<Arc<str>>,
    /// Further addresses of nodes, which are tried last.
    fallbacks: parking_lot::Mutex<Vec<Arc<str>>>,
    connections: Connections,
    metadata: Metadata,
    /// The nodes' limits, read when connecting.
    limits: NodeLimits,
    /// Index of the address that responded last, which is tried first. Any task may set it.
    preferred: AtomicUsize,
    /// Held by the task that refreshes metadata; other tasks wait and reuse its result.
    refreshing: tokio::sync::Mutex<()>,
    damaged_reads: DamagedReads,
}

impl Client {
    /// Connects to the first address that answers, and learns the cluster's limits.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, or no address responds within
    /// `default.api.timeout.ms`. A wrong certificate or password fails at once, and so do addresses
    /// that lead to different clusters.
    #[boxed_body]
    pub async fn connect(config: ClientConfig) -> Result<Self> {
        config.validate()?;
        config.dial.prepare().await.map_err(|error| {
            let cause = TlsError::within(&error)
                .map_or_else(|| error.to_string(), |it| it.message().into());
            ConfigError::Conflict {
                key: "security.protocol",
                rule: format!("needs files that could not be loaded: {cause}"),
            }
        })?;
        let bootstrap: Vec<Arc<str>> = config.bootstrap.iter().map(|a| a.as_str().into()).collect();
        // Start at a random address, so that the first node in the list does not get every client.
        let first = config.random.below(bootstrap.len() as u64);
        let mut shared = ClientShared {
            connections: Connections::new(&config),
            preferred: AtomicUsize::new(usize::try_from(first).unwrap_or(0)),
            bootstrap,
            fallbacks: parking_lot::Mutex::default(),
            config,
            metadata: Metadata::default(),
            limits: NodeLimits::default(),
            refreshing: tokio::sync::Mutex::new(()),
            damaged_reads: DamagedReads::default(),
        };
        let timeout = shared.config.api_timeout;
        let attempts = &Handshakes::of(shared.bootstrap.len());
        let ((limits, cluster), answered) = shared
            .any_node(Operation::quick("connecting", timeout), |link, timeout| async move {
                let info = rpc::server_info(&link, timeout).await;
                Ok((info.map_err(|error| attempts.note(error))?, link.address))
            })
            .await?;
        shared.limits = limits;
        let ClientShared { config, connections, bootstrap, .. } = &shared;
        bootstrap_check::check(config, connections, bootstrap, &answered).await?;
        connections.keep_to(cluster);
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Returns the client's configuration.
    #[must_use]
    pub fn config(&self) -> &ClientConfig {
        &self.shared.config
    }

    /// Makes this client and its clones dial only the bootstrap address that has answered, such as
    /// a forwarded port or a load balancer. The node there relays records and the sessions of
    /// groups to their leaders, which costs one more hop. It must be of release 0.5.0 or later.
    ///
    /// # Errors
    /// Fails if that node does not name the cluster's nodes within `request.timeout.ms`.
    pub async fn relay_through_bootstrap(&self) -> Result<()> {
        let ClientShared { bootstrap, preferred, connections, .. } = &*self.shared;
        let answered = &bootstrap[preferred.load(Ordering::Relaxed) % bootstrap.len()];
        connections.relay_through(Arc::clone(answered));
        self.refresh().await
    }

    /// Returns a message for each address that is needed to send or receive records and has been
    /// unreachable for seconds. If the address has never answered, the message names the node that
    /// advertised it. Empty in a healthy cluster and during leader changes.
    #[must_use]
    pub fn unreachable_addresses(&self) -> Vec<String> {
        let all = self.shared.connections.unreachable().lasting(Instant::now());
        let answered_by = self.shared.metadata.answered_by();
        all.iter().map(|dead| dead.sentence(&answered_by)).collect()
    }

    pub(crate) fn damaged_reads(&self) -> &DamagedReads {
        &self.shared.damaged_reads
    }

    pub(crate) fn limits(&self) -> NodeLimits {
        self.shared.limits
    }

    pub(crate) fn metadata(&self) -> &Metadata {
        &self.shared.metadata
    }

    /// Returns a link to a node for bulk streams, if its address is known.
    pub(crate) fn bulk_link(&self, node: i32) -> Option<Result<NodeLink>> {
        let address = self.shared.metadata.address(node)?;
        Some(self.shared.connections.link(&address, Carries::Bulk).map(|link| link.only_to(node)))
    }

    /// Evicts an unresponsive node's bulk connection, so that the next stream reconnects.
    pub(crate) fn abandon_bulk(&self, node: i32) {
        if let Some(address) = self.shared.metadata.address(node) {
            self.shared.connections.abandon(&address, Carries::Bulk);
        }
    }

    /// Returns a link for a bulk stream to an address.
    pub(crate) fn bulk_link_to(&self, address: &Arc<str>) -> Result<NodeLink> {
        self.shared.connections.link(address, Carries::Bulk)
    }

    /// Returns a link for a group session.
    pub(crate) fn session_link(&self, address: &Arc<str>) -> Result<NodeLink> {
        let ClientShared { connections, metadata, .. } = &*self.shared;
        let link = connections.link(address, Carries::Session)?;
        Ok(match metadata.node_at(address).filter(|_| connections.is_relayed()) {
            Some(node) => link.only_to(node),
            None => link,
        })
    }

    /// Evicts a coordinator's connection, so that the next session reconnects.
    pub(crate) fn abandon_session(&self, address: &Arc<str>) {
        self.shared.connections.abandon(address, Carries::Session);
    }

    /// Directs the next call that any node can serve to another node. Used when the current node
    /// responds but may be stale.
    pub(crate) fn prefer_another_node(&self) {
        self.shared.preferred.fetch_add(1, Ordering::Relaxed);
    }

    /// Replaces the addresses that are tried when no other one answers.
    pub(crate) fn set_fallbacks(&self, addresses: Vec<Arc<str>>) {
        self.shared.set_fallbacks(addresses);
    }

    /// Calls any node, and retries on other nodes until the operation's deadline.
    pub(crate) async fn call<T: Send, F>(
        &self,
        what: &'static str,
        repeat: Repeat,
        attempt: impl Fn(NodeLink, Duration) -> F + Sync,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send,
    {
        let (allowed, patience) =
            (self.shared.config.api_timeout, self.shared.config.request_timeout);
        let operation = Operation { what, allowed, repeat, patience };
        self.shared.any_node(operation, attempt).await
    }

    /// Like [`Self::call`], but with its own deadline, for calls that a healthy node answers
    /// immediately.
    pub(crate) async fn quick_call<T: Send, F>(
        &self,
        what: &'static str,
        allowed: Duration,
        attempt: impl Fn(NodeLink, Duration) -> F + Sync,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send,
    {
        self.shared.any_node(Operation::quick(what, allowed), attempt).await
    }

    /// Like [`Self::call`], for a call at which a healthy node may work for this long.
    pub(crate) async fn slow_call<T: Send, F>(
        &self,
        what: &'static str,
        allowed: Duration,
        attempt: impl Fn(NodeLink, Duration) -> F + Sync,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send,
    {
        let operation = Operation { what, allowed, repeat: Repeat::Harmless, patience: allowed };
        self.shared.any_node(operation, attempt).await
    }

    /// Returns the cached topic, or looks it up within `allowed`.
    pub(crate) async fn topic(&self, name: &Arc<str>, allowed: Duration) -> Result<TopicView> {
        if let Some(topic) = self.shared.metadata.topic(name) {
            return Ok(topic);
        }
        self.look_up_topic(name, allowed).await
    }

    /// Like [`Self::topic`], but reads the metadata again if the cached topic lacks the partition,
    /// which may have been added since.
    pub(crate) async fn topic_of(&self, at: &TopicPartition) -> Result<TopicView> {
        let allowed = self.shared.config.api_timeout;
        let topic = self.topic(&at.topic, allowed).await?;
        if usize::try_from(at.partition).is_ok_and(|number| number >= topic.partitions.len()) {
            self.refresh().await?;
            return self.topic(&at.topic, allowed).await;
        }
        Ok(topic)
    }

    #[boxed]
    async fn look_up_topic(&self, name: &Arc<str>, allowed: Duration) -> Result<TopicView> {
        self.shared.metadata.add_topic(name);
        let operation = Operation::quick("looking up a topic", allowed);
        let shared = &self.shared;
        shared
            .any_node(operation, |link, timeout| async move {
                let seen = shared.metadata.answers();
                shared.refresh_once(&link, timeout, seen, Some(name)).await?;
                shared.metadata.topic(name).ok_or_else(|| rpc::stale_metadata(name))
            })
            .await
    }

    /// Reads metadata of every topic in use; concurrent calls share one answer.
    #[boxed]
    pub(crate) async fn refresh(&self) -> Result<()> {
        let seen = self.shared.metadata.answers();
        let shared = &self.shared;
        let operation = Operation::quick("reading metadata", shared.config.request_timeout);
        shared
            .any_node(operation, |link, timeout| async move {
                shared.refresh_once(&link, timeout, seen, None).await
            })
            .await
    }

    /// Returns why no leader of a topic will be found: the refresh with this outcome has been
    /// refused for its credential, or the right to describe the topic is gone.
    pub(crate) fn denial(&self, refreshed: &Result<()>, topic: &str) -> Option<Error> {
        let of_login = refreshed.as_ref().err().filter(|it| it.is(ErrorCode::Unauthenticated));
        of_login.cloned().or_else(|| Some(from_failure(&self.metadata().denial(topic)?)))
    }

    /// Ends the retries after the refusal of a removed node, if the client knows no other node.
    pub(crate) fn final_if_removed(&self, mut error: Error) -> Error {
        if let Error::Refused(refusal) = &mut error
            && refusal.subject == REMOVED_NODE
            && self.shared.addresses().len() == 1
        {
            Arc::make_mut(refusal).retry = RetryClass::Fix;
        }
        error
    }

    /// Whether metadata is older than `metadata.max.age.ms`.
    pub(crate) fn metadata_aged(&self) -> bool {
        let age = self.shared.config.metadata_max_age;
        self.shared.metadata.read_at().is_none_or(|at| Instant::now() > at + age)
    }
}

impl ClientShared {
    fn addresses(&self) -> Vec<Arc<str>> {
        let mut all = self.metadata.addresses();
        for address in self.bootstrap.iter().chain(self.fallbacks.lock().iter()) {
            if !all.contains(address) {
                all.push(Arc::clone(address));
            }
        }
        all
    }

    fn set_fallbacks(&self, addresses: Vec<Arc<str>>) {
        // A longer list must not lead away from the node that answers: it may be the only one that
        // this client can reach.
        let index = self.preferred.load(Ordering::Relaxed) % self.addresses().len().max(1);
        self.preferred.store(index, Ordering::Relaxed);
        *self.fallbacks.lock() = addresses;
    }

    /// Asks a removed node for the nodes that remain, because it may be the only one known.
    async fn learn_from_removed(&self, link: &NodeLink, within: Duration) {
        let asked = tokio::time::timeout(within, rpc::metadata(link, Vec::new(), within)).await;
        if let Ok(Ok(answer)) = asked
            && !answer.nodes.is_empty()
        {
            self.set_fallbacks(answer.nodes.into_values().collect());
        }
    }

    fn preferred_node(&self) -> Result<NodeLink> {
        let addresses = self.addresses();
        let index = self.preferred.load(Ordering::Relaxed) % addresses.len().max(1);
        let address = addresses.get(index).ok_or(Error::Closed("a client without addresses"))?;
        self.connections.link(address, Carries::Calls)
    }

    async fn refresh_once(
        &self,
        link: &NodeLink,
        timeout: Duration,
        seen: u64,
        needed: Option<&Arc<str>>,
    ) -> Result<()> {
        let _turn = self.refreshing.lock().await;
        let served = needed.is_none_or(|name| self.metadata.topic(name).is_some());
        if self.metadata.answers() > seen && served {
            return Ok(());
        }
        let snapshot = rpc::metadata(link, self.metadata.topics_in_use(), timeout).await?;
        self.connections.keep_to(snapshot.cluster);
        // If `needed` is `None`, any unavailable topic is an error: another node may know it.
        let mut failed = snapshot.missing.iter().filter(|(name, _)| Some(name) == needed);
        let unavailable = || {
            snapshot.unavailable.iter().find(|(name, _)| needed.is_none_or(|needed| needed == name))
        };
        let failure = failed.next().or_else(unavailable).map(|(_, failure)| from_failure(failure));
        if !failure.as_ref().is_some_and(is_from_removed) && !self.metadata.merge(snapshot) {
            return Err(rpc::stale_metadata(needed.map_or("", |name| name)));
        }
        failure.map_or(Ok(()), Err)
    }
}
