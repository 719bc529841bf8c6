//! Encodes and decodes Kafka's record batch, version 2. Owns the record format; `header` owns the
//! batch header and `compression` the codecs. Never trusts a length: decoding any bytes gives
//! records or an error.

mod compression;
mod filter;
pub mod header;
mod raw_record;
mod records;
mod scan;
mod varint;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use self::header::{CODEC_BITS, HEADER_LEN, Header, ReceivedBatch};
use self::varint::{get_varint, get_varlong};

pub use self::compression::Compression;
pub use self::filter::{UnpackedBatch, filler};
pub use self::raw_record::RawRecord;
pub use self::records::BatchRecords;
pub use self::scan::{Timestamps, scan, scan_keyed};
pub use self::varint::{put_varint, take_varint, varint_len};

/// The largest batch, decompressed: a small batch must not be able to fill the memory.
const MAX_DECOMPRESSED: usize = 64 << 20;
/// Maximum memory for the records of one decode call, including their structs: seven encoded bytes
/// become about a hundred.
const MAX_DECODED: usize = 256 << 20;
/// Minimum record size: a byte each for length, attributes, two deltas, key, value, header count.
const LEAST_RECORD: usize = 7;
/// Minimum size of a record header: its two lengths.
const LEAST_HEADER: usize = 2;
const TOO_MUCH: BadBatch = BadBatch("its records take too much memory");

/// One record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PlainRecord {
    /// The key. `None` is distinct from an empty key.
    pub key: Option<Bytes>,
    /// The value. `None` is a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in order and with duplicates kept. Keys need not be UTF-8.
    pub headers: Vec<(Bytes, Option<Bytes>)>,
    /// The timestamp, in Unix milliseconds.
    pub timestamp_ms: i64,
    /// The record's offset; ignored when encoding.
    pub offset: i64,
}

/// The producer of a batch, and the batch's position in that producer's sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerStamp {
    /// The producer id.
    pub id: i64,
    /// The producer epoch.
    pub epoch: i16,
    /// Sequence of the first record.
    pub base_sequence: i32,
}

