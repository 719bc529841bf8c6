//! A shard without partitions fails no backup, and a restored cluster still has it for new topics.

use std::collections::BTreeSet;

use super::machines::Machines;
use super::{BACKUP, RESTORE};

fn restore_all(machines: &mut Machines) {
    machines.replace(3);
    for node in ["node-1", "node-2", "node-3"] {
        machines.run(&RESTORE.replace("node-1", node));
    }
    machines.start();
}

/// Creates a topic with one replica, and returns the number of nodes that have its partitions.
fn nodes_of_new_topic(machines: &Machines, topic: &str) -> usize {
    machines.run(&format!("waymark topic create {topic} --partitions 3 --replication-factor 1"));
    let described = machines.json(&format!("waymark topic describe {topic}"));
    let partitions = described["partitions"].as_array().unwrap().iter();
    BTreeSet::from_iter(partitions.map(|partition| partition["leader"].as_i64().unwrap())).len()
}

#[test]
fn a_restore_keeps_the_empty_shards_and_needs_none_of_a_dead_node() {
    let mut machines = Machines::new(3);
    machines.start();
    machines.run("waymark topic create small --partitions 1 --replication-factor 1");
    machines.run(BACKUP);
    restore_all(&mut machines);
    assert_eq!(nodes_of_new_topic(&machines, "stranded"), 3);

    // The deletion cannot finish, because the dead node has the only replica of a partition.
    machines.run("waymark topic delete small");
    machines.kill(3);
    machines.run("waymark topic delete stranded --timeout 10s || true");
    machines.run(&format!("rm -r monday; {BACKUP}"));
    restore_all(&mut machines);
    assert_eq!(nodes_of_new_topic(&machines, "stranded"), 2);
}
