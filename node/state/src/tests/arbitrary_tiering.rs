//! Generates the settings and the entries of tiered storage, with numbers so small that they meet.

use proptest::prelude::*;

use super::arbitrary::partition;
use crate::command::{CatalogCommand, Command};
use crate::tiering::{
    BucketClaim, Bundle, LocalRetention, TieringEntry, TieringSettings, TieringStep, UploadId,
};

/// Derives settings from other random values. A third of them are not tiered.
pub(super) fn settings(choice: i64, limit: Option<i64>) -> Option<TieringSettings> {
    let own = LocalRetention { ms: limit, bytes: limit.filter(|limit| *limit > 4) };
    let local_retention = (choice % 3 == 1).then_some(own);
    (choice % 3 > 0).then_some(TieringSettings { local_retention, is_copy_disabled: choice > 40 })
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let bundle = (-1_i64..4, -1_i64..8, any::<u8>()).prop_map(|(base_offset, next_offset, id)| {
        let (upload, bytes) = (UploadId([id; 16]), u64::from(id));
        Bundle { base_offset, next_offset, bytes, upload, chunks: 1, ..Bundle::default() }
    });
    let step = (0..8, 0_u64..3, 0_u64..3, bundle).prop_map(
        |(kind, revision, compaction_revision, bundle)| match kind {
            0 => TieringStep::Fence,
            1 => TieringStep::SealSegment { below: bundle.next_offset },
            2 => TieringStep::ReplaceBundles { revision, compaction_revision, bundle },
            3 => TieringStep::RepairBundle {
                revision,
                bundle,
                records_end: (compaction_revision == 0).then_some(bundle.base_offset),
                lost: Vec::from_iter((compaction_revision < 2).then_some(bundle.base_offset..3)),
            },
            4 => TieringStep::MarkDamage {
                generation: bundle.bytes % 32,
                base_offset: bundle.base_offset,
                next_offset: bundle.next_offset,
                is_damaged: revision > 0,
            },
            _ => TieringStep::Offload { revision, bundle },
        },
    );
    let claim = (0_u64..9, 0_u64..9, any::<bool>()).prop_map(|(number, confirmed, is_forced)| {
        CatalogCommand::ClaimBucket { claim: BucketClaim { number, confirmed }, is_forced }
    });
    prop_oneof![
        5 => (partition(), step).prop_map(|(at, step)| Command::Tiering(TieringEntry { at, step })),
        1 => claim.prop_map(Command::Catalog),
    ]
}
