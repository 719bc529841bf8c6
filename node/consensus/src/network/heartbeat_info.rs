//! What a node says about itself with each heartbeat, and the message that carries it.

use std::sync::Arc;
use std::time::Duration;

use waymark_proto::peer;

use super::disk_space::{DiskSpace, SpaceLevel};
use super::wire::millis;

/// Node status piggybacked on heartbeats: the clock for retention by age (S18), disk space for
/// admitting produce requests (S19), and the rest for choosing leaders.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeartbeatInfo {
    /// Unix time in milliseconds, on the sender's clock.
    pub clock_ms: i64,
    /// The sender's disk space, or `None` before its first measurement.
    pub disk: Option<Arc<DiskSpace>>,
    /// Whether the sender's journal has lately been too slow for an election.
    pub journal_is_slow: bool,
    /// Whether another node answers at the address that the sender gives to clients.
    pub is_misaddressed: bool,
    /// The mean length of the sender's recent syncs or pauses. Older programs send none.
    pub delay: Option<Duration>,
    /// Whether the sender is much slower than its peers, or was so lately.
    pub is_slow: bool,
    /// Whether the sender's `cluster.leader_racks` leaves its rack out.
    pub is_outside_leader_racks: bool,
}

impl HeartbeatInfo {
    /// Returns the space level of the sender's disk.
    #[must_use]
    pub fn level(&self) -> SpaceLevel {
        self.disk.as_ref().map_or(SpaceLevel::Records, |disk| disk.level)
    }
}

pub(super) fn encode(info: HeartbeatInfo) -> peer::Vitals {
    let has_room = info.level() == SpaceLevel::Records;
    let disk = info.disk.map(|disk| peer::DiskRoom {
        folder: disk.folder.clone(),
        free_bytes: disk.free_bytes,
        reserve_bytes: disk.min_free_bytes,
        last_reserve_bytes: disk.critical_free_bytes,
        takes_entries: disk.level != SpaceLevel::Nothing,
    });
    peer::Vitals {
        clock_ms: info.clock_ms,
        journal_is_slow: info.journal_is_slow,
        is_misaddressed: info.is_misaddressed,
        is_slow: info.is_slow,
        is_outside_leader_racks: info.is_outside_leader_racks,
        delay_ms: info.delay.map(millis),
        has_room,
        disk,
    }
}

pub(super) fn decode(info: peer::Vitals) -> HeartbeatInfo {
    let level = |takes_entries| match (info.has_room, takes_entries) {
        (true, _) => SpaceLevel::Records,
        (false, true) => SpaceLevel::Entries,
        (false, false) => SpaceLevel::Nothing,
    };
    let disk = info.disk.map(|disk| DiskSpace {
        level: level(disk.takes_entries),
        folder: disk.folder,
        free_bytes: disk.free_bytes,
        min_free_bytes: disk.reserve_bytes,
        critical_free_bytes: disk.last_reserve_bytes,
    });
    HeartbeatInfo {
        clock_ms: info.clock_ms,
        journal_is_slow: info.journal_is_slow,
        is_misaddressed: info.is_misaddressed,
        is_slow: info.is_slow,
        is_outside_leader_racks: info.is_outside_leader_racks,
        delay: info.delay_ms.map(|delay| Duration::from_millis(delay.into())),
        disk: disk.map(Arc::new),
    }
}
