//! Reads and writes the wire format, one field at a time and without recursion.

pub(super) use prost::encoding::{WireType, encode_varint};
use prost::encoding::{decode_key, decode_varint, encode_key};

/// One field as it lies in a message.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProtobufWireField<'a> {
    pub(super) number: u32,
    pub(super) wire: WireType,
    /// The value, without a length before it or a group's end after it.
    pub(super) bytes: &'a [u8],
}

type WireResult<T> = Result<T, &'static str>;

pub(super) fn take_varint(input: &mut &[u8]) -> WireResult<u64> {
    decode_varint(input).map_err(|_| "a number is cut off or too long")
}

fn take_key(input: &mut &[u8]) -> WireResult<(u32, WireType)> {
    decode_key(input).map_err(|_| "a field begins with no valid number and wire type")
}

/// Takes one value that is no group.
pub(super) fn take_value<'a>(input: &mut &'a [u8], wire: WireType) -> WireResult<&'a [u8]> {
    let length = match wire {
        WireType::Varint => {
            let mut rest = *input;
            take_varint(&mut rest)?;
            input.len() - rest.len()
        }
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(take_varint(input)?).unwrap_or(usize::MAX),
        WireType::StartGroup | WireType::EndGroup => return Err("a group ends that has not begun"),
    };
    input.split_off(..length).ok_or("a value is longer than the bytes that remain")
}

pub(super) fn take_field<'a>(input: &mut &'a [u8]) -> WireResult<ProtobufWireField<'a>> {
    let (number, wire) = take_key(input)?;
    if wire != WireType::StartGroup {
        return Ok(ProtobufWireField { number, wire, bytes: take_value(input, wire)? });
    }
    let (start, mut open) = (*input, 0_usize);
    loop {
        let bytes = &start[..start.len() - input.len()];
        match take_key(input).map_err(|_| "a group does not end")? {
            (_, WireType::StartGroup) => open += 1,
            (_, WireType::EndGroup) if open > 0 => open -= 1,
            (end, WireType::EndGroup) if end == number => {
                return Ok(ProtobufWireField { number, wire, bytes });
            }
            (_, other) => _ = take_value(input, other)?,
        }
    }
}

pub(super) fn put_field(out: &mut Vec<u8>, number: u32, wire: WireType, bytes: &[u8]) {
    encode_key(number, wire, out);
    if wire == WireType::LengthDelimited {
        encode_varint(bytes.len() as u64, out);
    }
    out.extend_from_slice(bytes);
    if wire == WireType::StartGroup {
        encode_key(number, WireType::EndGroup, out);
    }
}

pub(super) fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

pub(super) fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}
