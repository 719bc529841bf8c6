//! Exactly once: workers turn each order into one invoice, while they are killed again and again.
//!
//! ```sh
//! waymark dev                                                      # a cluster to talk to
//! cargo run -p waymark-client --example exactly_once [ORDERS]
//! ```
//!
//! A worker commits its invoices together with the offsets of their orders, in one atomic write.
//! Wherever it dies, both are committed or neither, and its successor goes on from there.

use std::collections::BTreeSet;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::time::sleep;
use waymark_client::{
    Client, ConsumerConfig, ErrorClass, OffsetReset, ProducerConfig, ProducerRecord, StartAt,
};

mod support;
use support::{Outcome, ensure};

const PARTITIONS: i32 = 4;
const POLL: Duration = Duration::from_millis(200);
const LAST_KILL: u32 = 8;

#[tokio::main]
async fn main() -> ExitCode {
    match &std::env::args().collect::<Vec<_>>()[1..] {
        [name, orders, invoices] => support::run(work(name, orders, invoices)).await,
        _ => support::run(supervise()).await,
    }
}

/// The whole of an exactly-once program.
async fn work(name: &str, orders: &str, invoices: &str) -> Outcome {
    let client = Client::connect(support::cluster()).await?;
    // This fences the worker's predecessor, and ends what it was writing.
    let mut writer = client.atomic_writer(format!("{orders}-{name}")).await?;
    let config =
        ConsumerConfig::default().group_id(orders).group_instance_id(name).max_poll_records(10);
    let consumer = client
        .consumer(config.enable_auto_commit(false).auto_offset_reset(OffsetReset::Earliest))?;
    consumer.subscribe([orders]).await?;
    loop {
        let inputs = consumer.poll(POLL).await?;
        let outputs = inputs.iter().map(|order| {
            let number = order.key.clone().unwrap_or_default();
            let text = format!("invoice for order {}", String::from_utf8_lossy(&number));
            ProducerRecord::new(invoices).key(number).value(text)
        });
        match writer.write().records(outputs).offsets(&consumer, &inputs).commit().await {
            Ok(_) => {}
            // The next poll returns the orders that have no invoice yet.
            Err(error)
                if matches!(error.class(), ErrorClass::Retryable | ErrorClass::Ambiguous) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn start_worker(name: usize, orders: &str, invoices: &str) -> Outcome<Child> {
    let mut worker = Command::new(std::env::current_exe()?);
    Ok(worker
        .args([&format!("worker-{name}"), orders, invoices])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .spawn()?)
}

async fn supervise() -> Outcome {
    let count = support::size_or(5_000)?;
    let client = Client::connect(support::cluster()).await?;
    let orders = support::fresh_topic(&client, "orders", PARTITIONS).await?;
    let invoices = support::fresh_topic(&client, "invoices", PARTITIONS).await?;
    let producer = client.producer(ProducerConfig::default()).await?;
    let mut acks = Vec::new();
    for number in 0..count {
        acks.push(producer.send(ProducerRecord::new(&*orders).key(number.to_string())).await?);
    }
    futures::future::try_join_all(acks).await?;

    let reader = client.consumer(ConsumerConfig::default())?;
    reader.assign_from((0..PARTITIONS).map(|it| (&*invoices, it)), StartAt::Beginning).await?;
    let mut workers = [start_worker(0, &orders, &invoices)?, start_worker(1, &orders, &invoices)?];
    let (mut invoiced, mut kills) = (BTreeSet::new(), 0);
    while invoiced.len() < count as usize {
        let invoice = reader.recv().await?;
        ensure(invoiced.insert(invoice.key), || format!("{:?} is a repeat", invoice.value))?;
        if kills < LAST_KILL
            && invoiced.len() as u64 * u64::from(LAST_KILL + 2)
                > u64::from(count) * u64::from(kills + 1)
        {
            let victim = kills as usize % workers.len();
            workers[victim].kill().await?;
            workers[victim] = start_worker(victim, &orders, &invoices)?;
            kills += 1;
            println!("killed worker {victim} after {} invoices", invoiced.len());
        }
    }
    sleep(2 * POLL).await;
    let more = reader.poll(POLL).await?;
    ensure(more.is_empty(), || format!("{} invoices are repeats", more.len()))?;
    println!("{count} orders have exactly one invoice each, after {kills} kills");
    Ok(())
}
