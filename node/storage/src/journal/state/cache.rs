//! Decides which payloads of entries stay in memory. Their rows hold them.

use std::collections::{BTreeMap, VecDeque};

use waymark_proto::ids::ReplicaKey;

use super::{LogRow, ReplicaLog, ReplicaLogs};

/// Bytes charged per payload on top of its length, for the allocation, the row and the ticket.
const CACHE_OVERHEAD: usize = 128;
/// Shorter payloads stay until they are the oldest: recycling would read thousands of them back
/// while flushes wait.
const UNCACHED_EARLY: u32 = 8 << 10;

/// An item in the eviction queue. It is stale once the entry's row has a different ticket.
#[derive(Debug)]
struct CacheTicket {
    number: u64,
    key: ReplicaKey,
    index: u64,
}

/// Payloads in memory, oldest first.
#[derive(Debug, Default)]
pub(super) struct Cache {
    limit: usize,
    bytes: usize,
    /// Number of tickets that are not stale.
    live: usize,
    last_ticket: u64,
    tickets: VecDeque<CacheTicket>,
}

impl Cache {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    pub(super) fn admit(&mut self, key: ReplicaKey, index: u64, len: usize) -> u64 {
        self.last_ticket += 1;
        self.live += 1;
        self.bytes += len + CACHE_OVERHEAD;
        self.tickets.push_back(CacheTicket { number: self.last_ticket, key, index });
        self.last_ticket
    }

    pub(super) fn give_back(&mut self, row: &LogRow) {
        if row.ticket != 0 {
            self.live -= 1;
            self.bytes -= row.len as usize + CACHE_OVERHEAD;
        }
    }

    /// Drops a payload that is on disk.
    fn drop_payload(&mut self, row: &mut LogRow) {
        self.give_back(row);
        (row.ticket, row.payload) = (0, None);
    }
}

impl ReplicaLogs {
    /// Evicts the oldest payloads until the cache fits its limit. Stops at the first payload that
    /// is not on disk yet: tickets are issued in queue order, so no later one is either.
    pub(in crate::journal) fn evict(&mut self) {
        while self.cache.bytes > self.cache.limit {
            let Some(ticket) = self.cache.tickets.front() else { break };
            if let Some(row) = ticket_row(&mut self.replicas, ticket) {
                if row.location.is_none() {
                    break;
                }
                self.cache.drop_payload(row);
            }
            self.cache.tickets.pop_front();
        }
        // Stale tickets of purged entries would pile up while the cache never fills.
        if self.cache.tickets.len() > 2 * self.cache.live + 1024 {
            let replicas = &mut self.replicas;
            self.cache.tickets.retain(|ticket| ticket_row(replicas, ticket).is_some());
        }
    }

    /// Drops a log's large payloads up to `index`, as far as they are on disk.
    pub(in crate::journal) fn uncache_to(&mut self, key: ReplicaKey, index: u64) {
        let Some(log) = self.replicas.get_mut(&key) else { return };
        let from = log.uncached_below.clamp(log.first, log.end());
        let rows = log.rows.range_mut(usize::try_from(from - log.first).unwrap_or(0)..);
        let is_on_disk = |row: &LogRow| row.location.is_some();
        for (row, at) in rows.zip(from..=index).take_while(|(row, _)| is_on_disk(row)) {
            if row.len >= UNCACHED_EARLY {
                self.cache.drop_payload(row);
            }
            log.uncached_below = at + 1;
        }
    }
}

fn ticket_row<'a>(
    replicas: &'a mut BTreeMap<ReplicaKey, ReplicaLog>,
    ticket: &CacheTicket,
) -> Option<&'a mut LogRow> {
    let log = replicas.get_mut(&ticket.key)?;
    let at = usize::try_from(ticket.index.checked_sub(log.first)?).ok()?;
    log.rows.get_mut(at).filter(|row| row.ticket == ticket.number)
}
