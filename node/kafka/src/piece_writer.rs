//! Writes the fields of a response that the library cannot encode, or only by copying its records.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::produce_response::NodeEndpoint;

/// Buffers small fields in pieces of their own and puts records between them without copying.
pub(super) struct PieceWriter {
    pieces: Vec<Bytes>,
    pub(super) open: BytesMut,
    /// Whether the version has compact lengths and tagged fields.
    pub(super) flexible: bool,
}

impl PieceWriter {
    pub(super) fn new(flexible: bool) -> Self {
        Self { pieces: Vec::new(), open: BytesMut::new(), flexible }
    }

    pub(super) fn records(&mut self, records: Vec<Bytes>) {
        // librdkafka treats a length of -1 as an error, so empty records have length 0.
        self.length(records.iter().map(Bytes::len).sum());
        if !records.is_empty() {
            self.pieces.push(self.open.split().freeze());
            self.pieces.extend(records);
        }
    }

    /// Writes an array of structs without tagged fields.
    pub(super) fn structs<T>(
        &mut self,
        all: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        write: impl Fn(&mut Self, T),
    ) {
        let all = all.into_iter();
        self.count(all.len());
        for element in all {
            write(self, element);
            self.no_tags();
        }
    }

    pub(super) fn endpoints(&mut self, endpoints: &[NodeEndpoint]) {
        self.structs(endpoints, |out, endpoint| {
            out.open.put_i32(endpoint.node_id.0);
            out.string(&endpoint.host);
            out.open.put_i32(endpoint.port);
            out.compact_nullable(endpoint.rack.as_deref());
        });
    }

    /// Writes a string that may be null, in a flexible version.
    pub(super) fn compact_nullable(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.string(text),
            None => self.varint(0),
        }
    }

    /// Writes the length of an array.
    pub(super) fn count(&mut self, items: usize) {
        self.length(items);
    }

    /// Writes a null array.
    pub(super) fn no_array(&mut self) {
        if self.flexible {
            self.varint(0);
        } else {
            self.open.put_i32(-1);
        }
    }

    fn length(&mut self, length: usize) {
        if self.flexible {
            self.varint(in_field(length + 1));
        } else {
            self.open.put_u32(in_field(length));
        }
    }

    pub(super) fn string(&mut self, text: &str) {
        if self.flexible {
            self.varint(in_field(text.len() + 1));
        } else {
            // The name fits, because the request carried it in a field of the same size.
            self.open.put_u16(u16::try_from(text.len()).unwrap_or(u16::MAX));
        }
        self.open.put_slice(text.as_bytes());
    }

    pub(super) fn no_tags(&mut self) {
        if self.flexible {
            self.varint(0);
        }
    }

    pub(super) fn varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.open.put_u8(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.open.put_u8(value.to_le_bytes()[0]);
    }

    pub(super) fn end(mut self) -> Vec<Bytes> {
        self.pieces.push(self.open.freeze());
        self.pieces
    }
}

/// Converts a length to 32 bits. Responses are far smaller than that limit.
pub(super) fn in_field(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}
