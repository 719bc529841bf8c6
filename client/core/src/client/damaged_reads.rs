//! Remembers where reads have met corrupt records. A consumer retries such a read until the records
//! are repaired, so without a warning it would only seem to be idle.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::record::TopicPartition;

/// The last offset that could not be read in each partition, with the warning about it.
#[derive(Debug, Default)]
pub(crate) struct DamagedReads(Mutex<BTreeMap<TopicPartition, (i64, String)>>);

impl DamagedReads {
    /// Logs a warning, unless the partition's last one was about the same offset.
    pub(crate) fn note(&self, at: &TopicPartition, offset: i64, cause: &str) {
        let mut all = self.0.lock();
        if all.get(at).is_none_or(|(last, _)| *last != offset) {
            let warning = format!(
                "{at} cannot be read at offset {offset}: {cause}. The consumer keeps retrying; if \
                 this lasts, see `waymark cluster health`"
            );
            tracing::warn!(target: "waymark_client::client::damaged_reads", "{warning}");
            all.insert(at.clone(), (offset, warning));
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.0.lock().values().map(|(_, warning)| warning.clone()).collect()
    }
}
