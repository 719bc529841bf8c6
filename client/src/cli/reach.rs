//! Warns when records are not delivered, because a node is unreachable at its advertised address or
//! the cluster rejects writes. Never ends a command: both may be temporary.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use crate::client::Client;
use crate::producer::{Delay, Producer};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reports each unreachable address once, until the handle is dropped.
pub(super) fn warn_unreachable(client: &Client) -> AbortOnDropHandle<()> {
    let client = client.clone();
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut reported = BTreeSet::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            for sentence in client.unreachable_addresses() {
                if !reported.contains(&sentence) {
                    print_note!("{sentence}");
                    reported.insert(sentence);
                }
            }
        }
    }))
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
                    print_note!("{}; the producer sends the records again", reason(&delay));
                }
            }
        }
    }))
}

/// Describes which partition accepts no records, and why.
pub(super) fn reason(delay: &Delay) -> String {
    let Delay { topic_partition: at, last, .. } = delay;
    match last {
        Some(error) => format!("{at} takes no records: {error}"),
        None => format!("{at} takes no records: no node leads it, see waymark cluster health"),
    }
}
