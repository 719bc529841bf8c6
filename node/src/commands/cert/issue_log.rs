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
