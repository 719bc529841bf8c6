//! What the programs of a run were told and have done, and what must hold of it. Each order is a
//! number: its publisher, and its position among that publisher's orders.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::v1;

use super::callers::number_of;

/// Above the orders of any one publisher.
pub(super) const PER_PUBLISHER: u64 = 1_000_000;

#[derive(Debug, Default)]
pub(super) struct AppLedger {
    /// The acknowledged orders, with the partition and the offset of their placement.
    pub(super) published: BTreeMap<u64, (i32, Option<i64>)>,
    /// How often the consumer group has handled each order.
    pub(super) handled: BTreeMap<u64, u32>,
    /// The orders that are in a committed transaction.
    pub(super) invoiced: BTreeSet<u64>,
    /// How often an acceptance of each job was confirmed.
    pub(super) worked: BTreeMap<u64, u32>,
    /// The first final status that a program has got.
    pub(super) refusal: Option<String>,
    pub(super) stops_publishing: bool,
    pub(super) publishers: usize,
    pub(super) is_over: bool,
}

impl AppLedger {
    /// Names a kind of program that has yet to get an acknowledged order.
    pub(super) fn unfinished(&self) -> Option<String> {
        let missing = |what: &str, has: &dyn Fn(&u64) -> bool| {
            let order = self.published.keys().find(|order| !has(order))?;
            Some(format!("the acknowledged order {order} is never {what}"))
        };
        (self.publishers > 0)
            .then(|| "a publisher gets no answer".to_owned())
            .or_else(|| missing("consumed", &|order| self.handled.contains_key(order)))
            .or_else(|| missing("invoiced", &|order| self.invoiced.contains(order)))
            .or_else(|| missing("worked on", &|order| self.worked.contains_key(order)))
    }

    /// Compares the topics with what was acknowledged.
    pub(super) fn check_stored(
        &self,
        orders: &[v1::Delivery],
        invoices: &[v1::Delivery],
    ) -> Result<(), String> {
        let mut newest = BTreeMap::new();
        for stored in orders {
            let order = number_of(stored);
            let offset = stored.record.as_ref().and_then(|record| record.offset);
            let is_placed = |(partition, at): &(i32, Option<i64>)| {
                *partition == stored.partition && (at.is_none() || *at == offset)
            };
            if !self.published.get(&order).is_some_and(is_placed) {
                return Err(format!("order {order} is stored twice, or not at its placement"));
            }
            if newest.insert((stored.partition, order / PER_PUBLISHER), order) >= Some(order) {
                return Err(format!("order {order} is stored after a later one"));
            }
        }
        for (what, stored) in [("order", orders), ("invoice", invoices)] {
            let mut numbers = Vec::from_iter(stored.iter().map(number_of));
            numbers.sort_unstable();
            if !numbers.iter().eq(self.published.keys()) {
                let counts = (numbers.len(), self.published.len());
                return Err(format!("an {what} is lost or stored twice: {counts:?}"));
            }
        }
        match self.worked.iter().find(|(_, confirmed)| **confirmed > 1) {
            Some((order, _)) => Err(format!("the job {order} was confirmed twice")),
            None => Ok(()),
        }
    }

    /// Holds only if every change was planned (G5).
    pub(super) fn check_no_repeats(&self) -> Result<(), String> {
        match self.handled.iter().find(|(_, times)| **times > 1) {
            Some((order, _)) => Err(format!("a planned change has repeated order {order}")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::callers::record;
    use super::*;

    #[test]
    fn a_lost_repeated_or_overtaken_order_and_a_second_invoice_are_found() {
        let stored = |orders: &[u64]| {
            let delivery = |order: &u64| v1::Delivery {
                record: Some(record(*order, None)),
                ..Default::default()
            };
            Vec::from_iter(orders.iter().map(delivery))
        };
        let ledger = AppLedger {
            published: [(1, (0, None)), (2, (0, None))].into(),
            ..AppLedger::default()
        };
        let check = |orders, invoices| ledger.check_stored(&stored(orders), &stored(invoices));
        assert_eq!(check(&[1, 2], &[2, 1]), Ok(()));
        for orders in [&[1][..], &[1, 2, 2], &[2, 1], &[1, 2, 3]] {
            assert!(check(orders, &[1, 2]).is_err(), "{orders:?}");
        }
        assert!(check(&[1, 2], &[1, 2, 1]).is_err());
    }
}
