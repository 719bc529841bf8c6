//! Commands name an advertised address at which they cannot reach a node, and can do without it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpSocket;
use waymark_client::{Client, ClientConfig, ConsumerConfig, ProducerConfig, ProducerRecord};
use waymark_proto::transport::{Connecting, Dial, TcpDial};

use crate::cluster::{Cluster, TOPIC, eventually, serves};
use crate::resources::{Turn, free_ports};
use crate::running::Running;

/// Starts a single node that advertises another address than its own, which is returned.
async fn node_advertising(advertised: &str, folder: &std::path::Path) -> (Running, String) {
    let [client, peer, metrics] = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
    let (data, config) = (folder.join("data"), folder.join("node.toml"));
    let settings = format!(
        "[node]\nid = 1\ndata = {data:?}\n[listen]\nclient = {client:?}\npeer = {peer:?}\n\
         [metrics]\naddress = {metrics:?}\n[cluster]\nreplication = 1\n\
         [[cluster.nodes]]\nid = 1\nclient = {advertised:?}\npeer = {peer:?}\n[log]\nlevel = \"error\"\n\
         [store]\nreserve_bytes = \"64 MiB\"\nlast_reserve_bytes = \"32 MiB\"\n"
    );
    std::fs::write(&config, settings).unwrap();
    let words = format!("node --until-stdin-closes --config {}", config.display());
    let node = Running::start_at("", &words);
    eventually("the node is ready", async || serves(&client).await.then_some(()).ok_or("not yet"))
        .await;
    (node, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_and_writers_name_an_unreachable_address_and_the_node_that_advertises_it() {
    let _turn = Turn::wait();
    // Bound without listening: it refuses connections, and nobody else can take the port.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], free_ports::<1>()[0]).into()).unwrap();
    let advertised = closed.local_addr().unwrap().to_string();
    let folder = tempfile::tempdir().unwrap();
    let (_node, address) = node_advertising(&advertised, folder.path()).await;
    assert!(Running::start_at(&address, "topic create t").wait().await.0.success());
    let mut writer = Running::start_at(&address, "produce t");
    writer.input.as_mut().unwrap().write_all(b"a\n").await.unwrap();
    for mut command in [Running::start_at(&address, "consume t"), writer] {
        let warning = command.read_stderr_until("cannot be reached").await;
        let expected = format!("{address} advertises a node at {advertised}");
        assert!(warning.contains(&expected) && warning.contains("--relay"), "{warning}");
    }
    let mut writer = Running::start_at(&address, "produce t --relay");
    writer.input.take().unwrap().write_all(b"b\n").await.unwrap();
    assert!(writer.wait().await.0.success());
    let reader = Running::start_at(&address, "consume t --relay --group g -e");
    assert_eq!(reader.wait().await.1, ["b"]);
}

/// A network in which only one address can be reached, as through a forwarded port.
#[derive(Debug)]
struct OnePort(String);

impl Dial for OnePort {
    fn connect(&self, address: &str) -> Connecting {
        assert_eq!(address, self.0);
        TcpDial.connect(address)
    }
}

#[tokio::test]
async fn one_node_relays_records_and_sessions_to_all_leaders_also_after_one_has_stopped() {
    let (mut cluster, _) = Cluster::start("").await.with_topic(6).await;
    let mut config = ClientConfig::new([cluster.address(1)]);
    config.dial = Arc::new(OnePort(cluster.address(1)));
    let client = Client::connect(config).await.unwrap();
    client.relay_through_bootstrap().await.unwrap();
    let producer = client.producer(ProducerConfig::default()).await.unwrap();
    let mut consumers = Vec::new();
    // Some of these groups have another coordinator than the first node.
    for group in ["a", "b", "c", "d"] {
        let settings =
            [("bootstrap.servers", "-:1"), ("group.id", group), ("auto.offset.reset", "earliest")];
        let consumer = client.consumer(ConsumerConfig::from_map(settings).unwrap().1).unwrap();
        consumer.subscribe([TOPIC]).await.unwrap();
        consumers.push(consumer);
    }
    for stops in [None, Some(2)] {
        OptionFuture::from(stops.map(|node| cluster.stop(node))).await;
        for partition in 0..6 {
            let record = ProducerRecord::new(TOPIC).partition(partition).value("tea");
            producer.send(record).await.unwrap().await.unwrap();
        }
        for consumer in &consumers {
            let mut count = 0;
            eventually("all records arrive", async || {
                count += consumer.poll(Duration::from_millis(100)).await.unwrap().len();
                (count == 6).then_some(()).ok_or(count)
            })
            .await;
        }
    }
}
