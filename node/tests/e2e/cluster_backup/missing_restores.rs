//! An operator restores one node of three, and starts them all.

use super::machines::Machines;
use super::{BACKUP, RESTORE, produce, records};
use crate::cluster::eventually;

#[tokio::test]
async fn health_names_the_nodes_that_were_not_restored_and_its_remedy_helps() {
    let mut machines = Machines::new(1);
    machines.start();
    machines.run("waymark topic create orders --partitions 2");
    produce(&machines, 10);
    machines.run(BACKUP);
    let before = records(&machines, "orders");

    machines.replace(3);
    machines.run(RESTORE);
    machines.launch();
    let remedy = "To finish the restore, stop all nodes, run `waymark cluster restore` on an empty \
                  data directory for nodes 2, 3";
    for field in [1, 2] {
        let at = format!("$(echo $WAYMARK_BOOTSTRAP | cut -d , -f {field})");
        eventually("health names only the missing restores", async || {
            let ran = machines.shell(&format!("waymark cluster health --bootstrap {at}")).output();
            let said = String::from_utf8(ran.unwrap().stdout).unwrap();
            let misleads = said.contains("recover") || said.contains("declare-lost");
            if said.contains(remedy) && !misleads { Ok(()) } else { Err(said) }
        })
        .await;
    }

    machines.kill_all();
    machines.run("rm -r data-[23]");
    for node in ["node-2", "node-3"] {
        machines.run(&RESTORE.replace("node-1", node));
    }
    machines.start();
    assert_eq!(records(&machines, "orders"), before);
}
