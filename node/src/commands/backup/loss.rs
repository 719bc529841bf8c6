//! Says what a restore has checked, and what its gaps mean for readers.

use std::collections::BTreeSet;

use waymark_node::state::Catalog;
use waymark_node::storage::backup::{Backup, BundleDefect};

/// Returns the end of a sentence about the backup. Only what was read is called whole.
pub(super) fn verdict(defects: &[BundleDefect], has_read_all: bool) -> &'static str {
    match defects {
        [] if has_read_all => "is whole.",
        [] => "has all its objects. Its offloaded records were not read: --dry-run reads them.",
        _ => "lacks records, whose offsets readers will pass over:",
    }
}

/// Returns a sentence for each way in which a gap changes the records around it.
pub(super) fn warnings(
    backup: &Backup,
    catalog: &Catalog,
    defects: &[BundleDefect],
) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    let manifests = backup.manifests().filter(|_| !defects.is_empty());
    for state in manifests.filter_map(|manifest| manifest.state().ok()) {
        for BundleDefect { at, lost, .. } in defects {
            let Some((view, topic)) = state.partition(*at).zip(catalog.topic(at.topic)) else {
                continue;
            };
            let name = &topic.name;
            warnings.insert(format!(
                "in topic {name}, deleted keys may return and keys may have older values, because \
                 a gap may have held their tombstones or newer values"
            ));
            let Some(transactions) = view.transactions else { continue };
            for gap in lost {
                let (aborted, _) = transactions.aborted_in(&(gap.start - 1..gap.start));
                if let Some(first) = aborted.iter().map(|aborted| aborted.first_offset).min() {
                    warnings.insert(format!(
                        "in partition {} of topic {name}, transactions that reach the gap at \
                         offset {} were aborted or have lost their outcome, so read_committed \
                         skips their records from offset {first} on",
                        at.partition, gap.start
                    ));
                }
            }
        }
    }
    warnings
}
