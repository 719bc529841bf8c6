//! Names the transactions for which a group waits.

use super::super::transactions::BlockingTransaction;
use super::words::{count, span};
use super::{Cause, Explanation, Finding};

/// A younger transaction is ordinary traffic.
const LEAST_AGE_MS: i64 = 1_000;
const MOST_NAMED: usize = 5;

fn sentence(
    BlockingTransaction { transaction, last_stable_offsets, .. }: &BlockingTransaction,
) -> String {
    let waiting = match &last_stable_offsets[..] {
        [] => "the group's offsets, and a new owner of their partitions, wait".to_owned(),
        [(at, offset)] => format!("{at} waits at offset {offset}"),
        [(at, offset), more @ ..] => {
            format!(
                "{at} at offset {offset} and {} wait",
                count(more.len() as i128, "other partition")
            )
        }
    };
    let end = transaction
        .time_left_ms()
        .map_or("ending now".to_owned(), |ms| format!("aborted in {}", span(ms)));
    format!(
        "{waiting} for transaction {:?} of {}, open for {}, {end}",
        transaction.transactional_id,
        transaction.address.escape_debug(),
        span(transaction.age_ms.unwrap_or(0))
    )
}

impl Explanation {
    /// Adds what [`Admin::blocking_transactions`](crate::Admin::blocking_transactions) has found.
    #[must_use]
    pub fn with_transactions(mut self, blocking: &[BlockingTransaction]) -> Self {
        let old = blocking.iter().filter(|it| it.transaction.age_ms >= Some(LEAST_AGE_MS));
        let findings =
            old.take(MOST_NAMED).map(|it| Finding::new(Cause::OpenTransaction, None, sentence(it)));
        self.findings.extend(findings);
        self.findings.sort_by_key(|finding| finding.gravity);
        self
    }
}
