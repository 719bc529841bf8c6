//! Flips bits in one node's files. Corrupt data is never served, and is repaired if a peer has it.

use std::fs::OpenOptions;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::Path;

use tokio::time::sleep;

use crate::cluster::{Cluster, POLL_INTERVAL, assert_replicas_identical, eventually};
use crate::cluster_backup::machines::Machines;
use crate::cluster_backup::wait_for;
use crate::commands::waymark;
use crate::delivery_log::Ledger;

/// Settings that write segments quickly and scrub them immediately. Without references, a flipped
/// bit never falls into a hole.
const EAGER: &str = "\n[store]\nsegment_write_after = \"50 ms\"\nscrub_bytes_per_second = \"64 MiB\"\n\
    scrub_interval = \"500 ms\"\nrefer_bytes = \"0 B\"\n[consensus]\ncheckpoint_interval = \"300 ms\"\n";
const RECORDS: u32 = 60_000;

fn flip(path: &Path, at: u64) {
    let mut file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.seek(SeekFrom::Start(at)).unwrap();
    file.read_exact(&mut byte).unwrap();
    file.seek(SeekFrom::Start(at)).unwrap();
    file.write_all(&[byte[0] ^ 0x10]).unwrap();
}

/// Waits until the node has quarantined at least `least` damaged ranges, which implies repair.
async fn wait_until_repaired(cluster: &Cluster, node: u32, least: usize) {
    eventually(&format!("node {node} has repaired what was damaged"), async || {
        let damaged = cluster.files(node, ".damaged");
        if damaged.len() >= least { Ok(()) } else { Err(damaged) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn segments_and_a_checkpoint_that_rot_are_repaired_while_records_flow() {
    let (mut cluster, client) = Cluster::start(EAGER).await.with_topic(3).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    let sending = ledger.send(&producer, 0..RECORDS);
    let rotting = async {
        ledger.reaches(RECORDS / 3).await;
        sleep(POLL_INTERVAL * 20).await;
        let (segment, len) = cluster.files(2, ".log").pop().unwrap();
        flip(&segment, len / 3);
        wait_until_repaired(&cluster, 2, 1).await;
        // Corrupt the node again while it is down, and make its checkpoint unreadable too.
        cluster.kill(3);
        let (segment, len) = cluster.files(3, ".log").pop().unwrap();
        flip(&segment, len / 4);
        let (checkpoint, len) = cluster.files(3, "/checkpoint").pop().unwrap();
        flip(&checkpoint, len / 2);
        cluster.boot(3);
        cluster.ready().await;
    };
    tokio::join!(sending, rotting);
    ledger.judge(&client, RECORDS).await;
    wait_until_repaired(&cluster, 3, 1).await;
    assert_replicas_identical(&client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_are_not_called_identical_while_one_of_them_is_silent() {
    let (mut cluster, _client) = Cluster::start("").await.with_topic(1).await;
    cluster.stop(3).await;
    eventually("the comparison names the silent replica", async || {
        let ran = waymark(&cluster, "cluster verify --timeout 3s", "");
        let said = String::from_utf8_lossy(&ran.stdout);
        assert!(!ran.status.success() && !said.contains("are identical"), "{ran:?}");
        if said.contains("3:no response") { Ok(()) } else { Err(ran) }
    })
    .await;
}

#[tokio::test]
async fn the_advice_for_corruption_without_a_peer_loses_only_the_corrupt_batch() {
    let mut machines = Machines::new(1);
    let values = |first: u32, last: u32| format!("seq -f %050.0f {first} {last}");
    let produce = |machines: &Machines, first| {
        let command = "waymark produce orders -z none -X linger.ms=5000";
        machines.run(&format!("{} | {command}", values(first, first + 9)));
    };
    machines.start();
    machines.run("waymark topic create orders -p 1");
    [0, 10, 20].into_iter().for_each(|first| produce(&machines, first));
    // A backup takes a checkpoint, so that no restart writes the segment again from the journal.
    machines.run("waymark cluster backup before");
    machines.kill_all();
    let segment = "$(find data-1/shards -name '*.log')";
    machines.run(&format!("LC_ALL=C sed -i s/{:050}/x{:049}/ {segment}", 15, 15));

    for next in [30, 40] {
        machines.kill_all();
        machines.launch();
        let report = "offsets 10 to 19 of partition orders/0 are corrupt.*move them to offset 20";
        wait_for(&machines, &format!("(waymark cluster health || true) | grep '{report}'")).await;
        produce(&machines, next);
        let read = "timeout 60 waymark consume orders --from 20 -e";
        machines.run(&format!("{read} | diff - <({})", values(20, next + 9)));
    }

    machines.run("waymark group alter workers --set share.auto.offset.reset=earliest");
    for group in ["--group readers", "--share workers"] {
        // With --count, a share fetch would not ask for the corrupt records.
        let read = format!("head -n 10 <(timeout 60 waymark consume orders {group} 2> notes)");
        machines.run(&format!("{read} > read; kill $!; {} | diff - read", values(0, 9)));
    }

    machines.expect("waymark cluster health || true", 0, "which ends before offset 50");
    machines.run("waymark topic delete-records orders --partition 0 --before 50");
    machines.run("waymark cluster health --wait 60s; waymark cluster backup after");
}
