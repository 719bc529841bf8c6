//! Makes the writes that a sync covers durable, or loses them if it fails.

use std::io;

use super::content::ContentChange;
use super::crash_points::{DiskCall, Stage};
use super::{Faults, SimDisk, os_error};

impl SimDisk {
    pub(super) async fn sync_where(
        &self,
        chosen: impl Fn(u64) -> bool,
        path: &str,
    ) -> io::Result<()> {
        // A sync covers only the writes issued before it. A crash may happen while it runs.
        let (covered, delay, fails, lies) = {
            let mut state = self.call()?;
            state.pass(DiskCall::Sync, path, Stage::Before)?;
            let chosen = state.inodes.iter().filter(|(number, _)| chosen(**number));
            let covered: Vec<_> = chosen
                .map(|(number, inode)| {
                    (*number, inode.drained + inode.dirty.len(), inode.lost_by_sync_all)
                })
                .collect();
            let Faults { sync_errors, sync_lies, .. } = state.faults;
            let delay = state.sync_delay(path);
            let (fails, lies) = (state.refuses(sync_errors, path), state.strikes(sync_lies, path));
            (covered, delay, fails, lies)
        };
        self.wait(delay).await;
        let mut state = self.call()?;
        let generation = state.generation;
        let is_sync_all = path.is_empty();
        let mut was_overtaken = false;
        for (number, upto, lost_before) in covered {
            let Some(inode) = state.inodes.get_mut(&number) else { continue };
            if lies {
                continue;
            }
            // A concurrent sync may have covered some of these changes. Later changes stay dirty.
            let count = upto.saturating_sub(inode.drained);
            inode.drained += count;
            // Linux reports a write-back error to a file's own sync, even if `syncfs` saw it first.
            was_overtaken |= !is_sync_all && inode.lost_by_sync_all > lost_before;
            inode.lost_by_sync_all += usize::from(is_sync_all && fails && count > 0);
            let changes: Vec<ContentChange> = inode.dirty.drain(..count).collect();
            for change in changes {
                if fails {
                    inode.miss(&change, generation);
                } else {
                    inode.settle(&change);
                }
            }
        }
        if fails || was_overtaken {
            return Err(os_error(libc::EIO));
        }
        state.pass(DiskCall::Sync, path, Stage::After)
    }
}
