//! Reads the records of a batch in place, without allocating for any of them.

use bytes::Bytes;

use super::compression::whole_lz4_frame;
use super::header::{CODEC_BITS, ReceivedBatch};
use super::varint::take_varint;
use super::{BadBatch, Compression, MAX_DECOMPRESSED};

const WRONG_FIELD: BadBatch = BadBatch("a field of wrong length");

/// A well-formed record, as slices of its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RawRecord<'a> {
    /// Its offset.
    pub offset: i64,
    /// Its key.
    pub key: Option<&'a [u8]>,
    /// Whether its value is null.
    pub is_tombstone: bool,
    pub(super) attributes: u8,
    pub(super) timestamp_delta: i64,
    /// Key, value and headers, as encoded.
    pub(super) content: &'a [u8],
}

impl<'a> RawRecord<'a> {
    /// Returns its value.
    #[inline]
    #[must_use]
    pub fn value(&self) -> Option<&'a [u8]> {
        let mut fields = UnreadFields(self.content);
        fields.bytes().ok()?;
        fields.bytes().ok()?
    }

    /// Returns the value of its last header with this key.
    #[must_use]
    pub fn header(&self, key: &str) -> Option<&'a [u8]> {
        let mut fields = UnreadFields(self.content);
        fields.bytes().and_then(|_key| fields.bytes()).ok()?;
        let mut last = None;
        for _ in 0..fields.number().ok()? {
            let (own, value) = (fields.bytes().ok()?, fields.bytes().ok()?);
            last = if own == Some(key.as_bytes()) { value } else { last };
        }
        last
    }

    /// Returns the keys and values of its headers.
    #[inline]
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let mut fields = UnreadFields(self.content);
        let count = fields.bytes().and_then(|_key| fields.bytes()).and_then(|_| fields.number());
        (0..count.unwrap_or(0))
            .map_while(move |_| Some((fields.bytes().ok()??, fields.bytes().ok()?)))
    }

    /// Returns the keys of its headers.
    pub(super) fn header_keys(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.headers().map(|(key, _)| key)
    }

    /// Returns the bytes of its key, its value and its headers, with their lengths.
    #[inline]
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        self.content.len()
    }

    /// Returns the producer's timestamp, given the base timestamp of the record's batch.
    #[must_use]
    pub fn timestamp_ms(&self, base_timestamp: i64) -> i64 {
        base_timestamp.wrapping_add(self.timestamp_delta)
    }
}

/// Returns a batch's codec and its decompressed records.
pub(super) fn unpack(batch: &ReceivedBatch) -> Result<(Compression, Bytes), BadBatch> {
    let codec = Compression::from_bits(batch.header.attributes & CODEC_BITS);
    let codec = codec.ok_or(BadBatch("an unknown compression"))?;
    let body = match codec {
        Compression::Lz4 => whole_lz4_frame(&batch.payload, MAX_DECOMPRESSED)?,
        other => other.decompress(batch.payload.clone(), MAX_DECOMPRESSED)?,
    };
    Ok((codec, body))
}

/// The fields that are not read yet.
pub(super) struct UnreadFields<'a>(pub(super) &'a [u8]);

impl<'a> UnreadFields<'a> {
    /// Reads and checks the next record of a batch that begins at `base_offset`.
    #[inline]
    pub(super) fn record(&mut self, base_offset: i64) -> Result<RawRecord<'a>, BadBatch> {
        let record = self.bytes()?.ok_or(WRONG_FIELD)?;
        let (&attributes, rest) = record.split_first().ok_or(BadBatch("an empty record"))?;
        let mut fields = Self(rest);
        let timestamp_delta = fields.number()?;
        let offset = base_offset.wrapping_add(fields.number()?);
        let content = fields.0;
        let (key, is_tombstone) = (fields.bytes()?, fields.bytes()?.is_none());
        let headers = u32::try_from(fields.number()?).map_err(|_| BadBatch("a negative count"))?;
        for _ in 0..headers {
            fields.bytes()?.ok_or(BadBatch("a header without a key"))?;
            fields.bytes()?;
        }
        if !fields.0.is_empty() {
            return Err(BadBatch("bytes after a record's headers"));
        }
        Ok(RawRecord { offset, key, is_tombstone, attributes, timestamp_delta, content })
    }

    /// Checks that nothing follows the last record.
    pub(super) fn end(&self) -> Result<(), BadBatch> {
        if self.0.is_empty() { Ok(()) } else { Err(BadBatch("bytes after its records")) }
    }

    #[inline]
    fn number(&mut self) -> Result<i64, BadBatch> {
        let mut taken = 0;
        let number =
            take_varint(self.0, &mut taken).ok_or(BadBatch("a number that does not end"))?;
        self.0 = &self.0[taken..];
        Ok(number)
    }

    /// Reads a length and as many bytes. A length of -1 is null.
    #[inline]
    fn bytes(&mut self) -> Result<Option<&'a [u8]>, BadBatch> {
        let length = match self.number()? {
            -1 => return Ok(None),
            length => usize::try_from(length).map_err(|_| WRONG_FIELD)?,
        };
        let (bytes, rest) = self.0.split_at_checked(length).ok_or(WRONG_FIELD)?;
        self.0 = rest;
        Ok(Some(bytes))
    }
}
