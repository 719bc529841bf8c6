//! Reads the final state after all faults: each partition's records, log start and replica digests.
//! Owns the requests and their timeouts; the oracle checks the results.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use crate::history::{Event, History};
use crate::log_client::{Clients as _, LogClient};
use crate::readers::audit;
use crate::sim_cluster::client::stored_at_most;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::{LastError, SETTLE, until_ok};

/// Reads every partition back and compares its replicas, retrying for up to [`SETTLE`].
pub(crate) fn read_everything(sim: &mut SimRun) -> Result<(), Broken> {
    let client = sim.new_client();
    let (partitions, copies) = (sim.cluster.partitions(), sim.cluster.replicas());
    let (done, trouble) = (Arc::new(AtomicU32::new(0)), LastError::default());
    let (seen, count) = (sim.history.clone(), Arc::clone(&done));
    sim.hosts.client(read_back(client, partitions, copies, seen, count, trouble.clone()));
    match sim.hosts.run_until(SETTLE, || done.load(Ordering::SeqCst) == partitions)? {
        true => Ok(()),
        false => Err(Broken(format!(
            "{SETTLE:?} after the last fault, partition {} cannot be read on all replicas: {}",
            done.load(Ordering::SeqCst),
            trouble.reported()
        ))),
    }
}

/// Reads every partition back and compares its `copies` replicas. `done` counts the finished
/// partitions, and `trouble` holds the latest error.
pub async fn read_back(
    mut client: Box<dyn LogClient>,
    partitions: u32,
    copies: u32,
    seen: History,
    done: Arc<AtomicU32>,
    trouble: LastError,
) {
    for partition in 0..partitions {
        let ask = async |client: &mut Box<dyn LogClient>| {
            seen.note_damage(client.read_all(partition).await)
        };
        let records = until_ok(&mut client, &trouble, ask).await;
        seen.record(Event::Settled { partition, records: records.clone() });
        let offset = note_log_start(&mut client, partition, &records, &seen, &trouble).await;
        let end = records.last().map_or(offset, |(offset, _)| offset + 1);
        if let Some(gone) = offset.checked_sub(1) {
            let ask = async |client: &mut Box<dyn LogClient>| {
                seen.note_damage(client.read_gone(partition, gone).await)
            };
            let records = until_ok(&mut client, &trouble, ask).await;
            seen.record(Event::ReadGone { partition, records });
        }
        audit(&mut client, &seen, partition).await;
        let ask =
            async |client: &mut Box<dyn LogClient>| client.grpc().digests(partition, end).await;
        let replicas = until_ok(&mut client, &trouble, ask).await;
        seen.record(Event::Compared { partition, replicas, of: copies });
        done.fetch_add(1, Ordering::SeqCst);
    }
}

/// Returns a partition's log start offset, and records it with the size of the retained `records`.
async fn note_log_start(
    client: &mut Box<dyn LogClient>,
    partition: u32,
    records: &[(u64, u64)],
    seen: &History,
    trouble: &LastError,
) -> u64 {
    let ask = async |client: &mut Box<dyn LogClient>| client.log_start(partition).await;
    let offset = until_ok(client, trouble, ask).await;
    let stored = records.iter().filter(|(at, _)| *at >= offset);
    let kept = stored.map(|(_, value)| stored_at_most(*value)).sum();
    seen.record(Event::LogStart { partition, offset, kept });
    offset
}

/// Records the current log starts, because retention continues after the final read.
pub(crate) fn note_log_starts(sim: &mut SimRun) -> Result<(), Broken> {
    let (mut client, seen) = (sim.new_client(), sim.history.clone());
    let (trouble, done) = (LastError::default(), Arc::new(AtomicBool::new(false)));
    let (reported, ended) = (trouble.clone(), Arc::clone(&done));
    sim.hosts.client(async move {
        for event in seen.snapshot() {
            let Event::Settled { partition, records } = event else { continue };
            note_log_start(&mut client, partition, &records, &seen, &reported).await;
        }
        ended.store(true, Ordering::SeqCst);
    });
    match sim.hosts.run_until(SETTLE, || done.load(Ordering::SeqCst))? {
        true => Ok(()),
        false => Err(Broken(format!("nobody tells where logs begin: {}", trouble.reported()))),
    }
}
