//! Finds and saves the records and schemas that only the former main cluster has.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use waymark_client_core::{ErrorCode, TopicPartition};
use waymark_node_base::mutants;
use waymark_proto::v1 as wire;
use wire::CatalogRowKind;
use wire::change_pair_request::Change;

use super::members::SeenCluster;
use super::saving::{SaveFolder, SavedFile, hex, line_of};
use crate::catalog_snapshot::CatalogSnapshot;
use crate::context::{Mirror, id_of, name_of, partition_of};
use crate::continuity::Continuity;
use crate::error::Result;
use crate::reader::{RangeReader, Side};

/// A topic of the former main cluster that cannot become a mirror as it is.
#[derive(Debug, Clone, serde::Serialize)]
#[non_exhaustive]
pub struct SavedTopic {
    /// Its name.
    pub topic: String,
    /// The number of its records that the main cluster lacks.
    pub records: u64,
    /// The file that has them, if there are any.
    pub file: Option<String>,
}

/// Compares a topic of the mirror's destination with its source, and saves the records that the
/// source lacks. `copied_ends` is `None` if the source's topic was never a copy of it. Returns
/// `None` if the source continues it.
pub(super) async fn save_topic(
    mirror: &Mirror,
    topic: &wire::MirrorTopic,
    copied_ends: Option<&[i64]>,
    folder: &mut dyn SaveFolder,
) -> Result<Option<SavedTopic>> {
    let name = name_of(topic);
    let (mut file, mut has_diverged) = (SavedFile::new(folder), copied_ends.is_none());
    for number in 0..topic.partition_count {
        let (at, own) = (TopicPartition::new(name, number), partition_of(topic, number)?);
        let copied = copied_ends.and_then(|ends| ends.get(usize::try_from(number).ok()?).copied());
        has_diverged |= copied.is_none();
        let theirs = if copied.is_some() { mirror.bounds(Side::Source, &at).await? } else { 0..0 };
        // No import fills a log below its start.
        has_diverged |= own.log_start_offset > theirs.start;
        if copied >= Some(own.high_watermark) {
            continue;
        }
        let ours = copied.unwrap_or(0).max(own.log_start_offset)..own.high_watermark;
        let is_covered = Some(theirs.start) <= copied && theirs.end >= ours.end;
        let differs = Box::pin(save_range(mirror, &at, ours, theirs, &mut file)).await?;
        has_diverged |= differs || !is_covered;
        if !has_diverged {
            let continuity =
                mirror.continuity(&mirror.source.topic(name).await?, None, own).await?;
            has_diverged = matches!(continuity, Continuity::Broken(_));
        }
    }
    // Names that differ only in case are one file on some disks.
    let id = hex(id_of(topic).get(..4).unwrap_or_default());
    let (records, file_name) =
        (file.lines, format!("term-{}.{name:.200}.{id}.jsonl", mirror.term()));
    let file = file.finish(&file_name).await?;
    Ok(has_diverged.then(|| SavedTopic { topic: name.to_owned(), records, file }))
}

/// Saves each of our records that the source lacks at its offset. Returns whether the two differ.
async fn save_range(
    mirror: &Mirror,
    at: &TopicPartition,
    ours: Range<i64>,
    theirs: Range<i64>,
    file: &mut SavedFile<'_>,
) -> Result<bool> {
    let theirs = theirs.start.max(ours.start)..theirs.end.min(ours.end);
    let mut theirs = RangeReader::new(mirror, Side::Source, at, theirs);
    let mut ours = RangeReader::new(mirror, Side::Destination, at, ours);
    let mut differs = false;
    while let Some(offset) = [ours.peek().await?, theirs.peek().await?].into_iter().flatten().min()
    {
        let (own, other) = (ours.take_at(offset), theirs.take_at(offset));
        differs |= own != other;
        if let Some(own) = own.filter(|own| other.as_ref() != Some(own))
            && !mutants::planted!("deleted-before-saved")
        {
            file.add(&line_of(at, &own)).await?;
        }
    }
    Ok(differs)
}

/// Returns the schemas above the last copied id, each after those that it refers to and that the
/// main cluster lacks too.
fn stranded_schemas<'a>(
    old: &'a CatalogSnapshot,
    new: &CatalogSnapshot,
    last_copied_id: i32,
) -> Vec<&'a wire::ExportedRow> {
    let schemas = old.rows.values().filter(|row| row.kind() == CatalogRowKind::Schema);
    let missing = BTreeMap::from_iter(
        schemas.filter(|row| !new.rows.contains_key(&row.key)).map(|row| (row.schema_id, row)),
    );
    let (mut ordered, mut seen) = (Vec::new(), BTreeSet::new());
    let stranded = missing.values().rev().filter(|row| row.schema_id > last_copied_id);
    let mut open = Vec::from_iter(stranded.map(|row| (*row, false)));
    while let Some((row, is_ready)) = open.pop() {
        if is_ready {
            ordered.push(row);
        } else if seen.insert(row.schema_id) {
            open.push((row, true));
            open.extend(
                row.referenced_ids.iter().filter_map(|id| Some((*missing.get(id)?, false))),
            );
        }
    }
    ordered
}

/// Adds the stranded schemas to the main cluster, so that the saved records decode. Returns the
/// restored ids, and each other id with the reason.
pub(super) async fn restore_schemas(
    new: &SeenCluster<'_>,
    of_old: &CatalogSnapshot,
    of_new: &CatalogSnapshot,
) -> Result<(Vec<i32>, Vec<(i32, String)>)> {
    let (mut restored, mut refused) = (Vec::new(), Vec::new());
    for row in stranded_schemas(of_old, of_new, new.described.last_copied_id.unwrap_or(i32::MAX)) {
        let change = Change::RestoreSchema(wire::RestoreSchema {
            id: row.schema_id,
            subject: row.name.clone(),
            schema: row.value.clone(),
            referenced_ids: row.referenced_ids.clone(),
        });
        match new.admin().standby_calls().change(new.state.term, change).await {
            Ok(_) => restored.push(row.schema_id),
            Err(error) if error.is(ErrorCode::PolicyViolation) => {
                refused.push((row.schema_id, error.to_string()))
            }
            Err(error) => return Err(new.failed(error)),
        }
    }
    Ok((restored, refused))
}
