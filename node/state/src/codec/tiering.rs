//! The stored form of tiering's settings, bundles and entries.

use bytes::Bytes;
use waymark_proto::stored::tiering_entry::{
    Fence, MarkDamage, Offload, RepairBundle, ReplaceBundles, SealSegment, Step,
};
use waymark_proto::stored::{
    self, StoredBucketClaim, StoredBundle, StoredOffsetRange, stored_command::Kind,
};

use super::DecodeError;
use super::values::{topic_bytes, topic_partition};
use crate::command::{CatalogCommand, Command};
use crate::tiering::{BucketClaim, Bundle, TieringEntry, TieringStep, UploadId};

pub(crate) fn stored_bundle(bundle: &Bundle) -> StoredBundle {
    StoredBundle {
        base_offset: bundle.base_offset,
        next_offset: bundle.next_offset,
        generation: bundle.generation,
        bytes: bundle.bytes,
        max_timestamp: bundle.max_timestamp,
        date_ms: bundle.date_ms,
        first_append_ms: bundle.first_append_ms,
        last_append_ms: bundle.last_append_ms,
        chunks: bundle.chunks,
        upload_id: Bytes::copy_from_slice(&bundle.upload.0),
        list_checksum: bundle.list_checksum,
    }
}

pub(crate) fn bundle(stored: Option<StoredBundle>) -> Result<Bundle, DecodeError> {
    let stored = stored.ok_or(DecodeError::Missing("bundle"))?;
    let upload = stored.upload_id[..].try_into();
    Ok(Bundle {
        base_offset: stored.base_offset,
        next_offset: stored.next_offset,
        generation: stored.generation,
        bytes: stored.bytes,
        max_timestamp: stored.max_timestamp,
        date_ms: stored.date_ms,
        first_append_ms: stored.first_append_ms,
        last_append_ms: stored.last_append_ms,
        chunks: stored.chunks,
        upload: UploadId(upload.map_err(|_| DecodeError::OutOfRange("the id of an upload"))?),
        list_checksum: stored.list_checksum,
    })
}

pub(crate) fn stored_claim(BucketClaim { number, confirmed }: BucketClaim) -> StoredBucketClaim {
    StoredBucketClaim { number, confirmed }
}

pub(crate) fn claim(stored: Option<StoredBucketClaim>) -> BucketClaim {
    let StoredBucketClaim { number, confirmed } = stored.unwrap_or_default();
    BucketClaim { number, confirmed }
}

pub(super) fn stored_claim_bucket(claim: BucketClaim, is_forced: bool) -> Kind {
    Kind::ClaimBucket(stored::ClaimBucketEntry { claim: Some(stored_claim(claim)), is_forced })
}

pub(super) fn claim_bucket(stored: stored::ClaimBucketEntry) -> CatalogCommand {
    CatalogCommand::ClaimBucket { claim: claim(stored.claim), is_forced: stored.is_forced }
}

pub(super) fn to_stored(TieringEntry { at, step }: &TieringEntry) -> Kind {
    // An older program stops at an unknown kind, but would skip an unknown step.
    let kind = match step {
        TieringStep::MarkDamage { .. } | TieringStep::RepairBundle { .. } => Kind::BundleRepair,
        TieringStep::SealSegment { .. }
        | TieringStep::Offload { .. }
        | TieringStep::ReplaceBundles { .. }
        | TieringStep::Fence => Kind::Tiering,
    };
    let step = match *step {
        TieringStep::SealSegment { below } => {
            Step::SealSegment(SealSegment { below_offset: below })
        }
        TieringStep::Offload { revision, bundle } => {
            Step::Offload(Offload { revision, bundle: Some(stored_bundle(&bundle)) })
        }
        TieringStep::ReplaceBundles { revision, compaction_revision, bundle } => {
            let bundle = Some(stored_bundle(&bundle));
            Step::ReplaceBundles(ReplaceBundles { revision, compaction_revision, bundle })
        }
        TieringStep::Fence => Step::Fence(Fence {}),
        TieringStep::MarkDamage { generation, base_offset, next_offset, is_damaged } => {
            let offsets = Some(StoredOffsetRange { base_offset, next_offset });
            Step::MarkDamage(MarkDamage { generation, offsets, is_damaged })
        }
        TieringStep::RepairBundle { revision, bundle, records_end, ref lost } => {
            let lost = lost
                .iter()
                .map(|gap| StoredOffsetRange { base_offset: gap.start, next_offset: gap.end })
                .collect();
            let bundle = Some(stored_bundle(&bundle));
            Step::RepairBundle(RepairBundle { revision, bundle, records_end, lost })
        }
    };
    let (topic_id, partition) = (topic_bytes(at.topic), at.partition.0);
    kind(stored::TieringEntry { topic_id, partition, step: Some(step) })
}

pub(super) fn command(stored: stored::TieringEntry) -> Result<Command, DecodeError> {
    let step = match stored.step.ok_or(DecodeError::Missing("step"))? {
        Step::SealSegment(seal) => TieringStep::SealSegment { below: seal.below_offset },
        Step::Offload(offload) => {
            TieringStep::Offload { revision: offload.revision, bundle: bundle(offload.bundle)? }
        }
        Step::ReplaceBundles(replace) => TieringStep::ReplaceBundles {
            revision: replace.revision,
            compaction_revision: replace.compaction_revision,
            bundle: bundle(replace.bundle)?,
        },
        Step::Fence(_) => TieringStep::Fence,
        Step::MarkDamage(MarkDamage { generation, offsets, is_damaged }) => {
            let StoredOffsetRange { base_offset, next_offset } = offsets.unwrap_or_default();
            TieringStep::MarkDamage { generation, base_offset, next_offset, is_damaged }
        }
        Step::RepairBundle(repair) => TieringStep::RepairBundle {
            revision: repair.revision,
            bundle: bundle(repair.bundle)?,
            records_end: repair.records_end,
            lost: repair.lost.iter().map(|gap| gap.base_offset..gap.next_offset).collect(),
        },
    };
    let at = topic_partition(&stored.topic_id, stored.partition)?;
    Ok(Command::Tiering(TieringEntry { at, step }))
}
