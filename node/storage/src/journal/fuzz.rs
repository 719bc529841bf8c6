//! Fuzz targets: the journal's decoders accept or reject any input, and never panic. Inputs are
//! also tried with a valid checksum, so that the fields it protects are decoded too. `cargo test`
//! runs each target briefly with random bytes; `cargo bolero test` runs one, guided by coverage,
//! until it is stopped.

use bytes::Bytes;
use waymark_fuzzing::check;

use super::flush_format::Flush;
use super::frame::JournalFrame;
use super::header::{CRC_AT, FlushHeader, HEADER};

#[test]
fn no_bytes_make_the_frame_decoder_panic() {
    check!().for_each(|bytes: &[u8]| {
        drop(JournalFrame::decode(&Bytes::copy_from_slice(bytes)));
        let Some(len) = bytes.len().checked_sub(super::frame::HEAD) else { return };
        let mut sealed = bytes.to_vec();
        sealed[4..8].copy_from_slice(&u32::try_from(len).unwrap_or(u32::MAX).to_le_bytes());
        let crc = crc32c::crc32c(&sealed[4..]);
        sealed[..4].copy_from_slice(&crc.to_le_bytes());
        if let Some((_, found, taken)) = JournalFrame::decode(&sealed.into()) {
            assert_eq!((found, taken), (crc, bytes.len()));
        }
    });
}

#[test]
fn no_bytes_make_the_flush_decoders_panic() {
    check!().for_each(|bytes: &[u8]| {
        let _ = FlushHeader::decode(bytes);
        let _ = FlushHeader::newer_version(bytes);
        drop(Flush::decode(&Bytes::copy_from_slice(bytes)));
        if bytes.len() < HEADER {
            return;
        }
        let mut sealed = bytes.to_vec();
        let crc = crc32c::crc32c(&sealed[..CRC_AT]);
        sealed[CRC_AT..HEADER].copy_from_slice(&crc.to_le_bytes());
        let end = sealed.len() - HEADER;
        let opening = sealed[..HEADER].to_vec();
        sealed[end..].copy_from_slice(&opening);
        let _ = FlushHeader::newer_version(&sealed);
        drop(Flush::decode(&sealed.into()));
    });
}
