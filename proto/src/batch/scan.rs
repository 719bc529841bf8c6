//! Checks the records of a batch without keeping them, for a node that must not store what a
//! consumer cannot read. Allocates nothing for an uncompressed batch.

use super::BadBatch;
use super::compression::TOO_LARGE;
use super::header::ReceivedBatch;
use super::raw_record::{UnreadFields, unpack};

/// The timestamp of a record that has none.
const NO_TIMESTAMP: i64 = -1;
const NO_KEY: BadBatch = BadBatch("a record without a key");

/// The range of the timestamps of a batch's records, Unix ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timestamps {
    /// The smallest one; `None` if no record has a timestamp.
    pub least: Option<i64>,
    /// The largest one, as the batch's header ought to have it.
    pub most: i64,
}

impl BadBatch {
    /// Returns whether the batch exceeds 64 MiB once decompressed, and may be fine otherwise.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        *self == TOO_LARGE
    }

    /// Returns whether a record lacks the key that [`scan_keyed`] demands.
    #[must_use]
    pub fn lacks_key(&self) -> bool {
        *self == NO_KEY
    }
}

/// Walks over all records of a batch from a producer, and returns their timestamps.
///
/// # Errors
/// Fails if the records are malformed, are not numbered from 0, differ in number from the header's
/// count, or exceed 64 MiB once decompressed.
pub fn scan(batch: &ReceivedBatch) -> Result<Timestamps, BadBatch> {
    scan_records(batch, false)
}

/// Like [`scan`], for a compacted topic.
///
/// # Errors
/// Also fails if a record has no key.
pub fn scan_keyed(batch: &ReceivedBatch) -> Result<Timestamps, BadBatch> {
    scan_records(batch, true)
}

fn scan_records(batch: &ReceivedBatch, needs_keys: bool) -> Result<Timestamps, BadBatch> {
    let (_, body) = unpack(batch)?;
    let (mut rest, mut least, mut most) = (UnreadFields(&body), None, i64::MIN);
    for number in 0..batch.header.count {
        let record = rest.record(0)?;
        if record.offset != i64::from(number) {
            return Err(BadBatch("records that are not numbered 0, 1, 2 and so on"));
        }
        if needs_keys && record.key.is_none() {
            return Err(NO_KEY);
        }
        let timestamp = batch.header.base_timestamp.wrapping_add(record.timestamp_delta);
        most = most.max(timestamp);
        if timestamp != NO_TIMESTAMP {
            least = Some(least.unwrap_or(timestamp).min(timestamp));
        }
    }
    rest.end().map(|()| Timestamps { least, most })
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};

    use super::super::header::{HEADER_LEN, seal};
    use super::super::{Compression, PlainRecord, decode, encode};
    use super::*;

    fn batch(compression: Compression) -> Bytes {
        let record = |timestamp_ms| PlainRecord {
            value: Some(Bytes::from_static(b"value")),
            headers: vec![(Bytes::from_static(b"h"), None)],
            timestamp_ms,
            ..PlainRecord::default()
        };
        encode(&[7, -1, 9, 3].map(record), compression, None).unwrap()
    }

    fn scanned(mut batch: Bytes) -> Result<Timestamps, BadBatch> {
        scan(&ReceivedBatch::split_from(&mut batch, true).unwrap())
    }

    #[test]
    fn the_timestamps_come_from_the_records_in_every_compression() {
        for compression in (0..5).filter_map(Compression::from_bits) {
            assert_eq!(scanned(batch(compression)), Ok(Timestamps { least: Some(3), most: 9 }));
        }
    }

    #[test]
    fn a_compressed_stream_that_is_cut_short_or_goes_on_is_refused() {
        for compression in (1..5).filter_map(Compression::from_bits) {
            let good = ReceivedBatch::split_from(&mut batch(compression), true).unwrap();
            let longer = [&good.payload[..], b"more"].concat().into();
            for payload in [good.payload.slice(..good.payload.len() - 4), longer] {
                assert!(
                    scan(&ReceivedBatch { payload, ..good.clone() }).is_err(),
                    "{compression:?}"
                );
            }
        }
    }

    #[test]
    fn a_changed_batch_passes_only_if_a_consumer_reads_all_its_records() {
        let (good, mut refused) = (batch(Compression::None), 0);
        for (at, byte) in
            (HEADER_LEN..good.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte)))
        {
            let mut changed = BytesMut::from(&good[..]);
            changed[at] = byte;
            seal(&mut changed);
            let changed = changed.freeze();
            let offsets =
                decode(changed.clone()).map(|all| all.iter().map(|it| it.offset).collect());
            let is_read = offsets == Ok(vec![0, 1, 2, 3]);
            assert_eq!(scanned(changed).is_ok(), is_read, "byte {at} is {byte}");
            refused += usize::from(!is_read);
        }
        assert!(refused > 1_000, "{refused}");
    }
}
