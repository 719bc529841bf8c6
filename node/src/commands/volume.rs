//! Finds the size of the volume that holds a node's data, and refuses a new one that is too small.

use std::path::Path;

use waymark_node::config::{Config, Size, StoreSection};

use super::CommandFailure;

/// Returns the size of a directory's volume. The directory need not exist yet.
pub(super) fn size_of(directory: &str) -> Option<Size> {
    let directory = std::path::absolute(directory).ok()?;
    let stat = directory.ancestors().find_map(|folder| rustix::fs::statvfs(folder).ok())?;
    // As for `df`, the blocks that are reserved for others are neither used nor free.
    let usable = stat.f_blocks.saturating_sub(stat.f_bfree) + stat.f_bavail;
    // Some network and FUSE file systems report no size.
    Some(Size(usable.saturating_mul(stat.f_frsize))).filter(|size| size.0 > 0)
}

/// A node that has data only warns, because its records must remain readable.
pub(super) fn check(config: &Config) -> Result<(), CommandFailure> {
    let Some(volume) = size_of(&config.node.data) else { return Ok(()) };
    match config.volume_shortfall(volume) {
        Some(why) if Path::new(&config.node.data).join("journal").exists() => {
            tracing::warn!("{why}")
        }
        Some(why) => {
            return Err(CommandFailure(format!(
                "{why}. The defaults adapt to the volume only if the configuration does not set \
                 them, so remove these two settings if you copied them from --print-defaults"
            )));
        }
        None if volume.0 / 4 < StoreSection::default().min_free_bytes.0 => tracing::info!(
            volume_mib = volume.0 >> 20,
            store.min_free_bytes = %config.store.min_free_bytes,
            journal.file_bytes = %config.journal.file_bytes,
            "the data volume is small, so the node has scaled its defaults to it; if you use \
             retention.bytes, also lower the topic default of segment.bytes"
        ),
        None => {}
    }
    Ok(())
}

/// Refuses a volume on which a node with this much restored data would be full from the start.
pub(super) fn check_restore(config: &Config, restored_bytes: u64) -> Result<(), CommandFailure> {
    let shortfall = size_of(&config.node.data)
        .and_then(|volume| config.volume_shortfall(Size(volume.0.saturating_sub(restored_bytes))));
    shortfall.map_or(Ok(()), |why| {
        let mib = restored_bytes >> 20;
        Err(CommandFailure(format!("beside the {mib} MiB of the backup, {why}")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config_in(folder: &Path, settings: &str) -> Config {
        let data = folder.join("data");
        Config::parse(&format!("[node]\ndata = {data:?}\n{settings}"), []).unwrap()
    }

    #[test]
    fn a_volume_that_is_too_small_is_refused_only_while_it_has_no_data() {
        let folder = tempfile::tempdir().unwrap();
        let config = config_in(folder.path(), "[store]\nmin_free_bytes = \"16 TiB\"");
        assert!(check(&config).unwrap_err().0.contains("Use a larger volume"));
        std::fs::create_dir_all(folder.path().join("data/journal")).unwrap();
        assert!(check(&config).is_ok());
    }

    #[test]
    fn a_restore_needs_room_beside_its_backup() {
        let folder = tempfile::tempdir().unwrap();
        let config = config_in(folder.path(), "");
        let volume = size_of(&config.node.data).unwrap();
        assert!(check_restore(&config, 0).is_ok());
        assert!(check_restore(&config, volume.0).unwrap_err().0.contains("MiB of the backup"));
    }
}
