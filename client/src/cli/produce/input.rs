//! The input of `produce`: splits the inherited standard input or a file into records. Never
//! extracts keys.

use std::io::Seek as _;
use std::os::fd::AsFd as _;
use std::path::Path;

use bytes::Bytes;
use tokio::fs::File;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use super::super::exit::Failure;

/// Bytes read from the input at once.
const READ_AHEAD: usize = 256 << 10;

/// The record delimiter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RecordEnd {
    /// A non-empty separator, which is stripped. The end of the input also ends a record.
    Bytes(Vec<u8>),
    /// No separator: the whole input is one record.
    OfInput,
}

impl RecordEnd {
    pub(super) const LINE_FEED: &[u8] = b"\n";
}

/// The input, record by record.
#[derive(Debug)]
pub(super) struct RecordInput {
    reader: BufReader<File>,
    end: RecordEnd,
    /// The maximum record size in bytes. A longer record is rejected before it exhausts memory.
    longest: usize,
    /// The number of bytes left when the input was opened, if known.
    pub(super) size: Option<u64>,
    /// Bytes read.
    pub(super) read: u64,
    records: u64,
}

impl RecordInput {
    pub(super) async fn open(path: &Path, end: RecordEnd, longest: usize) -> Result<Self, Failure> {
        let unusable =
            |error| Failure::unusable(format!("cannot read {}: {error}", path.display()));
        let file = if path == Path::new("-") {
            // Duplicate the descriptor instead of reopening by path: it may be a socket, a file
            // that this user may not open, or a partly read file.
            std::io::stdin().as_fd().try_clone_to_owned().map(std::fs::File::from)
        } else {
            std::fs::File::open(path)
        };
        let mut file = file.map_err(unusable)?;
        let about = file.metadata().map_err(unusable)?;
        if about.is_dir() {
            return Err(Failure::unusable(format!("{} is a folder", path.display())));
        }
        let position = file.stream_position().unwrap_or(0);
        let size = about.is_file().then(|| about.len().saturating_sub(position));
        let reader = BufReader::with_capacity(READ_AHEAD, File::from_std(file));
        Ok(Self { reader, end, longest, size, read: 0, records: 0 })
    }

    /// Reads the bytes of the next record.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        let mut bytes = Vec::new();
        let ended = self.read_to_end_of_record(&mut bytes).await;
        let ended = ended.map_err(|error| {
            Failure::unusable(format!("cannot read {}: {error}", self.location(self.records + 1)))
        })?;
        self.read += bytes.len() as u64;
        if ended && let RecordEnd::Bytes(end) = &self.end {
            bytes.truncate(bytes.len() - end.len());
        }
        if bytes.len() > self.longest {
            return Err(self.too_long());
        }
        let whole_and_empty = self.end == RecordEnd::OfInput && self.records == 0;
        if bytes.is_empty() && !ended && !whole_and_empty {
            return Ok(None);
        }
        self.records += 1;
        if self.records == 1 {
            self.check_encoding(&bytes)?;
        }
        Ok(Some(Bytes::from(bytes)))
    }

    /// Reads one record. Returns whether a separator ended it, rather than the end of the input or
    /// the size limit.
    async fn read_to_end_of_record(&mut self, bytes: &mut Vec<u8>) -> std::io::Result<bool> {
        let RecordEnd::Bytes(end) = &self.end else {
            let room = self.longest as u64 + 1;
            (&mut self.reader).take(room).read_to_end(bytes).await?;
            return Ok(false);
        };
        let Some(last) = end.last() else { return Ok(false) };
        loop {
            let room = (self.longest + end.len() + 1).saturating_sub(bytes.len());
            let read = (&mut self.reader).take(room as u64).read_until(*last, bytes).await?;
            if read == 0 || bytes.ends_with(end) {
                return Ok(read > 0);
            }
        }
    }

    fn is_by_line(&self) -> bool {
        self.end == RecordEnd::Bytes(RecordEnd::LINE_FEED.to_vec())
    }

    /// Names a record for error messages: `line 3` or `record 3`.
    pub(super) fn location(&self, number: u64) -> String {
        let what = if self.is_by_line() { "line" } else { "record" };
        format!("{what} {number}")
    }

    fn too_long(&self) -> Failure {
        let location = self.location(self.records + 1);
        Failure::unusable(format!(
            "{location} has more than {} bytes, the most that a record may have: if it is one record, allow more with -X \
             max.request.size=BYTES, up to the topic's max.message.bytes; if it is several, say with --record-separator what \
             is between them",
            self.longest
        ))
    }

    /// Rejects UTF-16: its two-byte line feed would shift the lines by one byte, and equal keys
    /// would no longer match.
    fn check_encoding(&self, first: &[u8]) -> Result<(), Failure> {
        if self.end == RecordEnd::OfInput || !is_utf_16(first) {
            return Ok(());
        }
        Err(Failure::unusable(
            "the input is UTF-16, as Windows and some spreadsheets save text: convert it with iconv -f UTF-16 -t UTF-8 FILE, or \
             send it as one record with --input whole",
        ))
    }
}