/// Bytes that are not a record batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a record batch: {0}")]
pub struct BadBatch(pub &'static str);

/// Builds one batch.
///
/// # Errors
/// Fails if there are no records, or more than a batch can hold.
pub fn encode(
    records: &[PlainRecord],
    compression: Compression,
    producer: Option<ProducerStamp>,
) -> Result<Bytes, BadBatch> {
    let first = records.first().ok_or(BadBatch("no records"))?;
    let count = i32::try_from(records.len()).map_err(|_| BadBatch("too many records"))?;
    let base_timestamp = first.timestamp_ms;
    let max_timestamp = records.iter().map(|record| record.timestamp_ms).max().unwrap_or(0);
    let mut body = BytesMut::new();
    for (delta, record) in (0i32..).zip(records) {
        put_record(&mut body, record, delta, base_timestamp)?;
    }
    let body = compression.compress(body.freeze())?;
    length(HEADER_LEN + body.len())?;
    let producer = producer.unwrap_or(ProducerStamp { id: -1, epoch: -1, base_sequence: -1 });
    let mut batch = BytesMut::with_capacity(HEADER_LEN + body.len());
    batch.resize(HEADER_LEN, 0);
    batch.extend_from_slice(&body);
    let header = Header {
        attributes: compression.bits(),
        last_offset_delta: count - 1,
        base_timestamp,
        max_timestamp,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        base_sequence: producer.base_sequence,
        count,
    };
    header.write(&mut batch);
    Ok(batch.freeze())
}

/// Decodes concatenated whole batches into records. Skips control batches.
///
/// # Errors
/// Fails if a batch is incomplete or malformed, a batch exceeds 64 MiB once decompressed, or all
/// records together need more than 256 MiB of memory. In the last case, decoding fewer batches at a
/// time may help.
pub fn decode(batches: Bytes) -> Result<Vec<PlainRecord>, BadBatch> {
    decode_within(batches, MAX_DECODED)
}

fn decode_within(mut batches: Bytes, most: usize) -> Result<Vec<PlainRecord>, BadBatch> {
    let mut records = Vec::new();
    let mut budget = MemoryBudget(most);
    while !batches.is_empty() {
        let batch = ReceivedBatch::split_from(&mut batches, true)?;
        decode_one(&batch, &mut budget, &mut records)?;
    }
    Ok(records)
}

/// The remaining memory budget, in bytes.
struct MemoryBudget(usize);

impl MemoryBudget {
    /// Charges `count` values of `T` plus `bytes` to the budget, before they are allocated.
    fn take<T>(&mut self, count: usize, bytes: usize) -> Result<(), BadBatch> {
        let size = count.checked_mul(size_of::<T>()).and_then(|size| size.checked_add(bytes));
        let left = size.and_then(|size| self.0.checked_sub(size));
        self.0 = left.ok_or(TOO_MUCH)?;
        Ok(())
    }
}

/// Validates a declared count against the remaining bytes, at `least` bytes per item.
fn counted(count: i32, least: usize, bytes: &Bytes) -> Result<usize, BadBatch> {
    let count = usize::try_from(count).map_err(|_| BadBatch("a negative count"))?;
    if count > bytes.len() / least {
        return Err(BadBatch("a count that its bytes cannot hold"));
    }
    Ok(count)
}

fn decode_one(
    batch: &ReceivedBatch,
    budget: &mut MemoryBudget,
    records: &mut Vec<PlainRecord>,
) -> Result<(), BadBatch> {
    if batch.is_control() {
        return Ok(());
    }
    let codec = Compression::from_bits(batch.header.attributes & CODEC_BITS)
        .ok_or(BadBatch("an unknown compression"))?;
    let mut body = codec.decompress(batch.payload.clone(), MAX_DECOMPRESSED.min(budget.0))?;
    let count = counted(batch.header.count, LEAST_RECORD, &body)?;
    budget.take::<PlainRecord>(count, body.len())?;
    records.reserve(count);
    for _ in 0..count {
        let mut record =
            get_record(&mut body, batch.base_offset, batch.header.base_timestamp, budget)?;
        record.timestamp_ms = batch.append_time().unwrap_or(record.timestamp_ms);
        records.push(record);
    }
    if body.is_empty() { Ok(()) } else { Err(BadBatch("bytes after its records")) }
}

fn put_record(
    out: &mut BytesMut,
    record: &PlainRecord,
    delta: i32,
    base_timestamp: i64,
) -> Result<(), BadBatch> {
    let mut body = BytesMut::new();
    body.put_u8(0);
    put_varint(&mut body, record.timestamp_ms.wrapping_sub(base_timestamp));
    put_varint(&mut body, i64::from(delta));
    put_bytes(&mut body, record.key.as_ref())?;
    put_bytes(&mut body, record.value.as_ref())?;
    put_varint(&mut body, length(record.headers.len())?);
    for (key, value) in &record.headers {
        put_bytes(&mut body, Some(key))?;
        put_bytes(&mut body, value.as_ref())?;
    }
    put_varint(out, length(body.len())?);
    out.extend_from_slice(&body);
    Ok(())
}

fn get_record(
    body: &mut Bytes,
    base_offset: i64,
    base_timestamp: i64,
    budget: &mut MemoryBudget,
) -> Result<PlainRecord, BadBatch> {
    let length =
        usize::try_from(get_varint(body)?).map_err(|_| BadBatch("a record of negative length"))?;
    if length == 0 || length > body.len() {
        return Err(BadBatch("a record of wrong length"));
    }
    let mut record = body.split_to(length);
    record.advance(1);
    let timestamp_ms = base_timestamp.wrapping_add(get_varlong(&mut record)?);
    let offset = base_offset.wrapping_add(i64::from(get_varint(&mut record)?));
    let key = get_bytes(&mut record)?;
    let value = get_bytes(&mut record)?;
    let count = counted(get_varint(&mut record)?, LEAST_HEADER, &record)?;
    budget.take::<(Bytes, Option<Bytes>)>(count, 0)?;
    let mut headers = Vec::with_capacity(count);
    for _ in 0..count {
        let key = get_bytes(&mut record)?.ok_or(BadBatch("a header without a key"))?;
        headers.push((key, get_bytes(&mut record)?));
    }
    if !record.is_empty() {
        return Err(BadBatch("bytes after a record's headers"));
    }
    Ok(PlainRecord { key, value, headers, timestamp_ms, offset })
}

fn put_bytes(out: &mut BytesMut, bytes: Option<&Bytes>) -> Result<(), BadBatch> {
    match bytes {
        None => put_varint(out, -1),
        Some(bytes) => {
            put_varint(out, length(bytes.len())?);
            out.extend_from_slice(bytes);
        }
    }
    Ok(())
}

/// A length of -1 is null.
fn get_bytes(record: &mut Bytes) -> Result<Option<Bytes>, BadBatch> {
    let length = get_varint(record)?;
    match usize::try_from(length) {
        Ok(length) if length <= record.len() => Ok(Some(record.split_to(length))),
        Err(_) if length == -1 => Ok(None),
        _ => Err(BadBatch("a field of wrong length")),
    }
}

/// Checks that a length fits into 32 bits.
fn length(bytes: usize) -> Result<i64, BadBatch> {
    i32::try_from(bytes).map(i64::from).map_err(|_| BadBatch("too many bytes"))
}

#[cfg(test)]
mod tests;
