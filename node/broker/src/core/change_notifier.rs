//! Wakes waiting fetches. Each partition wakes only its own waiters, so a thousand idle readers
//! cost nothing while one partition is written. Waiters recheck their condition: a spurious wake-up
//! costs one check, and no wake-up is lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, watch};
use tokio::time::{Duration, Instant};
use waymark_node_consensus::{ApplyObserver, Leadership, LedShard};
use waymark_node_state::Effect;
use waymark_proto::ids::{ShardId, TopicPartition};

/// The low bits of a metadata version count leader changes; the high bits hold the catalog version.
const LEADER_BITS: u32 = 32;
/// How long after a partition's freeze its requests wait for the switch. They delay the other
/// partitions of their connection meanwhile, so nobody waits for a switch that is stuck.
const SWITCH_AWAITED: Duration = Duration::from_secs(1);

/// The switch of a partition that a local replica has just frozen.
#[derive(Debug, Clone, Copy)]
pub(super) struct PartitionSwitch {
    pub(super) source: ShardId,
    pub(super) awaited_until: Instant,
}

/// State shared by the waiters of a partition.
#[derive(Debug, Default)]
struct PartitionWaiters {
    notify: Arc<Notify>,
    count: usize,
}

/// The registry of waiters. Consensus reports changes to it, and the broker waits on it.
#[derive(Debug, Default)]
pub struct ChangeNotifier {
    resumed_at: Mutex<BTreeMap<ShardId, Instant>>,
    /// Each new switch evicts those that are no longer awaited.
    switches: Mutex<BTreeMap<TopicPartition, PartitionSwitch>>,
    /// Partition waiters, grouped by shard because a leadership change wakes a whole shard.
    /// Partitions without waiters have no entry.
    waiting: Mutex<BTreeMap<ShardId, BTreeMap<TopicPartition, PartitionWaiters>>>,
    /// Groups with sessions waiting on this node. A group's counter increases with each change of
    /// the group or of its shard's leadership.
    groups: Mutex<GroupWaiters>,
    /// Increases with each entry and each leader change of the catalog, both of which are rare.
    catalog: watch::Sender<u64>,
    /// The latest known term of each shard.
    terms: Mutex<BTreeMap<ShardId, u64>>,
    /// The metadata version. Every node computes it the same way, so clients can compare versions
    /// across nodes.
    metadata: watch::Sender<i64>,
    /// Notified when the metadata may have changed.
    due: Notify,
}

/// Changes of groups that sessions wait for.
#[derive(Debug, Default)]
struct GroupWaiters {
    by_name: BTreeMap<String, watch::Sender<u64>>,
    /// The size of `by_name` at which entries without receivers are evicted.
    room: usize,
}

impl GroupWaiters {
    /// The number of unused entries that are always tolerated.
    const SPARE: usize = 64;

    fn subscribe(&mut self, group: &str) -> watch::Receiver<u64> {
        if let Some(changes) = self.by_name.get(group) {
            return changes.subscribe();
        }
        // Evicting only when the map has doubled keeps the amortized cost constant, and the size
        // proportional to the peak number of watched groups.
        if self.by_name.len() >= self.room {
            self.by_name.retain(|_, changes| changes.receiver_count() > 0);
            self.room = 2 * self.by_name.len() + Self::SPARE;
        }
        let (changes, changed) = watch::channel(0);
        self.by_name.insert(group.to_owned(), changes);
        changed
    }
}

impl ChangeNotifier {
    /// Registers a waiter for changes of a partition.
    pub(crate) fn wait(self: &Arc<Self>, shard: ShardId, at: TopicPartition) -> Waiter {
        let mut waiting = self.waiting.lock();
        let waiters = waiting.entry(shard).or_default().entry(at).or_default();
        waiters.count += 1;
        let notify = Arc::clone(&waiters.notify);
        Waiter { notifier: Arc::clone(self), shard, at, notify }
    }

    /// Subscribes to future changes of a group.
    pub(crate) fn group(&self, group: &str) -> watch::Receiver<u64> {
        self.groups.lock().subscribe(group)
    }

    /// Wakes those who wait for a change of a group that no entry makes.
    pub(crate) fn wake_group(&self, group: &str) {
        self.notify_groups(&[Effect::GroupChanged(group.to_owned())]);
    }

    fn notify_groups(&self, effects: &[Effect]) {
        let changed = effects.iter().filter_map(|effect| match effect {
            Effect::GroupChanged(group) => Some(group),
            _ => None,
        });
        let mut changed = changed.peekable();
        if changed.peek().is_none() {
            return;
        }
        let groups = self.groups.lock();
        let waited = changed.filter_map(|group| groups.by_name.get(group));
        waited.for_each(|changes| changes.send_modify(|count| *count += 1));
    }

