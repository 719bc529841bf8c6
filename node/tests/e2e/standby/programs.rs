//! A shop that writes orders, and a program that writes exactly one invoice for each. Both know a
//! cluster only by its address, and log in with the same password at either.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use waymark_client::{
    Client, ClientConfig, ConsumerConfig, Error, OffsetReset, ProducerConfig, ProducerRecord,
    Security,
};

use crate::kafka_clients::secured::cluster::{PASSWORD, SecuredCluster, SecuredPort};

/// The orders that a cluster has acknowledged.
pub(super) type Acknowledged = Arc<Mutex<BTreeSet<String>>>;

/// Both end when this is dropped.
pub(super) struct ShopPrograms {
    shop: JoinSet<Result<(), Error>>,
    _billing: JoinSet<()>,
}

impl ShopPrograms {
    /// Each order begins with `prefix`.
    pub(super) async fn start(
        at: &SecuredCluster,
        prefix: &'static str,
        acks: &Acknowledged,
    ) -> Self {
        let security = Security::tls().ca_file(at.admin_file("ca.crt")).password("shop", PASSWORD);
        let config = ClientConfig::new([at.address(1, SecuredPort::Grpc)]).security(security);
        let client = Client::connect(config).await.unwrap();
        let (mut shop, mut billing) = (JoinSet::new(), JoinSet::new());
        shop.spawn(order(client.clone(), prefix, Arc::clone(acks)));
        billing.spawn(async move {
            while let Err(error) = Box::pin(bill(&client)).await {
                eprintln!("the billing starts again: {error}");
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        });
        Self { shop, _billing: billing }
    }

    pub(super) async fn close_the_shop(&mut self) {
        self.shop.shutdown().await;
    }
}

async fn order(client: Client, prefix: &str, acks: Acknowledged) -> Result<(), Error> {
    let producer = client.producer(ProducerConfig::default()).await?;
    for number in 0_u32.. {
        let value = format!("{prefix}-{number}");
        producer.send_and_wait(ProducerRecord::new("shop-orders").value(value.clone())).await?;
        acks.lock().insert(value);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

async fn bill(client: &Client) -> Result<(), Error> {
    let config = ConsumerConfig::default().group_id("shop-billing").enable_auto_commit(false);
    let consumer = client.consumer(config.auto_offset_reset(OffsetReset::Earliest))?;
    consumer.subscribe(["shop-orders"]).await?;
    let mut writer = client.atomic_writer("shop-billing").await?;
    loop {
        let orders = consumer.poll(Duration::from_millis(200)).await?;
        let values = orders.iter().filter_map(|order| order.value.clone());
        let invoices = values.map(|value| ProducerRecord::new("shop-invoices").value(value));
        let invoices = Vec::from_iter(invoices);
        if !invoices.is_empty() {
            writer.write().records(invoices).offsets(&consumer, &orders).commit().await?;
        }
    }
}
