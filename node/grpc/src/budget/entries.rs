//! Finds the ends of gRPC messages and counts their entries before they are decoded. Two bytes of
//! protobuf can become a structure of hundreds, so a message's length alone does not bound its
//! memory. Knows no schema: it tries every field with a length as a message, and so may count too
//! many entries, but never too few.

/// Bytes before each message: a flag for compression, and the length, big-endian.
const PREFIX: usize = 5;
/// No request nests its messages deeper.
const DEPTH: usize = 8;
/// Protobuf's wire types.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const WITH_LENGTH: u64 = 2;
const GROUP_START: u64 = 3;
const GROUP_END: u64 = 4;
const FIXED_32: u64 = 5;

/// The size of one or more whole messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct MessageSize {
    /// The bytes, with their prefixes.
    pub(super) bytes: usize,
    /// The fields with a length: messages, strings and bytes.
    pub(super) entries: usize,
}

/// What the next bytes are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum NextField {
    #[default]
    Key,
    Number,
    Length,
}

/// A position in a sequence of messages.
#[derive(Debug, Default)]
pub(super) struct EntryScan {
    /// The bytes of the current message that were passed, and its entries so far.
    pub(super) current: MessageSize,
    /// The position up to which bytes are skipped.
    skip_to: usize,
    /// The ends of the current message and of the fields that enclose the position.
    ends: Vec<usize>,
    next: NextField,
    /// The varint or the length that is being read, and its bits so far.
    number: u64,
    bits: u32,
}

impl EntryScan {
    /// Advances over `bytes`, and returns the size of the messages that end in them.
    pub(super) fn advance(&mut self, mut bytes: &[u8]) -> MessageSize {
        let mut ended = MessageSize::default();
        while let Some(&byte) = bytes.first() {
            let skipped = self.skip_to.saturating_sub(self.current.bytes).min(bytes.len());
            self.current.bytes += skipped.max(1);
            bytes = &bytes[skipped.max(1)..];
            match (skipped, self.ends.last()) {
                (1.., _) => {}
                (_, None) => self.read_prefix(byte),
                (_, Some(&end)) => self.read_field(byte, end),
            }
            while self.ends.pop_if(|end| *end == self.current.bytes).is_some() {
                (self.next, self.number, self.bits) = (NextField::Key, 0, 0);
            }
            if self.ends.is_empty() && self.current.bytes >= PREFIX {
                let MessageSize { bytes, entries } = std::mem::take(&mut self.current);
                (ended.bytes, ended.entries) = (ended.bytes + bytes, ended.entries + entries);
                self.skip_to = 0;
            }
        }
        ended
    }

    /// Returns the bytes that the unfinished message claims to have.
    pub(super) fn declared_bytes(&self) -> usize {
        self.ends.first().copied().unwrap_or(0)
    }

    fn read_prefix(&mut self, byte: u8) {
        self.number = (self.number << u8::BITS | u64::from(byte)) & u64::from(u32::MAX);
        if self.current.bytes == PREFIX {
            let length = usize::try_from(std::mem::take(&mut self.number));
            self.ends.push(length.unwrap_or(usize::MAX).saturating_add(PREFIX));
        }
    }

    /// Reads one byte of a varint inside a field that ends at `end`.
    fn read_field(&mut self, byte: u8, end: usize) {
        self.number |= u64::from(byte & 0x7f) << self.bits;
        self.bits += 7;
        if byte >= 0x80 {
            if self.bits >= u64::BITS {
                self.skip_to = end;
            }
            return;
        }
        let (number, at) = (std::mem::take(&mut self.number), self.current.bytes);
        self.bits = 0;
        match (std::mem::take(&mut self.next), number & 7) {
            // No field has the number 0. A record batch begins so, and is skipped at once.
            (NextField::Key, _) if number >> 3 == 0 => self.skip_to = end,
            (NextField::Key, VARINT) => self.next = NextField::Number,
            (NextField::Key, WITH_LENGTH) => self.next = NextField::Length,
            (NextField::Key, FIXED_64) => self.skip_to = end.min(at + size_of::<u64>()),
            (NextField::Key, FIXED_32) => self.skip_to = end.min(at + size_of::<u32>()),
            (NextField::Key, GROUP_START | GROUP_END) | (NextField::Number, _) => {}
            (NextField::Key, _) => self.skip_to = end,
            (NextField::Length, _) => match usize::try_from(number) {
                Ok(length) if length <= end - at => {
                    self.current.entries += 1;
                    self.ends.push(at + length);
                    if self.ends.len() > DEPTH {
                        self.skip_to = at + length;
                    }
                }
                _ => self.skip_to = end,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message as _;
    use waymark_proto::v1;

    use super::*;

    fn framed(message: &[u8]) -> Vec<u8> {
        let length = u32::try_from(message.len()).expect("short").to_be_bytes();
        [&[0], &length[..], message].concat()
    }

    #[test]
    fn nested_entries_are_counted_in_chunks_of_any_size() {
        let batch = v1::ProduceBatch {
            partition: Some(-1),
            batch: Bytes::from([[0, 0], [0x0a, 0]].concat().repeat(200)),
            ..v1::ProduceBatch::default()
        };
        let request = v1::ProduceRequest { batches: vec![batch; 3], ..Default::default() };
        // An unknown group, which decoders skip, must not hide the entries after it.
        let message = [&[0x7b, 0x7c][..], &request.encode_to_vec()].concat();
        let bytes = [framed(&message), framed(&[]), framed(&message)].concat();
        for size in [1, 2, 7, 4_000] {
            let (mut scan, mut all) = (EntryScan::default(), (0, 0));
            for ended in bytes.chunks(size).map(|chunk| scan.advance(chunk)) {
                all = (all.0 + ended.bytes, all.1 + ended.entries);
            }
            assert_eq!(all, (bytes.len(), 12), "chunks of {size}");
        }
    }

    #[test]
    fn any_message_ends_where_its_prefix_says() {
        waymark_fuzzing::check!().for_each(|message: &[u8]| {
            let (mut scan, bytes) = (EntryScan::default(), framed(message));
            assert_eq!(scan.advance(&bytes).bytes, bytes.len());
            assert_eq!(scan.advance(&framed(&[0x0a, 0])), MessageSize { bytes: 7, entries: 1 });
        });
    }
}