    /// Subscribes to future changes of the local catalog and of its leader.
    pub(crate) fn catalog(&self) -> watch::Receiver<u64> {
        self.catalog.subscribe()
    }

    /// Returns whether a partition of a shard has lately begun to take the writes that its move had
    /// refused.
    pub(crate) fn has_resumed_within(&self, shard: ShardId, time: Duration) -> bool {
        self.resumed_at.lock().get(&shard).is_some_and(|at| at.elapsed() < time)
    }

    /// Returns the partition's switch, if it is recent enough to wait for.
    pub(super) fn switch_of(&self, at: TopicPartition) -> Option<PartitionSwitch> {
        self.switches.lock().get(&at).copied().filter(|it| Instant::now() < it.awaited_until)
    }

    fn note_switches(&self, source: ShardId, effects: &[Effect]) {
        for effect in effects {
            let Effect::Hidden(at) = effect else { continue };
            let now = Instant::now();
            let mut switches = self.switches.lock();
            switches.retain(|_, switch| now < switch.awaited_until);
            switches.insert(*at, PartitionSwitch { source, awaited_until: now + SWITCH_AWAITED });
        }
    }

    pub(crate) fn metadata(&self) -> watch::Receiver<i64> {
        self.metadata.subscribe()
    }

    /// Resolves when the metadata version must be recomputed.
    pub(super) async fn metadata_due(&self) {
        self.due.notified().await;
    }

    /// Records the leaderships that peers reported. These reports are the only source for shards
    /// without a local replica.
    pub(super) fn note_led(&self, led: &[LedShard]) {
        for led in led {
            self.note_term(led.shard, led.term * 2 + 1);
        }
    }

    fn note_term(&self, shard: ShardId, seen: u64) {
        let mut terms = self.terms.lock();
        let known = terms.entry(shard).or_default();
        if seen > *known {
            *known = seen;
            self.due.notify_one();
        }
    }

    /// Combines the catalog version and the known terms into a metadata version that never
    /// decreases.
    pub(super) fn note_metadata(&self, catalog_version: u64) {
        let terms = self.terms.lock();
        let leaders: u64 = terms.values().sum();
        let version = (catalog_version << LEADER_BITS) | (leaders & u64::from(u32::MAX));
        let version = i64::try_from(version).unwrap_or(i64::MAX);
        self.metadata.send_if_modified(|known| {
            let newer = version > *known;
            *known = version.max(*known);
            newer
        });
    }
}

/// A registration for changes of a partition, removed on drop.
#[derive(Debug)]
pub(crate) struct Waiter {
    notifier: Arc<ChangeNotifier>,
    shard: ShardId,
    at: TopicPartition,
    notify: Arc<Notify>,
}

impl Waiter {
    /// Resolves at the next change after this call, whenever it is first polled.
    pub(crate) fn next(&self) -> Notified<'_> {
        self.notify.notified()
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut waiting = self.notifier.waiting.lock();
        let Some(partitions) = waiting.get_mut(&self.shard) else { return };
        let Some(waiters) = partitions.get_mut(&self.at) else { return };
        waiters.count -= 1;
        if waiters.count == 0 {
            partitions.remove(&self.at);
        }
    }
}

/// Returns the partition that an effect changes for readers, or `None` if it affects no partition
/// or the whole shard.
fn partition_of(effect: &Effect) -> Option<TopicPartition> {
    match effect {
        Effect::Append(batch) => Some(batch.at),
        Effect::LogStart { at, .. }
        | Effect::Opened(at)
        | Effect::Closed(at)
        | Effect::Hidden(at) => Some(*at),
        // Compaction and hidden copies give a waiting reader nothing new.
        Effect::Rewritten { .. }
        | Effect::Copied(_)
        | Effect::Resumed(_)
        | Effect::Dropped { .. }
        | Effect::Swap { .. }
        | Effect::GroupChanged(_)
        | Effect::CatalogChanged
        | Effect::LeaderChanged => None,
    }
}

impl ApplyObserver for ChangeNotifier {
    fn applied(&self, shard: ShardId, _: u64, effects: &[Effect]) {
        if shard == ShardId::CATALOG {
            self.catalog.send_modify(|changes| *changes += 1);
        }
        if effects.contains(&Effect::CatalogChanged) {
            self.due.notify_one();
        }
        if effects.iter().any(|effect| matches!(effect, Effect::Resumed(_))) {
            self.resumed_at.lock().insert(shard, Instant::now());
        }
        self.note_switches(shard, effects);
        self.notify_groups(effects);
        let waiting = self.waiting.lock();
        let Some(partitions) = waiting.get(&shard).filter(|all| !all.is_empty()) else { return };
        // A new leader changes the leader epoch of every partition.
        if effects.contains(&Effect::LeaderChanged) {
            partitions.values().for_each(|waiters| waiters.notify.notify_waiters());
            return;
        }
        let changed = effects.iter().filter_map(|effect| partitions.get(&partition_of(effect)?));
        changed.for_each(|waiters| waiters.notify.notify_waiters());
    }

