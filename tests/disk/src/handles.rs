//! Implements `Disk` for the simulated disk: each call's effect on the visible state. Never decides
//! what survives a crash.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use waymark_node_storage::disk::{
    AlignedBuf, Allocation, BLOCK, Disk, DiskFile, FileRange, OpenMode, Space,
};

use super::content::{ContentChange, Inode};
use super::crash_points::{DiskCall, Stage};
use super::fault_injection::DiskDelay;
use super::{NameChange, NameTarget, SimDisk, os_error, parent, set_names};
use crate::reference_rows::parse_link;

#[async_trait]
impl Disk for SimDisk {
    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        self.find_name(path).await;
        let reads = mode == OpenMode::Read;
        let must_exist = reads || mode == OpenMode::Existing;
        let mut state = if reads { self.call()? } else { self.call_to_change()? };
        if reads {
            state.can_read(path)?;
        }
        let number = match state.names.get(path) {
            Some(NameTarget::File(number)) => *number,
            Some(NameTarget::Folder) => return Err(io::ErrorKind::IsADirectory.into()),
            None if must_exist => return Err(os_error(libc::ENOENT)),
            None => {
                let folder = parent(path);
                if !folder.is_empty() && state.names.get(folder) != Some(&NameTarget::Folder) {
                    return Err(io::ErrorKind::NotFound.into());
                }
                let number = state.next_inode;
                state.next_inode += 1;
                state.inodes.insert(number, Inode::default());
                state.rename_step(vec![(path.to_owned(), Some(NameTarget::File(number)))]);
                state.pass(DiskCall::Create, path, Stage::After)?;
                number
            }
        };
        state.open += 1;
        Ok(Arc::new(SimFile { disk: self.clone(), number, path: path.to_owned(), mode }))
    }

    /// Has the time and the faults of a sync, but makes nothing durable.
    async fn write_back_ranges(&self, ranges: Vec<FileRange>) -> io::Result<()> {
        // Otherwise it would report the failures that such a disk is meant to hide.
        if !self.tells_of_every_failure() {
            return Ok(());
        }
        {
            let mut state = self.call()?;
            state.written_back.0 += 1;
            state.written_back.1 += ranges.iter().map(FileRange::len).sum::<u64>();
        }
        self.sync_where(|_| false, "").await
    }

    async fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut state = self.call()?;
        state.can_read(dir)?;
        let inside = state.names.keys().filter(|path| parent(path) == dir);
        Ok(inside.map(|path| path[path.rfind('/').map_or(0, |at| at + 1)..].to_owned()).collect())
    }

    async fn create_dir(&self, dir: &str) -> io::Result<()> {
        let mut state = self.call()?;
        if state.names.get(dir) == Some(&NameTarget::Folder) {
            return Ok(());
        }
        if state.faults.read_only {
            return Err(os_error(libc::EROFS));
        }
        let ends = dir.match_indices('/').map(|(at, _)| at).chain([dir.len()]);
        for end in ends {
            let path = &dir[..end];
            if !path.is_empty() && !state.names.contains_key(path) {
                state.rename_step(vec![(path.to_owned(), Some(NameTarget::Folder))]);
            }
        }
        Ok(())
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.call_to_change()?;
        state.pass(DiskCall::Rename, from, Stage::Before)?;
        let prefix = format!("{from}/");
        let moved = |path: &String| path == from || path.starts_with(&prefix);
        let mut step = NameChange::new();
        for (path, node) in state.names.iter().filter(|(path, _)| moved(path)) {
            step.push((path.clone(), None));
            step.push((format!("{to}{}", &path[from.len()..]), Some(*node)));
        }
        if step.is_empty() {
            return Err(io::ErrorKind::NotFound.into());
        }
        if let Some(NameTarget::File(replaced)) =
            state.names.get(to).copied().filter(|_| from != to)
        {
            state.release_name(replaced);
        }
        state.rename_step(step);
        state.pass(DiskCall::Rename, from, Stage::After)
    }

    async fn link(&self, path: &str, second: &str) -> io::Result<()> {
        self.find_name(second).await;
        let mut state = self.call_to_change()?;
        let Some(file @ NameTarget::File(_)) = state.names.get(path).copied() else {
            return Err(io::ErrorKind::NotFound.into());
        };
        if state.names.get(parent(second)) != Some(&NameTarget::Folder) {
            return Err(io::ErrorKind::NotFound.into());
        }
        if state.names.contains_key(second) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        state.rename_step(vec![(second.to_owned(), Some(file))]);
        state.pass(DiskCall::Link, second, Stage::After)
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        let mut state = self.call_to_change()?;
        let Some(NameTarget::File(number)) = state.names.get(path).copied() else {
            return Err(io::ErrorKind::NotFound.into());
        };
        state.release_name(number);
        state.rename_step(vec![(path.to_owned(), None)]);
        if parse_link(path).is_some() {
            state.freed.links.push(path.to_owned());
        }
        state.pass(DiskCall::Remove, path, Stage::After)
    }

    async fn remove_dir(&self, dir: &str) -> io::Result<()> {
        let mut state = self.call_to_change()?;
        let prefix = format!("{dir}/");
        let inside = |path: &&String| *path == dir || path.starts_with(&prefix);
        let gone: Vec<String> = state.names.keys().filter(inside).cloned().collect();
        for path in gone {
            if let Some(number) = state.names.get(&path).and_then(NameTarget::inode) {
                state.release_name(number);
            }
            state.rename_step(vec![(path, None)]);
        }
        Ok(())
    }

    async fn sync_dir(&self, dir: &str) -> io::Result<()> {
        let mut state = self.call()?;
        if !dir.is_empty() && state.names.get(dir) != Some(&NameTarget::Folder) {
            return Err(os_error(libc::ENOENT));
        }
        state.pass(DiskCall::SyncNames, dir, Stage::Before)?;
        let steps = std::mem::take(&mut state.name_changes);
        for step in steps {
            if step.iter().any(|(path, _)| parent(path) == dir) {
                set_names(&mut state.durable_names, &step);
            } else {
                state.name_changes.push(step);
            }
        }
        Ok(())
    }

    async fn sync_all(&self) -> io::Result<()> {
        let synced = self.sync_where(|_| true, "").await;
        if self.tells_of_every_failure() {
            synced?;
        }
        let mut state = self.call()?;
        for step in std::mem::take(&mut state.name_changes) {
            set_names(&mut state.durable_names, &step);
        }
        Ok(())
    }

    fn tells_of_every_failure(&self) -> bool {
        !self.lock().faults.silent_sync_all
    }

    fn holes_free_space(&self) -> bool {
        !self.lock().faults.holes_keep_space
    }

    async fn space(&self) -> io::Result<Space> {
        let state = self.call()?;
        let total = state.faults.capacity.unwrap_or(1 << 40);
        Ok(Space { total, free: total.saturating_sub(state.used) })
    }
}

