//! A group member that uses Kafka's protocol. Like a careful application, it commits processed
//! records before releasing a partition, and stops reading after a session timeout without a
//! response from its coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::super::client::WaymarkClient;
use super::super::operator::GROUP;
use super::super::translation::{failed, unsigned};
use super::connection::KafkaConnection;
use super::coordinator::{committed, coordinator};
use super::membership::{GroupProtocol, HeartbeatOutcome, KafkaMembership, OFFSET_COMMIT};
use super::nodes::{ATTEMPT, KafkaNodes};
use super::reader::{Positions, START, follow, list_offset};
use crate::group::interfaces::{
    AssignmentChange, Committing, Delivery, GroupMember, Manner, OwnedOffset, OwnershipEvent,
};
use crate::group::terms::Terms;
use crate::net::SimDial;

/// Short intervals, so that even a short run has many heartbeats and commits.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(200);
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// Pause after an empty poll.
const IDLE: Duration = Duration::from_millis(50);
/// Commit attempts before releasing a partition.
const ATTEMPTS: usize = 5;

/// A member that joins on its first poll.
pub(in super::super) struct KafkaMember {
    nodes: KafkaNodes,
    /// Fetches the group's incarnation, which Kafka's protocol does not expose.
    others: WaymarkClient,
    dial: SimDial,
    manner: Manner,
    reported: OwnershipEvent,
    membership: KafkaMembership,
    coordinator: Option<u32>,
    /// Send time of the last successful heartbeat.
    heard: Instant,
    heartbeat_due: Instant,
    commit_due: Instant,
    /// The partitions assigned by the coordinator.
    assigned: BTreeSet<u32>,
    /// The owned partitions, with the fencing epoch derived from the generation.
    owned: BTreeMap<u32, u64>,
    /// Next offset of each owned partition. Earlier records count as processed at the next poll.
    positions: Positions,
    /// Keeps commits in order.
    order: Arc<Mutex<()>>,
}

impl fmt::Debug for KafkaMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaMember").field("membership", &self.membership).finish_non_exhaustive()
    }
}

impl KafkaMember {
    pub(in super::super) fn new(
        nodes: u32,
        seed: u64,
        others: WaymarkClient,
        dial: SimDial,
        manner: Manner,
        terms: Terms,
        reported: OwnershipEvent,
    ) -> Self {
        let first = u32::try_from(seed % u64::from(nodes)).unwrap_or_default() + 1;
        let protocol = match (seed / 2).is_multiple_of(2) {
            true => GroupProtocol::Classic,
            false => GroupProtocol::Newer,
        };
        tracing::info!(seed, ?protocol, "a member speaks Kafka's protocol");
        let now = Instant::now();
        Self {
            nodes: KafkaNodes::new(nodes, first, dial.clone()),
            others,
            dial,
            manner,
            reported,
            membership: KafkaMembership::new(protocol, terms, format!("kafka-{seed:x}")),
            coordinator: None,
            heard: now,
            heartbeat_due: now,
            commit_due: now,
            assigned: BTreeSet::new(),
            owned: BTreeMap::new(),
            positions: Positions::new(),
            order: Arc::default(),
        }
    }

    async fn coordinator(&mut self) -> io::Result<u32> {
        if let Some(node) = self.coordinator {
            return Ok(node);
        }
        let node = coordinator(&mut self.nodes, GROUP).await?;
        Ok(*self.coordinator.insert(node))
    }

    /// Sends a heartbeat if due, updates the assignment, and releases revoked partitions.
    async fn heartbeat_if_due(&mut self) -> io::Result<()> {
        let now = Instant::now();
        if self.membership.is_member() && now - self.heard >= self.membership.session() {
            self.lose_all();
        }
        if now < self.heartbeat_due {
            return Ok(());
        }
        if self.membership.gives_up_all() {
            self.give_up(self.owned.keys().copied().collect()).await;
        }
        let node = self.coordinator().await?;
        let owned = self.owned.keys().copied().collect();
        let heard = self.membership.heartbeat(&mut self.nodes, node, &owned).await;
        match heard.inspect_err(|_| self.coordinator = None)? {
            HeartbeatOutcome::Gone => {
                self.lose_all();
                return Err(failed("the group went on without the member"));
            }
            HeartbeatOutcome::Member(assigned) => {
                (self.heard, self.heartbeat_due) = (now, now + HEARTBEAT_INTERVAL);
                self.assigned = assigned.unwrap_or_else(|| std::mem::take(&mut self.assigned));
            }
        }
        let asked_back: Vec<u32> = self
            .owned
            .keys()
            .filter(|partition| !self.assigned.contains(partition))
            .copied()
            .collect();
        if !asked_back.is_empty() {
            self.give_up(asked_back).await;
            self.membership.note_given_up();
            self.heartbeat_due = now;
        }
        Ok(())
    }

    /// Commits the positions of these partitions and stops reading them.
    async fn give_up(&mut self, partitions: Vec<u32>) {
        for _ in 0..ATTEMPTS {
            if self.commit_positions(&partitions).await.is_ok() {
                break;
            }
            sleep(IDLE).await;
        }
        for partition in partitions {
            self.positions.remove(&partition);
            if let Some(fence) = self.owned.remove(&partition) {
                (self.reported)(AssignmentChange::GivenUp, partition, fence);
            }
        }
    }