/// Detects UTF-16 by its byte-order mark, or by ASCII characters that alternate with zero bytes.
fn is_utf_16(text: &[u8]) -> bool {
    let every_other = |from: usize, is: fn(&u8) -> bool| text.iter().skip(from).step_by(2).all(is);
    let zero = |byte: &u8| *byte == 0;
    let letter = |byte: &u8| matches!(byte, b' '..=b'~' | b'\t' | b'\r');
    let paired = |zeros, letters| every_other(zeros, zero) && every_other(letters, letter);
    text.starts_with(b"\xff\xfe")
        || text.starts_with(b"\xfe\xff")
        || (text.len() >= 6 && (paired(0, 1) || paired(1, 0)))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    async fn records(text: &[u8], end: RecordEnd, longest: usize) -> Result<Vec<Bytes>, Failure> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text).unwrap();
        let mut input = RecordInput::open(file.path(), end, longest).await.unwrap();
        assert_eq!(input.size, Some(text.len() as u64));
        let mut records = Vec::new();
        while let Some(record) = input.next().await? {
            records.push(record);
        }
        assert_eq!(input.read, text.len() as u64);
        Ok(records)
    }

    fn by(end: &str) -> RecordEnd {
        RecordEnd::Bytes(end.as_bytes().to_vec())
    }

    #[tokio::test]
    async fn only_the_separator_is_taken_off() {
        assert_eq!(records(b"a\r\n\nb", by("\n"), 9).await.unwrap(), ["a\r", "", "b"]);
        assert_eq!(records(b"a\0b\0", by("\0"), 9).await.unwrap(), ["a", "b"]);
        assert_eq!(records(b"a-b--c", by("--"), 9).await.unwrap(), ["a-b", "c"]);
        assert!(records(b"", by("\n"), 9).await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn all_of_the_input_can_be_one_record() {
        let text = b"{\n \"a\": 1\n}\n";
        assert_eq!(records(text, RecordEnd::OfInput, 99).await.unwrap(), [&text[..]]);
        assert_eq!(records(b"", RecordEnd::OfInput, 99).await.unwrap(), [""]);
    }

    #[tokio::test]
    async fn a_record_that_is_too_long_is_refused_before_it_is_read_whole() {
        for end in [by("\n"), RecordEnd::OfInput] {
            assert_eq!(records(b"1234", end.clone(), 4).await.unwrap(), ["1234"]);
            let error = records(&[0; 1000], end, 4).await.unwrap_err();
            assert!(error.to_string().contains("more than 4 bytes"), "{error}");
        }
        assert_eq!(records(b"1234\n5678\n", by("\n"), 4).await.unwrap(), ["1234", "5678"]);
    }

    #[tokio::test]
    async fn little_of_a_huge_record_is_read_before_it_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(64 << 20).unwrap();
        for end in [by("\n"), by("-\0"), RecordEnd::OfInput] {
            let mut input = RecordInput::open(file.path(), end, 1_000).await.unwrap();
            input.next().await.unwrap_err();
            assert!(input.read < 1_010, "{} bytes were kept", input.read);
            let taken = input.reader.into_inner().into_std().await.stream_position().unwrap();
            assert!(taken <= READ_AHEAD as u64, "{taken} bytes were read");
        }
    }

    #[tokio::test]
    async fn lines_in_utf_16_are_refused_with_the_command_that_converts_them() {
        let little: Vec<u8> = "c-7,open\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = "c-7,open\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        let marked = [&b"\xff\xfe"[..], &little].concat();
        for text in [little, big, marked] {
            let error = records(&text, by("\n"), 99).await.unwrap_err();
            assert!(error.to_string().contains("iconv"), "{error}");
            assert_eq!(records(&text, RecordEnd::OfInput, 99).await.unwrap(), [&text[..]]);
        }
        assert_eq!(records(b"\0\0\0\0\0\0\0\0", by("\n"), 99).await.unwrap().len(), 1);
    }
}
