//! Zigzag varints as in Kafka's records. Owns their bounds: a 32-bit number takes at most five
//! bytes, a 64-bit one ten.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::BadBatch;

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// Returns the encoded length of a number, in bytes.
#[inline]
#[must_use]
pub fn varint_len(value: i64) -> usize {
    let bits = 64 - (zigzag(value) | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

/// Appends a number, seven bits a byte, lowest first.
#[inline]
pub fn put_varint(out: &mut BytesMut, value: i64) {
    let mut rest = zigzag(value);
    while rest >= 0x80 {
        out.put_u8(low_bits(rest) | 0x80);
        rest >>= 7;
    }
    out.put_u8(low_bits(rest));
}

/// Reads the number at `at` and advances past it. Returns `None` if it is unterminated.
#[inline]
#[must_use]
pub fn take_varint(bytes: &[u8], at: &mut usize) -> Option<i64> {
    let mut value = 0u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.get(*at)?;
        *at += 1;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value >> 1).cast_signed() ^ -((value & 1).cast_signed()));
        }
    }
    None
}

pub(super) fn get_varint(input: &mut Bytes) -> Result<i32, BadBatch> {
    i32::try_from(get_varlong(input)?).map_err(|_| BadBatch("a number of more than 32 bits"))
}

pub(super) fn get_varlong(input: &mut Bytes) -> Result<i64, BadBatch> {
    let mut taken = 0;
    let value = take_varint(input, &mut taken).ok_or(BadBatch("a number that does not end"))?;
    input.advance(taken);
    Ok(value)
}

#[allow(clippy::cast_possible_truncation, reason = "masked to seven bits")]
fn low_bits(value: u64) -> u8 {
    (value & 0x7f) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_read_back_from_as_many_bytes_as_announced() {
        for value in [0, 1, -1, 63, 64, -65, 8191, 8192, i64::MAX, i64::MIN] {
            let mut buffer = BytesMut::new();
            put_varint(&mut buffer, value);
            assert_eq!(buffer.len(), varint_len(value), "{value}");
            let mut at = 0;
            assert_eq!(take_varint(&buffer, &mut at), Some(value));
            assert_eq!(at, buffer.len());
        }
    }

    #[test]
    fn a_number_that_never_ends_is_refused() {
        assert_eq!(take_varint(&[0xff; 12], &mut 0), None);
        assert_eq!(take_varint(&[0x80], &mut 0), None);
    }
}
