//! The result of a command that prints either text or JSON, and the pieces of its text.

use waymark_client::cli::{Exit, Failure};
use waymark_proto::printable::printable;

/// A command's exit code, and its result as JSON and as text.
pub(super) type Printed = Result<(Exit, serde_json::Value, String), Failure>;

/// Joins lines, and escapes each so that it stays one.
pub(super) fn lines(all: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(all.into_iter().map(printable)).join("\n")
}

/// Joins the blocks of a text that are not empty.
pub(super) fn blocks<const N: usize>(all: [String; N]) -> String {
    Vec::from_iter(all.into_iter().filter(|block| !block.is_empty())).join("\n\n")
}
