//! An external merge sort of byte strings, within a fixed amount of memory. Never interprets them.
//!
//! The methods that compute and those that wait for the disk are separate, so that a caller can
//! move the former to another thread.
//!
//! | file | owns |
//! |---|---|
//! | `run` | items in memory, and their order |
//! | `scratch` | sorted runs in checksummed files |
//! | `merge` | reading several runs as one |

mod merge;
mod run;
mod scratch;

use waymark_node_base::coverage_marks::mark;

use self::merge::Merge;
use self::run::MemoryRun;
pub use self::scratch::Scratch;
pub(crate) use self::scratch::remove_scratch;
use self::scratch::{BLOCK_BYTES, ScratchRun};
use crate::shard_store::StoreError;

/// The most runs that are merged at once. Each takes a file handle and a block of memory.
const MOST_RUNS: usize = 64;

/// Collects items.
#[derive(Debug)]
pub struct Sorter {
    scratch: Scratch,
    memory: usize,
    run: MemoryRun,
    /// Each run with the number of merges that its items have been through, the highest first.
    spilled: Vec<(u32, ScratchRun)>,
}

/// Returns the items in ascending order.
#[derive(Debug)]
pub struct Sorted(Source);

#[derive(Debug)]
enum Source {
    Memory { run: MemoryRun, next: usize },
    Files(Merge),
}

impl Sorter {
    /// Creates a sorter that is full at `memory` bytes, which must be below 2 GiB.
    #[must_use]
    pub fn new(scratch: Scratch, memory: usize) -> Self {
        Self { scratch, memory, run: MemoryRun::default(), spilled: Vec::new() }
    }

    /// Adds the item that consists of these parts, even if the sorter is full.
    pub fn push(&mut self, parts: &[&[u8]]) {
        self.run.push(parts, self.memory);
    }

    /// Returns whether it is time to [`Self::spill`].
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.run.memory() >= self.memory
    }

    /// Moves the items in memory to a scratch file.
    ///
    /// # Errors
    /// If the disk fails, is nearly full, or returns other bytes than it was given.
    pub async fn spill(&mut self) -> Result<(), StoreError> {
        let sorted = self.sort_memory().await;
        self.spilled.push((0, self.write(sorted).await?));
        mark!("sort-spilled");
        // Merging only runs of equal size keeps the total work at n log n.
        while let Some(first) = self.spilled.len().checked_sub(self.fan_in())
            && self.spilled.last().is_some_and(|last| last.0 == self.spilled[first].0)
        {
            self.merge_from(first).await?;
        }
        Ok(())
    }

    /// Ends the input.
    ///
    /// # Errors
    /// As [`Self::spill`].
    pub async fn finish(mut self) -> Result<Sorted, StoreError> {
        if self.spilled.is_empty() {
            return Ok(self.sort_memory().await);
        }
        self.spill().await?;
        while self.spilled.len() > self.fan_in() {
            self.merge_from(self.spilled.len() - self.fan_in()).await?;
        }
        let runs: Vec<ScratchRun> = self.spilled.iter().map(|(_, run)| run.clone()).collect();
        Ok(Sorted(Source::Files(Merge::open(&self.scratch, &runs).await?)))
    }

    fn fan_in(&self) -> usize {
        (self.memory / BLOCK_BYTES).clamp(4, MOST_RUNS)
    }

    async fn sort_memory(&mut self) -> Sorted {
        let run = std::mem::take(&mut self.run);
        Sorted(Source::Memory { run: self.scratch.compute.run(|| run.sorted()).await, next: 0 })
    }

    /// Replaces the runs from `first` on with one.
    async fn merge_from(&mut self, first: usize) -> Result<(), StoreError> {
        let (merges, runs): (Vec<u32>, Vec<ScratchRun>) = self.spilled.drain(first..).unzip();
        let merge = Merge::open(&self.scratch, &runs).await?;
        let merged = self.write(Sorted(Source::Files(merge))).await?;
        self.spilled.push((merges.into_iter().max().unwrap_or(0) + 1, merged));
        for run in runs {
            self.scratch.remove(run).await?;
        }
        Ok(())
    }

    async fn write(&self, mut items: Sorted) -> Result<ScratchRun, StoreError> {
        let mut writer = self.scratch.create().await?;
        while items.fill().await? {
            (items, writer) = self
                .scratch
                .compute
                .run(move || {
                    while let Some(item) = items.peek().filter(|_| !writer.is_full()) {
                        writer.push(item);
                        items.pop();
                    }
                    (items, writer)
                })
                .await;
            if writer.is_full() {
                writer.flush().await?;
            }
        }
        // Freeing the memory of a whole run takes milliseconds.
        self.scratch.compute.run(move || drop(items)).await;
        writer.finish().await
    }
}

impl Sorted {
    /// Reads what the next [`Self::peek`] needs. Returns `false` after the last item.
    ///
    /// # Errors
    /// If the disk fails, or returns other bytes than it was given.
    pub async fn fill(&mut self) -> Result<bool, StoreError> {
        if let Source::Files(merge) = &mut self.0 {
            merge.fill().await?;
        }
        Ok(self.peek().is_some())
    }

    /// Returns the least item, or `None` if it is time to [`Self::fill`].
    #[must_use]
    pub fn peek(&self) -> Option<&[u8]> {
        match &self.0 {
            Source::Memory { run, next } => run.get(*next),
            Source::Files(merge) => merge.peek(),
        }
    }

    /// Drops the item that [`Self::peek`] has returned.
    pub fn pop(&mut self) {
        match &mut self.0 {
            Source::Memory { next, .. } => *next += 1,
            Source::Files(merge) => merge.pop(),
        }
    }
}
