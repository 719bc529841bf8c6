//! Many idle groups with real processes: their offsets and their history outlast evictions, kills,
//! a lost disk, a corrupt row file and a restore, and abandoned groups can be deleted.

use std::ops::Range;

use futures::{StreamExt as _, stream};
use waymark_client::{Admin, Client, ClientConfig};

use crate::cluster::eventually;
use crate::cluster_backup::machines::Machines;
use crate::cluster_backup::wait_for;

const GROUPS: i64 = 1_500;
const PARTITIONS: i32 = 4;
const AT_ONCE: usize = 32;
/// Every checkpoint evicts all idle groups and writes a row file, and the log keeps nothing for a
/// follower.
const SETTINGS: [(&str, &str); 4] = [
    ("WAYMARK_STORE_GROUP_CACHE_BYTES", "0 B"),
    ("WAYMARK_STORE_ROW_FILE_BYTES", "0 B"),
    ("WAYMARK_CONSENSUS_CHECKPOINT_INTERVAL", "500ms"),
    ("WAYMARK_CONSENSUS_CATCHUP_LOG_BYTES", "0 B"),
];
const ROW_FILES: &str = "shards/*/d2F5bWFyazpyb3ctZmlsZQ.0/*.log";

async fn admin(machines: &Machines) -> Admin {
    Client::connect(ClientConfig::new(machines.addresses())).await.unwrap().admin()
}

/// Every offset lies within the 100 records of its partition, so that a restore keeps it.
fn offset(group: i64, partition: i32, round: i64) -> i64 {
    (group + i64::from(partition)) % 50 + 20 * round
}

pub(crate) async fn commit(admin: &Admin, groups: Range<i64>, round: i64) {
    let commit = async |group| {
        let offsets = (0..PARTITIONS).map(|at| (("orders", at), offset(group, at, round)));
        admin.commit_group_offsets(&format!("group-{group}"), offsets).await.unwrap();
    };
    stream::iter(groups).for_each_concurrent(AT_ONCE, commit).await;
}

pub(crate) async fn assert_committed(admin: &Admin, groups: Range<i64>, round: i64) {
    let check = async |group| {
        let found = admin.list_group_offsets(&format!("group-{group}")).await.unwrap();
        let found: Vec<i64> = found.iter().map(|commit| commit.position.offset).collect();
        let expected: Vec<i64> = (0..PARTITIONS).map(|at| offset(group, at, round)).collect();
        assert_eq!(found, expected, "group-{group}");
    };
    stream::iter(groups).for_each_concurrent(AT_ONCE, check).await;
}

async fn with_groups(nodes: usize) -> Machines {
    let mut machines = Machines::new(nodes);
    machines.variables = &SETTINGS;
    machines.start();
    machines.run(
        "waymark topic create orders --partitions 4
         for partition in 0 1 2 3; do seq 100 | waymark produce orders -p $partition; done",
    );
    commit(&admin(&machines).await, 0..GROUPS, 0).await;
    wait_for(&machines, &format!("ls data-1/{ROW_FILES}")).await;
    machines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_outlast_a_lost_disk_a_corrupt_row_file_and_a_restore() {
    let mut machines = with_groups(3).await;
    let client = admin(&machines).await;
    machines.kill(3);
    commit(&client, 0..GROUPS / 2, 1).await;
    machines.run("rm -r data-3");
    machines.launch();
    commit(&client, GROUPS / 2..GROUPS, 1).await;
    wait_for(&machines, "waymark cluster health && waymark cluster verify").await;
    let history = "waymark group history group-77 --output json";
    let before = machines.run(history);

    machines.kill_all();
    machines.run(&format!(
        "for file in data-2/{ROW_FILES}; do printf corrupt | dd of=$file bs=1 seek=120 conv=notrunc; done"
    ));
    machines.start();
    assert_committed(&client, 0..GROUPS, 1).await;
    wait_for(&machines, "waymark cluster verify").await;
    machines.run("grep -q 'checkpoint taken from a peer' node-2.log");

    machines.run("waymark cluster backup saved");
    commit(&client, 0..10, 2).await;
    machines.run("waymark cluster backup saved");
    machines.replace(1);
    machines.run("waymark cluster restore saved --name first --config node-1.toml");
    machines.start();
    let restored = admin(&machines).await;
    assert_committed(&restored, 0..10, 2).await;
    assert_committed(&restored, 10..GROUPS, 1).await;
    assert_eq!(machines.run(history), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_groups_are_deleted_by_their_idle_time_or_their_name() {
    let machines = with_groups(1).await;
    let names = |machines: &Machines| {
        let listed = machines.json("waymark group list");
        let groups = listed["groups"].as_array().unwrap().iter();
        groups.map(|group| group["group"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert!(machines.json("waymark group list")["groups"][0]["idle_ms"].is_u64());
    machines.expect("waymark group delete", 2, "GROUP");
    machines.expect("waymark group delete --match ''", 2, "the pattern is empty");
    machines.expect("waymark group delete --idle-for 1h", 0, "nothing to delete");
    let selection = "waymark group delete --match '^group-1.?$' --idle-for 1ms";
    assert_eq!(machines.run(&format!("{selection} --dry-run")).lines().count(), 11);
    assert_eq!(names(&machines).len(), 1_500);
    assert_eq!(machines.run(selection).lines().count(), 11);
    assert_eq!(names(&machines).len(), 1_489);

    // More groups have offsets of the topic than one entry may load.
    machines.run("waymark topic delete orders");
    eventually("every group has forgotten the topic", async || {
        let listed = machines.json("waymark group list");
        let groups = listed["groups"].as_array().unwrap().iter();
        let left = groups.filter(|group| group["committed_partitions"] != 0).count();
        if left == 0 { Ok(()) } else { Err(left) }
    })
    .await;
    machines.run("waymark group delete --match '[^7]$'");
    assert!(names(&machines).iter().all(|name| name.ends_with('7')));
}
