//! A mirror that is in no pair keeps its rules, and names what they leave out.

use std::fs;

use crate::cluster::{Cluster, TOPIC};
use crate::commands::waymark;
use crate::mirror::standby::{produce, start_mirror, status_shows};
use crate::running::Running;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_mirror_names_a_frozen_offset_and_a_queue_and_copies_that_once_it_opts_in() {
    let (main, _) = Cluster::start_for_kafka("").await.with_topic(1).await;
    let copy = Cluster::start_for_kafka("").await;
    produce(&main, TOPIC, 0..100);
    main.run("group alter workers --set share.auto.offset.reset=earliest");
    main.run(&format!("consume {TOPIC} --share workers -n 40"));
    main.run(&format!("consume {TOPIC} --group billing -n 10"));
    let mirror = start_mirror(&main, &copy);
    status_shows(&copy, "it is a share group, and is not copied").await;
    status_shows(&copy, "billing").await;
    copy.run(&format!("consume {TOPIC} --group billing -n 1"));
    main.run(&format!("consume {TOPIC} --group billing -n 80"));
    status_shows(&copy, "stays at 11, while the source has 90").await;
    let from = format!("--from {}", main.kafka_addresses());
    let verified = waymark(&copy, &format!("mirror verify {from}"), "");
    let printed = String::from_utf8_lossy(&verified.stdout);
    assert!(printed.contains("waymark group delete billing"), "{verified:?}");
    drop(mirror);

    copy.run("group delete billing");
    let path = copy.path("mirror.toml".to_owned());
    fs::write(&path, "consistent_offsets = true").unwrap();
    let flags = format!("{from} --config {}", path.display());
    let _mirror = Running::start(&copy, &format!("mirror run {flags}"));
    status_shows(&copy, "workers").await;
    main.run(&format!("topic alter {TOPIC} --set read.only=true"));
    assert!(copy.run(&format!("mirror promote {TOPIC} {flags}")).contains("promoted"));
    assert_eq!(copy.run(&format!("consume {TOPIC} --share workers -e")).lines().count(), 60);
    assert_eq!(copy.run(&format!("consume {TOPIC} --group billing -e")).lines().count(), 10);
}
