//! A group member that uses Kafka's protocol. Like a careful application, it commits processed
//! records before releasing a partition, and stops reading after a session timeout without a
//! response from its coordinator. Like librdkafka, it does not wait for its automatic commits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, sleep};

use super::super::client::WaymarkClient;
use super::super::operator::GROUP;
use super::super::translation::{failed, unsigned};
use super::coordinator::GroupCoordinator;
use super::membership::{GroupProtocol, HeartbeatOutcome, KafkaMembership};
use super::nodes::KafkaNodes;
use super::reader::{Positions, START, follow, list_offset};
use crate::group::interfaces::{
    AssignmentChange, Committing, Delivery, GroupMember, Manner, OwnedOffset, OwnershipEvent,
};
use crate::group::terms::Terms;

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
    manner: Manner,
    reported: OwnershipEvent,
    membership: KafkaMembership,
    coordinator: GroupCoordinator,
    heartbeat_due: Instant,
    commit_due: Instant,
    /// Set once a commit of the present generation has been told that the member is gone.
    is_disowned: Arc<AtomicBool>,
    /// The partitions assigned by the coordinator.
    assigned: BTreeSet<u32>,
    /// The owned partitions, with the fencing epoch derived from the generation.
    owned: BTreeMap<u32, u64>,
    /// Next offset of each owned partition. Earlier records count as processed at the next poll.
    positions: Positions,
}

impl fmt::Debug for KafkaMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaMember").field("membership", &self.membership).finish_non_exhaustive()
    }
}

impl KafkaMember {
    pub(in super::super) fn new(
        nodes: KafkaNodes,
        seed: u64,
        others: WaymarkClient,
        manner: Manner,
        terms: Terms,
        reported: OwnershipEvent,
    ) -> Self {
        let protocol = match (seed / 2).is_multiple_of(2) {
            true => GroupProtocol::Classic,
            false => GroupProtocol::Newer,
        };
        tracing::info!(seed, ?protocol, "a member speaks Kafka's protocol");
        let now = Instant::now();
        Self {
            coordinator: GroupCoordinator::new(GROUP.to_owned(), &nodes),
            nodes,
            others,
            manner,
            reported,
            membership: KafkaMembership::new(protocol, terms, format!("kafka-{seed:x}")),
            heartbeat_due: now,
            commit_due: now,
            is_disowned: Arc::default(),
            assigned: BTreeSet::new(),
            owned: BTreeMap::new(),
            positions: Positions::new(),
        }
    }

    /// Sends a heartbeat if due, updates the assignment, and releases revoked partitions.
    async fn heartbeat_if_due(&mut self) -> io::Result<()> {
        let now = Instant::now();
        let is_silent = now - self.membership.heard >= self.membership.session();
        if self.membership.is_member() && (is_silent || self.is_disowned.load(Ordering::Relaxed)) {
            self.lose_all();
        }
        if now < self.heartbeat_due {
            return Ok(());
        }
        if self.membership.gives_up_all() {
            self.give_up(self.owned.keys().copied().collect()).await;
        }
        self.coordinator.connect(&mut self.nodes).await?;
        let owned = self.owned.keys().copied().collect();
        match self.membership.heartbeat(&mut self.coordinator, &owned).await? {
            HeartbeatOutcome::Gone => {
                self.lose_all();
                return Err(failed("the group went on without the member"));
            }
            HeartbeatOutcome::Member(assigned) => {
                if assigned.is_some() {
                    self.is_disowned = Arc::default();
                }
                self.heartbeat_due = now + HEARTBEAT_INTERVAL;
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
        if partitions.is_empty() {
            return;
        }
        for _ in 0..ATTEMPTS {
            let is_connected = self.coordinator.connect(&mut self.nodes).await.is_ok();
            if is_connected && self.commit_positions(&partitions).await {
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
        self.coordinator.connect(&mut self.nodes).await?;
        let offsets = self.coordinator.committed(&added).await?;
        for partition in added {
            let position = match offsets.get(&partition).and_then(|it| u64::try_from(*it).ok()) {
                Some(offset) => offset,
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

    fn commit_positions(&mut self, partitions: &[u32]) -> Committing {
        let offsets = partitions
            .iter()
            .filter_map(|partition| Some((*partition, *self.positions.get(partition)?)));
        self.commit_offsets(offsets.collect())
    }

    /// Sends a commit now, behind whatever is in flight to the coordinator.
    fn commit_offsets(&mut self, offsets: Positions) -> Committing {
        if offsets.is_empty() {
            return Box::pin(ready(true));
        }
        let offsets = offsets.into_iter().map(|(partition, next)| (partition, next.cast_signed()));
        let code = self.coordinator.commit(self.membership.committer(), offsets);
        let fatal = self.membership.fatal_to_commits();
        let is_disowned = Arc::clone(&self.is_disowned);
        Box::pin(async move {
            let Ok(code) = code.await else { return false };
            is_disowned.fetch_or(fatal.contains(&code), Ordering::Relaxed);
            code == 0
        })
    }

    /// Commits automatically if the commit mode requires it.
    fn commit_finished(&mut self) {
        let now = Instant::now();
        let is_due = match self.manner {
            Manner::ByTime => now >= self.commit_due,
            Manner::AfterEach => true,
            Manner::Waiting | Manner::WithoutWaiting => false,
        };
        if is_due {
            self.commit_due = now + COMMIT_INTERVAL;
            let all: Vec<u32> = self.owned.keys().copied().collect();
            tokio::spawn(self.commit_positions(&all));
        }
    }
}

#[async_trait]
impl GroupMember for KafkaMember {
    async fn poll(&mut self) -> io::Result<Vec<Delivery>> {
        self.commit_finished();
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
        self.commit_offsets(offsets.collect())
    }

    async fn leave(&mut self) {
        self.give_up(self.owned.keys().copied().collect()).await;
        for _ in 0..ATTEMPTS {
            if self.coordinator.connect(&mut self.nodes).await.is_err() {
                continue;
            }
            match self.membership.leave(&mut self.coordinator).await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "left without a goodbye"),
            }
        }
    }
}
