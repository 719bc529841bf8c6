//! The part of a partition's row that holds its transactions.

use waymark_node_base::mutants;
use waymark_proto::stored::PartitionTransactionsRow;
use waymark_proto::stored::partition_transactions_row::{Aborted, Open, Sample};

use crate::transactions::marker_counts::{MarkerCounts, MarkerSample};
use crate::transactions::partition_index::OpenRange;
use crate::transactions::{AbortedPage, AbortedTransaction, PartitionTransactions};

pub(super) fn to_stored(index: &PartitionTransactions) -> PartitionTransactionsRow {
    let open = |(&first_offset, &OpenRange { producer_id, next_offset, max_timestamp })| Open {
        producer_id,
        first_offset,
        next_offset,
        max_timestamp,
    };
    let aborted = |&AbortedTransaction { producer_id, first_offset, marker_offset }| Aborted {
        producer_id,
        first_offset,
        marker_offset,
    };
    let page = |&AbortedPage { first_offset, marker_offset }| Aborted {
        producer_id: 0,
        first_offset,
        marker_offset,
    };
    let sample = |it: &MarkerSample| Sample { marker_offset: it.offset, markers_before: it.before };
    let is_kept = !mutants::planted!("aborts-not-checkpointed");
    PartitionTransactionsRow {
        open: index.open.iter().map(open).collect(),
        aborted: index.aborted.iter().filter(|_| is_kept).map(aborted).collect(),
        pages: index.pages.iter().map(page).collect(),
        samples: index.markers.0.iter().map(sample).collect(),
        committed_end: index.committed_end,
    }
}

pub(super) fn from_stored(row: PartitionTransactionsRow) -> PartitionTransactions {
    let open = |Open { producer_id, first_offset, next_offset, max_timestamp }| {
        (first_offset, OpenRange { producer_id, next_offset, max_timestamp })
    };
    let aborted = |Aborted { producer_id, first_offset, marker_offset }| AbortedTransaction {
        producer_id,
        first_offset,
        marker_offset,
    };
    let page =
        |Aborted { first_offset, marker_offset, .. }| AbortedPage { first_offset, marker_offset };
    let sample = |it: Sample| MarkerSample { offset: it.marker_offset, before: it.markers_before };
    PartitionTransactions {
        open: row.open.into_iter().map(open).collect(),
        aborted: row.aborted.into_iter().map(aborted).collect(),
        pages: row.pages.into_iter().map(page).collect(),
        markers: MarkerCounts(row.samples.into_iter().map(sample).collect()),
        committed_end: row.committed_end,
    }
}