    fn leadership(&self, shard: ShardId, now: Leadership) {
        // Within a term, a known leader ranks above no leader.
        self.note_term(shard, now.term * 2 + u64::from(now.leader.is_some()));
        if shard == ShardId::CATALOG {
            self.catalog.send_modify(|changes| *changes += 1);
        }
        // Wake all groups, because their shards are not known here. Spurious wake-ups are cheap,
        // and leader changes are rare.
        self.groups
            .lock()
            .by_name
            .values()
            .for_each(|changes| changes.send_modify(|count| *count += 1));
        let waiting = self.waiting.lock();
        let all = waiting.get(&shard).into_iter().flat_map(BTreeMap::values);
        all.for_each(|waiters| waiters.notify.notify_waiters());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use waymark_proto::ids::{NodeId, PartitionId, TopicId};

    use super::*;

    const SHARD: ShardId = ShardId(3);

    fn at(partition: i32) -> TopicPartition {
        TopicPartition { topic: TopicId([1; 16]), partition: PartitionId(partition) }
    }

    fn log_start(partition: i32) -> Effect {
        Effect::LogStart { at: at(partition), offset: 1 }
    }

    #[test]
    fn a_partition_wakes_its_own_waiters_and_nobody_elses() {
        let notifier = Arc::new(ChangeNotifier::default());
        let waiters: Vec<_> = (0..1000).map(|number| notifier.wait(SHARD, at(number))).collect();
        let woken: Vec<_> = waiters.iter().map(Waiter::next).collect();
        notifier.applied(SHARD, 1, &[log_start(500), log_start(7)]);
        let woken = woken.into_iter().map(|notified| notified.now_or_never().is_some());
        let woken: Vec<usize> =
            woken.enumerate().filter(|(_, woken)| *woken).map(|(number, _)| number).collect();
        assert_eq!(woken, [7, 500]);
    }

    #[test]
    fn a_change_before_the_first_poll_is_not_missed_and_one_before_the_call_does_not_count() {
        let notifier = Arc::new(ChangeNotifier::default());
        let waiter = notifier.wait(SHARD, at(1));
        notifier.applied(SHARD, 1, &[log_start(1)]);
        let next = waiter.next();
        assert!(waiter.next().now_or_never().is_none());
        notifier.applied(SHARD, 2, &[log_start(1)]);
        assert!(next.now_or_never().is_some());
    }

    #[test]
    fn a_change_of_leadership_wakes_the_whole_shard_and_no_other() {
        let notifier = Arc::new(ChangeNotifier::default());
        let (here, there) = (notifier.wait(SHARD, at(1)), notifier.wait(ShardId(4), at(2)));
        let (a, b) = (here.next(), there.next());
        let leader = Some(NodeId(1));
        notifier.leadership(SHARD, Leadership { leader, term: 2, ready: false, followed: false });
        assert!(a.now_or_never().is_some());
        assert!(b.now_or_never().is_none());
        let a = here.next();
        notifier.applied(SHARD, 1, &[Effect::LeaderChanged]);
        assert!(a.now_or_never().is_some());
    }

    #[test]
    fn a_group_wakes_its_own_sessions_and_few_groups_are_kept_that_nobody_waits_for() {
        let notifier = ChangeNotifier::default();
        let staying: Vec<_> =
            (0..100).map(|number| notifier.group(&format!("s{number}"))).collect();
        for number in 0..10_000 {
            drop(notifier.group(&format!("g{number}")));
            let kept = notifier.groups.lock().by_name.len();
            assert!(kept <= 2 * staying.len() + GroupWaiters::SPARE, "{kept}");
        }
        let again = notifier.group("s7");
        notifier.applied(SHARD, 1, &[Effect::GroupChanged("s7".to_owned())]);
        let woken = staying.iter().map(|changes| changes.has_changed().unwrap());
        assert_eq!(
            woken.enumerate().filter(|(_, woken)| *woken).map(|(n, _)| n).collect::<Vec<_>>(),
            [7]
        );
        assert!(again.has_changed().unwrap());
    }

    #[test]
    fn nothing_is_kept_of_a_partition_that_nobody_waits_for() {
        let notifier = Arc::new(ChangeNotifier::default());
        let (one, two) = (notifier.wait(SHARD, at(1)), notifier.wait(SHARD, at(1)));
        drop(one);
        let next = two.next();
        notifier.applied(SHARD, 1, &[log_start(1)]);
        assert!(next.now_or_never().is_some());
        drop(two);
        assert!(notifier.waiting.lock().values().all(BTreeMap::is_empty));
    }
}
