//! A backup carries the unfinished records of a share group, their failures and its settings.

use waymark_client::{Client, ClientConfig, ShareConsumer};

use super::{take, worker};
use crate::cluster::PATIENCE;
use crate::cluster_backup::machines::Machines;

async fn worker_at(machines: &Machines) -> ShareConsumer {
    let bootstrap = machines.run("printf $WAYMARK_BOOTSTRAP");
    let config = ClientConfig::from_map([("bootstrap.servers", bootstrap.as_str())]).unwrap();
    worker(&Client::connect(config).await.unwrap()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unfinished_jobs_their_delivery_counts_and_the_settings_come_back() {
    let mut machines = Machines::new(3);
    machines.start();
    machines.run(
        "waymark topic create jobs --partitions 1
         waymark group alter workers -s share.auto.offset.reset=earliest -s share.record.lock.duration.ms=1h
         seq 0 5 | waymark produce jobs",
    );
    let worker = worker_at(&machines).await;
    let records = take(&worker, 5).await;
    for accepted in [0, 2, 4] {
        worker.accept(&records[accepted]).await.unwrap();
    }
    worker.release(&records[1]).await.unwrap();
    let settings = machines.json("waymark group describe workers")["configs"].take();
    assert!(settings.to_string().contains("\"3600000\""), "{settings}");
    machines.run("waymark cluster backup monday");
    drop(worker);

    machines.replace(1);
    machines.run("waymark cluster restore monday --name again --config node-1.toml");
    machines.start();
    let described = machines.json("waymark group describe workers");
    assert_eq!(described["configs"], settings);
    assert_eq!(described["lag"], 3, "{described}");
    let worker = worker_at(&machines).await;
    let records = take(&worker, 3).await;
    let deliveries = records.iter().map(|record| (record.offset, record.delivery_count));
    assert_eq!(Vec::from_iter(deliveries), [(1, 2), (3, 1), (5, 1)]);
    worker.close(PATIENCE).await.unwrap();
}
