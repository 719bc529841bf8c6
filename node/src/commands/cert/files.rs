//! Reads and writes the files of a folder of certificates. A file is replaced whole or not at all,
//! because nodes and clients may read it at any moment.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use waymark_node::node::Certificate;
use waymark_proto::tls::read_certificates;

use crate::commands::CommandFailure;

pub(in crate::commands) const CA: &str = "ca.crt";
pub(in crate::commands) const CERTIFICATE: &str = "tls.crt";
pub(in crate::commands) const KEY: &str = "tls.key";

/// Who may read a new file.
#[derive(Debug, Clone, Copy)]
pub(super) enum Readers {
    Owner = 0o600,
    Everybody = 0o644,
}

/// Writes a file, and creates its folder. One that exists keeps its owner and its permissions.
pub(super) fn write(path: &Path, text: &str, readers: Readers) -> Result<(), CommandFailure> {
    let written = || -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o755).create(path.parent().unwrap_or(path))?;
        let new = path.with_extension("new");
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(readers as u32)
            .open(&new)?;
        if let Ok(old) = fs::metadata(path) {
            // Only root can give a file away, and only root's files need it.
            let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
            file.set_permissions(old.permissions())?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(new, path)
    };
    written().map_err(|error| CommandFailure::because(path.display(), error))
}

/// Reads all certificates of a file, each with its DER. There is at least one.
pub(super) fn certificates(path: &Path) -> Result<Vec<(Certificate, Vec<u8>)>, CommandFailure> {
    let all =
        read_certificates(path).map_err(|error| CommandFailure(error.message().to_owned()))?;
    let parsed = all.iter().map(|der| Some((Certificate::read(der)?, der.to_vec())));
    let parsed: Option<Vec<_>> = parsed.collect();
    parsed.ok_or_else(|| CommandFailure::because(path.display(), "a certificate cannot be parsed"))
}
