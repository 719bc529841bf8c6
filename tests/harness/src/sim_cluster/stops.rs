//! Decides whether injected faults explain a node's stop: it lost power, or its disk failed a call
//! since it started and the node gives that as the reason. Any other stop fails the run, even
//! during a disk fault.

use waymark_sim_disk::SimDisk;

/// Error texts of a node whose disk failed a write, sync or read (S4).
const OF_FAILING_DISKS: [&str; 4] = [
    "Input/output error",
    "the journal has failed",
    "an earlier sync failed",
    "segments cannot be synced",
];

/// Returns whether the node that used this disk handle was allowed to stop with the error `said`.
pub(super) fn is_explained(disk: &SimDisk, said: &str) -> bool {
    disk.is_off() || (disk.has_refused() && OF_FAILING_DISKS.iter().any(|text| said.contains(text)))
}

#[cfg(test)]
mod tests {
    use waymark_node_storage::disk::Disk;
    use waymark_sim_disk::Faults;

    use super::*;

    const MISSING: &str = "shard 7: shards/7-0/a.1: No such file or directory (os error 2)";
    const REFUSED: &str = "shard 7: shards/7-0/a.1: Input/output error (os error 5)";

    #[tokio::test]
    async fn a_stop_is_explained_by_what_the_disk_refused_and_by_nothing_else() {
        let disk = SimDisk::new(1);
        assert!(!is_explained(&disk, REFUSED), "it has refused nothing");
        disk.set_faults(Faults { read_errors: 1.0, ..Faults::default() });
        disk.list("").await.unwrap_err();
        assert!(is_explained(&disk, REFUSED) && !is_explained(&disk, MISSING));
        assert!(!is_explained(&disk.attach_anew(), REFUSED), "that was in another life");
        assert!(is_explained(&disk, MISSING), "its power is gone");
    }
}