impl SimDisk {
    /// Waits for the latency of a name lookup.
    async fn find_name(&self, path: &str) {
        let usual = {
            let state = self.lock();
            let is_slow = path.starts_with(&state.faults.path_prefix);
            if is_slow { state.faults.name_latency } else { Duration::ZERO }
        };
        self.wait(DiskDelay { usual, stall: Duration::ZERO }).await;
    }
}

/// An open file, valid for one generation of the disk.
#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    number: u64,
    path: String,
    mode: OpenMode,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        self.disk.lock().open -= 1;
    }
}

impl SimFile {
    fn change(&self, change: ContentChange) -> io::Result<()> {
        if self.mode == OpenMode::Read {
            return Err(os_error(libc::EBADF));
        }
        self.disk.call()?.change(self.number, &self.path, change)
    }
}

#[async_trait]
impl DiskFile for SimFile {
    async fn len(&self) -> io::Result<u64> {
        let state = self.disk.call()?;
        Ok(state.inodes.get(&self.number).map_or(0, |inode| inode.view.len()))
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let usual = self.disk.lock().faults.read_latency;
        self.disk.wait(DiskDelay { usual, stall: Duration::ZERO }).await;
        let mut state = self.disk.call()?;
        state.can_read(&self.path)?;
        let inode = state.inodes.get(&self.number);
        Ok(inode.map_or_else(Bytes::new, |inode| inode.view.read(offset, len).into()))
    }

    async fn write_at(&self, offset: u64, data: Vec<Bytes>) -> io::Result<()> {
        if self.mode == OpenMode::Direct {
            return Err(os_error(libc::EINVAL));
        }
        self.change(ContentChange::Write(offset, data.concat().into()))
    }

    async fn write_blocks(&self, offset: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf) {
        let aligned = offset.is_multiple_of(BLOCK as u64) && data.len().is_multiple_of(BLOCK);
        let written = if aligned {
            self.change(ContentChange::Write(offset, Bytes::copy_from_slice(data.as_slice())))
        } else {
            Err(os_error(libc::EINVAL))
        };
        (written, data)
    }

    async fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(ContentChange::SetLen(len))
    }

    /// Copy-on-write file systems cannot reserve space, because writes go to new blocks.
    async fn allocate(&self, len: u64) -> io::Result<Allocation> {
        if self.len().await? < len {
            self.change(ContentChange::Reserve(len))?;
        }
        let copies = self.disk.lock().faults.copies_on_write;
        Ok(if copies { Allocation::LengthOnly } else { Allocation::Reserved })
    }

    async fn names(&self) -> io::Result<u64> {
        Ok(self.disk.call()?.names_of(self.number))
    }

    async fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.change(ContentChange::Punch(offset..offset + len))
    }

    async fn sync(&self) -> io::Result<()> {
        self.disk.sync_where(|number| number == self.number, &self.path).await
    }
}
