//! Converts values, offsets and outcomes between the harness's types and the client's. Defines the
//! record format: a value, plus padding so that journals and segments grow. Makes no calls.

use std::fmt::Display;
use std::io;

use waymark_client_core::{ConsumerRecord, Error, ErrorClass, ProducerRecord, RecordReceipt};

use super::TOPIC;
use crate::log_client::{AppendResult, FIRST_LARGE_PRODUCER};
use crate::plain_words::inside_of;

/// Padding of large records. One in `OVERSIZED_IN` is too large for a simulated journal.
const LARGE: usize = 8 << 10;
const OVERSIZED: usize = 300 << 10;
const OVERSIZED_IN: u64 = 71;

pub(super) fn number(partition: u32) -> i32 {
    i32::try_from(partition).expect("a handful of partitions")
}

/// Converts an offset. A negative one is invalid and maps to an offset that was never acknowledged.
pub(super) fn unsigned(offset: i64) -> u64 {
    u64::try_from(offset).unwrap_or(u64::MAX)
}

/// Returns the size of a record's padding, which makes journals and segments grow.
pub(super) fn padding(value: u64) -> usize {
    if value >> 32 < u64::from(FIRST_LARGE_PRODUCER) {
        return usize::try_from(value * 97 % 1200).unwrap_or(0);
    }
    if value.is_multiple_of(OVERSIZED_IN) { OVERSIZED } else { LARGE }
}

pub(super) fn record(value: u64) -> ProducerRecord {
    ProducerRecord::new(TOPIC).value(bytes_of(value))
}

/// Returns the payload for a value.
pub(super) fn bytes_of(value: u64) -> Vec<u8> {
    let mut bytes = value.to_be_bytes().to_vec();
    bytes.resize(bytes.len() + padding(value), 0x5a);
    bytes
}

/// Returns a record's value. A truncated payload maps to a value that was never sent.
pub(super) fn value_of(record: &ConsumerRecord) -> u64 {
    let value = record.value.as_deref().and_then(|bytes| bytes.first_chunk());
    value.map_or(u64::MAX, |bytes| u64::from_be_bytes(*bytes))
}

pub(super) fn outcome(ended: Result<RecordReceipt, Error>) -> AppendResult {
    match ended {
        Ok(RecordReceipt { offset: Some(offset), .. }) => AppendResult::At(unsigned(offset)),
        Ok(_) => AppendResult::Stored,
        Err(error) => match read_by_people(error).class() {
            ErrorClass::Retryable | ErrorClass::Rejected => AppendResult::Refused,
            ErrorClass::Ambiguous | ErrorClass::Fenced | ErrorClass::Fatal => AppendResult::Unknown,
        },
    }
}

pub(crate) fn failed(error: impl Display) -> io::Error {
    io::Error::other(read_by_people(error).to_string())
}

/// Returns `error` unchanged. If its text exposes Rust internals, logs an unexpected error, which
/// fails the run.
pub(super) fn read_by_people<E: Display>(error: E) -> E {
    if let Some(word) = inside_of(&error.to_string()) {
        tracing::error!(%error, word, "a failure is not written for people");
    }
    error
}

/// Converts a read error, distinguishing corrupt records from all other failures.
pub(super) fn read_failed(error: Error) -> io::Error {
    match error {
        Error::Corrupt { .. } => io::Error::new(io::ErrorKind::InvalidData, error.to_string()),
        error => failed(error),
    }
}
