//! A program that writes an invoice for each order and then commits, and a reader that watches
//! what the standby has of its work.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::sleep;
use waymark_client_core::{
    Client, OffsetSpec, ProducerConfig, ProducerRecord, RegistryError, SchemaDefinition, SchemaKey,
    SchemaType, TopicPartition,
};

use crate::mirrored::copy::{self, LogContents};

pub(super) const ORDERS: &str = "orders";
pub(super) const INVOICES: &str = "invoices";
pub(super) const GROUP: &str = "billing";

pub(super) type Stepped<T = ()> = Result<T, Box<dyn Error>>;

/// What the main cluster has acknowledged, and what the reader has found.
#[derive(Debug, Default)]
pub(super) struct BillingHistory {
    attempts: u64,
    /// The schema of each order, by offset.
    schemas: BTreeMap<i64, i32>,
    /// For each offset that the group may have committed, the end of the invoices before it.
    invoice_ends: BTreeMap<i64, i64>,
    pub(super) orders: BTreeSet<Bytes>,
    pub(super) is_watched: bool,
    pub(super) violation: Option<String>,
}

/// Clones share the history.
#[derive(Debug, Clone, Default)]
pub(super) struct Billing(pub(super) Arc<Mutex<BillingHistory>>);

pub(super) async fn append(client: &Client, topic: &str, value: Bytes) -> Stepped<i64> {
    let producer = client.producer(ProducerConfig::default()).await?;
    Ok(producer
        .send_and_wait(ProducerRecord::new(topic).value(value))
        .await?
        .offset
        .ok_or("no offset")?)
}

pub(super) async fn committed(client: &Client) -> Stepped<i64> {
    let offsets = client.admin().list_group_offsets(GROUP).await?;
    Ok(offsets.first().map_or(0, |commit| commit.position.offset))
}

pub(super) async fn orders_at(client: &Client) -> Stepped<BTreeSet<Bytes>> {
    let end = copy::bound(client, ORDERS, OffsetSpec::Latest).await?;
    let bounds = LogContents { start: 0, end, values: BTreeMap::new() };
    let read = copy::contents(client, ORDERS, &bounds).await?;
    if read.end == end { Ok(read.values.into_values().collect()) } else { Err("it grows".into()) }
}

impl Billing {
    /// Writes an order with a new schema.
    pub(super) async fn order(&self, client: &Client) -> Stepped {
        let number = {
            let mut history = self.0.lock();
            history.attempts += 1;
            history.attempts
        };
        let text = format!(r#"{{"type":"record","name":"R{number}","fields":[]}}"#);
        let schema = SchemaDefinition::new(SchemaType::Avro, text, Vec::new());
        let id = client.admin().register_schema(&format!("order-{number}"), &schema).await?.id;
        let value = Bytes::from(format!("order {number}"));
        let offset = append(client, ORDERS, value.clone()).await?;
        let mut history = self.0.lock();
        if history.schemas.values().any(|known| *known == id) {
            history.violation = Some(format!("the id {id} names two schemas"));
        }
        history.schemas.insert(offset, id);
        history.orders.insert(value);
        Ok(())
    }

    /// Bills the next order. Returns the group's offset.
    pub(super) async fn bill(&self, client: &Client) -> Stepped<i64> {
        let next = self.0.lock().invoice_ends.last_key_value().map_or(1, |(last, _)| last + 1);
        let invoice = append(client, INVOICES, format!("invoice {next}").into()).await?;
        self.0.lock().invoice_ends.insert(next, invoice + 1);
        client
            .admin()
            .commit_group_offsets(GROUP, [(TopicPartition::new(ORDERS, 0), next)])
            .await?;
        Ok(next)
    }

    pub(super) async fn watch(self, standby: Client) {
        while self.0.lock().is_watched {
            if let Ok(Some(why)) = self.fault_at(&standby).await {
                self.0.lock().violation.get_or_insert(why);
            }
            sleep(Duration::from_millis(40)).await;
        }
    }

    /// Reads each thing before what it depends on, because all of them only grow.
    async fn fault_at(&self, standby: &Client) -> Stepped<Option<String>> {
        let last = copy::bound(standby, ORDERS, OffsetSpec::Latest).await? - 1;
        let id = self.0.lock().schemas.get(&last).copied();
        if let Some(id) = id
            && let Err(error) = standby.admin().schema(SchemaKey::Id(id)).await
            && error.is_registry(RegistryError::SchemaNotFound)
        {
            return Ok(Some(format!("the standby has order {last} without its schema")));
        }
        let offset = committed(standby).await?;
        let end = copy::bound(standby, INVOICES, OffsetSpec::Latest).await?;
        let needed = self.0.lock().invoice_ends.get(&offset).copied().unwrap_or(0);
        Ok((end < needed).then(|| format!("the standby's offset {offset} is ahead of its output")))
    }
}
