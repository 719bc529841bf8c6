//! Backups beside a partition that moves, and of one that an operator has placed.

use super::machines::Machines;
use super::{BACKUP, RESTORE, produce, records, slow_backup, wait_for};

#[tokio::test]
async fn a_backup_delays_a_switch_and_holds_each_partition_once() {
    let mut machines = Machines::new(3);
    machines.start();
    machines.run("waymark topic create orders --partitions 1 -c segment.bytes=1500000");
    produce(&machines, 10);
    machines.run(BACKUP);
    produce(&machines, 6_000);
    let before = records(&machines, "orders");

    // A stopped backup keeps its hold for longer than the move needs.
    let mut backup = slow_backup(&machines).await;
    machines.run(&format!("kill -STOP {}", backup.id()));
    machines.run("waymark topic move orders/0 --to-nodes 2,3");
    wait_for(&machines, "waymark cluster moves | grep -q 'a backup or a new replica'").await;
    machines.run(&format!("kill -CONT {}", backup.id()));
    assert!(backup.wait().unwrap().success());
    machines.run("cp -r monday delayed; waymark topic move orders/0 --to-nodes 2,3 --wait 2m");
    machines.run(BACKUP);

    for folder in ["delayed", "monday"] {
        machines.replace(1);
        machines.run(&RESTORE.replace("monday", folder));
        machines.start();
        assert_eq!(records(&machines, "orders"), before, "{folder}");
        machines.run("echo next | waymark produce orders; waymark cluster verify");
    }
}
