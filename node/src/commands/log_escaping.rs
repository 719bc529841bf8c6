//! Escapes users' text in the log, so that each event is one line and cannot steer a terminal.

use std::{fmt, io};

use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use waymark_proto::printable::{Escaping, printable_json};

/// Formats the message and the fields of events and spans as text.
#[derive(Debug)]
pub(super) struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'writer>, fields: R) -> fmt::Result {
        DefaultFields::new().format_fields(Writer::new(&mut Escaping::new(writer)), fields)
    }
}

/// Passes JSON on. The subscriber writes each line in one call, so no character is split.
#[derive(Debug)]
pub(super) struct EscapedJson<W>(pub(super) W);

impl<W: io::Write> io::Write for EscapedJson<W> {
    fn write(&mut self, json: &[u8]) -> io::Result<usize> {
        self.0.write_all(&printable_json(json)).map(|()| json.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tracing::Subscriber;
    use waymark_proto::printable::is_unprintable;

    use super::*;

    const NAME: &str = "a\nb\u{1b}[2J\u{9b}\u{202e}";

    /// Returns the line that a subscriber writes for an event with the name in every position.
    fn logged<S: Subscriber + Send + Sync>(subscriber: impl FnOnce(fs::File) -> S) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        tracing::subscriber::with_default(subscriber(file.reopen().unwrap()), || {
            let _span = tracing::info_span!("call", id = %NAME).entered();
            tracing::warn!(quoted = NAME, plain = %NAME, "about {NAME}");
        });
        let line = fs::read_to_string(file.path()).unwrap().trim_end().to_owned();
        assert!(!line.contains(is_unprintable), "{line:?}");
        line
    }

    #[test]
    fn a_name_stays_on_its_line_in_a_span_a_field_and_a_message() {
        let text = tracing_subscriber::fmt().with_ansi(false).fmt_fields(EscapedFields);
        let line = logged(|file| text.with_writer(file).finish());
        assert_eq!(line.matches(r"a\nb").count(), 4, "{line}");
    }

    #[test]
    fn a_name_keeps_its_value_in_json() {
        let json = tracing_subscriber::fmt().json().flatten_event(true);
        let line = logged(|file| {
            json.with_writer(move || EscapedJson(file.try_clone().unwrap())).finish()
        });
        assert_eq!(serde_json::from_str::<serde_json::Value>(&line).unwrap()["plain"], NAME);
    }
}
