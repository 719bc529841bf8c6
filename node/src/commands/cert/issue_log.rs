//! `issued.log` in a CA's folder: a line for each certificate, with the id that revokes it. A new
//! certificate overwrites the files of the one before, which stays valid until it expires.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use waymark_node::node::Certificate;
use waymark_proto::printable::printable;

use super::files::{self, Readers};
use crate::commands::CommandFailure;

const FILE: &str = "issued.log";

/// Adds a certificate, unless the file has it.
pub(super) fn add(folder: &Path, certificate: &Certificate) -> Result<(), CommandFailure> {
    let (path, id) = (folder.join(FILE), certificate.id.to_string());
    let before = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read.map_err(|error| CommandFailure::because(path.display(), error))?,
    };
    if before.contains(&id) {
        return Ok(());
    }
    let (end, subject) = (certificate.end(), printable(&certificate.subject));
    files::write(&path, &format!("{before}{id} expires {end} {subject}\n"), Readers::Everybody)
}

/// Returns the ids of a subject's certificates that expire after `now`, which is in RFC 3339.
/// A directory without a readable log has none.
pub(super) fn unexpired(folder: &Path, subject: &str, now: &str) -> Vec<String> {
    let (log, subject) =
        (fs::read_to_string(folder.join(FILE)).unwrap_or_default(), printable(subject));
    let id_if_unexpired = |line: &str| {
        let (id, rest) = line.split_once(" expires ")?;
        let (end, holder) = rest.split_once(' ')?;
        (holder == subject && end > now).then(|| id.to_owned())
    };
    log.lines().filter_map(id_if_unexpired).collect()
}
