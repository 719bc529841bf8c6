//! Keeps a data directory usable for its owner when a command runs in it as root.

use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;
use std::{fs, io};

/// Returns the data directory if it belongs to another user, who could not open what root creates.
pub(super) fn borrow(data: &Path) -> Option<&Path> {
    let owner = data.metadata().ok()?.uid();
    let is_borrowed = owner != 0 && rustix::process::geteuid().is_root();
    is_borrowed.then_some(data).inspect(|data| {
        tracing::warn!(
            data = %data.display(),
            owner,
            "the node runs as root in another user's data directory, and will return its files to \
             that user when it stops; if it is killed, you must change their owner yourself"
        );
    })
}

/// When run as root, transfers all files in the data directory to the directory's owner. The node
/// runs as that user and must be able to open them.
pub(super) fn give_back(data: &Path) -> io::Result<()> {
    let owner = match fs::metadata(data) {
        Ok(owner) if rustix::process::geteuid().is_root() => owner,
        _ => return Ok(()),
    };
    let mut folders = vec![data.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let found = entry.metadata()?;
            if (found.uid(), found.gid()) != (owner.uid(), owner.gid()) {
                lchown(entry.path(), Some(owner.uid()), Some(owner.gid()))?;
            }
            if found.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    Ok(())
}