    fn lose_all(&mut self) {
        self.membership.forget();
        self.assigned.clear();
        self.positions.clear();
        self.heartbeat_due = Instant::now();
        for (partition, fence) in std::mem::take(&mut self.owned) {
            (self.reported)(AssignmentChange::Lost, partition, fence);
        }
    }

    /// Starts reading newly assigned partitions from the group's committed offsets.
    async fn start_assigned(&mut self) -> io::Result<()> {
        let added: Vec<u32> = self
            .assigned
            .iter()
            .filter(|partition| !self.owned.contains_key(partition))
            .copied()
            .collect();
        if added.is_empty() {
            return Ok(());
        }
        let generation = unsigned(self.membership.generation.into());
        let fence = (self.incarnation().await? << u32::BITS) | generation;
        let node = self.coordinator().await?;
        let offsets = committed(&mut self.nodes, node, GROUP, &added).await;
        let offsets = offsets.inspect_err(|_| self.coordinator = None)?;
        for partition in added {
            let position = match offsets.get(&partition) {
                Some(offset) => *offset,
                None => list_offset(&mut self.nodes, partition, START).await?,
            };
            self.positions.insert(partition, position);
            self.owned.insert(partition, fence);
            (self.reported)(AssignmentChange::Owned, partition, fence);
        }
        Ok(())
    }

    /// Returns the upper half of the group's fencing epochs.
    async fn incarnation(&mut self) -> io::Result<u64> {
        let admin = self.others.admin().await?;
        let group = admin.describe_group(GROUP).await.map_err(failed)?;
        let owned = group.members.iter().flat_map(|member| &member.assigned).next();
        let owned = owned.ok_or_else(|| failed("nobody owns a partition yet"))?;
        Ok(unsigned(owned.fencing_epoch) >> u32::BITS)
    }

    async fn commit_positions(&mut self, partitions: &[u32]) -> io::Result<()> {
        let offsets = partitions
            .iter()
            .filter_map(|partition| Some((*partition, *self.positions.get(partition)?)));
        let request = self.membership.commit(offsets);
        if request.topics.iter().all(|topic| topic.partitions.is_empty()) {
            return Ok(());
        }
        let node = self.coordinator().await?;
        let order = Arc::clone(&self.order);
        let _turn = order.lock().await;
        let answer = self.nodes.call(node, &request, OFFSET_COMMIT).await;
        let answer = answer.inspect_err(|_| self.coordinator = None)?;
        let codes = answer.topics.iter().flat_map(|topic| &topic.partitions);
        match codes.map(|partition| partition.error_code).find(|code| *code != 0) {
            None => Ok(()),
            Some(code) => Err(failed(format!("the offsets are not committed: error {code}"))),
        }
    }

    /// Commits automatically if the commit mode requires it.
    async fn commit_finished(&mut self) {
        let now = Instant::now();
        let is_due = match self.manner {
            Manner::ByTime => now >= self.commit_due,
            Manner::AfterEach => true,
            Manner::Waiting | Manner::WithoutWaiting => false,
        };
        if is_due {
            self.commit_due = now + COMMIT_INTERVAL;
            let all: Vec<u32> = self.owned.keys().copied().collect();
            if let Err(error) = self.commit_positions(&all).await {
                tracing::debug!(%error, "a commit failed");
            }
        }
    }
}

#[async_trait]
impl GroupMember for KafkaMember {
    async fn poll(&mut self) -> io::Result<Vec<Delivery>> {
        self.commit_finished().await;
        self.heartbeat_if_due().await?;
        self.start_assigned().await?;
        let records = follow(&mut self.nodes, &mut self.positions).await?;
        if records.is_empty() {
            sleep(IDLE).await;
        }
        let delivery = |read: crate::log_client::Read| Delivery {
            partition: read.partition,
            offset: read.offset,
            value: read.value,
            fence: self.owned.get(&read.partition).copied().unwrap_or_default(),
        };
        Ok(records.into_iter().map(delivery).collect())
    }

    fn id(&self) -> Option<String> {
        self.membership.is_member().then(|| self.membership.id.to_string())
    }

    fn commit(&mut self, locations: Vec<OwnedOffset>) -> Committing {
        let offsets = locations.iter().map(|owned| (owned.partition, owned.offset));
        let request = self.membership.commit(offsets);
        let (dial, node, order) = (self.dial.clone(), self.coordinator, Arc::clone(&self.order));
        Box::pin(async move {
            let Some(node) = node else { return false };
            let _turn = order.lock().await;
            let answer = timeout(ATTEMPT, async {
                KafkaConnection::open(&dial, node).await?.call(&request, OFFSET_COMMIT).await
            });
            let Ok(Ok(answer)) = answer.await else { return false };
            let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.all(|partition| partition.error_code == 0)
        })
    }

    async fn leave(&mut self) {
        self.give_up(self.owned.keys().copied().collect()).await;
        for _ in 0..ATTEMPTS {
            let Ok(node) = self.coordinator().await else { continue };
            match self.membership.leave(&mut self.nodes, node).await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "left without a goodbye"),
            }
            self.coordinator = None;
        }
    }
}
