//! How `produce` and `consume` reach their nodes, and the warnings when one is unreachable at its
//! advertised address, rejects writes or cannot read records. None of this ends a command, because
//! it may be temporary.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;
use waymark_client_core::internal::{damaged_reads, node_address, outage};
use waymark_client_core::{Client, Delay, Producer};

use super::exit::{Exit, Failure, RELAY_ADVICE, Result};
use super::outage::PATIENCE;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How a command reaches the leaders of its partitions.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct ReachArguments {
    /// Connect only to the bootstrap address, and let that node relay requests to the others. Use
    /// this through a forwarded port or a load balancer
    #[arg(long)]
    relay: bool,
}

impl ReachArguments {
    /// Then reports each unreachable address or corrupt record once, until the handle is dropped.
    pub(super) async fn apply(self, client: &Client) -> Result<AbortOnDropHandle<()>> {
        if self.relay {
            client.relay_through_bootstrap().await?;
        }
        Ok(warn_of_obstacles(client.clone()))
    }

    /// Names the flag in the failure of a command that has reached its bootstrap address.
    pub(super) fn explain(self, failure: Failure) -> Failure {
        // A node that reports corrupt records was reached.
        let was_reached = failure.cause().contains("RANGE_DAMAGED");
        match failure.exit() == Exit::Unreachable && !self.relay && !was_reached {
            true => Failure::new(Exit::Unreachable, format!("{}{RELAY_ADVICE}", failure.cause())),
            false => failure,
        }
    }
}

fn warn_of_obstacles(client: Client) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut reported = BTreeSet::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            for sentence in client.unreachable_addresses() {
                if !reported.contains(&sentence) {
                    print_note!("{}", with_advice(&client, &sentence).await);
                    reported.insert(sentence);
                }
            }
            for warning in damaged_reads(&client) {
                if reported.insert(warning.clone()) {
                    print_note!("{warning}");
                }
            }
        }
    }))
}

/// Blames an advertised address only if the node's peers can reach the node.
async fn with_advice(client: &Client, sentence: &str) -> String {
    if !sentence.contains(" advertises ") {
        return sentence.to_owned();
    }
    let dead = outage(client, PATIENCE).await.unwrap_or_default().unreachable;
    let mut dead = dead.into_iter().filter_map(|id| Some((id, node_address(client, id)?)));
    match dead.find(|(_, address)| sentence.contains(&format!(" at {address},"))) {
        Some((id, address)) => format!("node {id} at {address} is unreachable; still waiting"),
        None => format!("{sentence}{RELAY_ADVICE}"),
    }
}

/// Reports each kind of delay once, until the handle is dropped.
pub(super) fn warn_delays(producer: &Producer) -> AbortOnDropHandle<()> {
    let producer = producer.clone();
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut reported = HashSet::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            for delay in producer.delays() {
                // Deduplicate by kind: the message may vary, for example with disk usage.
                let kind = delay.last.as_ref().map(|error| (discriminant(error), error.code()));
                if reported.insert(kind) {
                    print_note!("{}; the producer is retrying", reason(&delay));
                }
            }
        }
    }))
}

/// Describes which partition accepts no records, and why.
pub(super) fn reason(delay: &Delay) -> String {
    let Delay { topic_partition: at, last, .. } = delay;
    match last {
        Some(error) => format!("{at} is not accepting writes: {error}"),
        None => format!("{at} is not accepting writes: it has no leader"),
    }
}
