//! Reads several sorted runs as one, with a block of each in memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use bytes::Bytes;

use super::run::prefix;
use super::scratch::{RunFile, Scratch, ScratchRun, take_item};
use crate::shard_store::StoreError;

/// The least unread item of a run.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RunHead {
    prefix: u64,
    item: Bytes,
    run: usize,
}

#[derive(Debug)]
pub(super) struct Merge {
    /// Each run's file, and the rest of its block.
    runs: Vec<(RunFile, Bytes)>,
    heads: BinaryHeap<Reverse<RunHead>>,
    /// The runs whose blocks are used up. Any of them may have the least item.
    drained: Vec<usize>,
}

fn next_head(run: usize, block: &mut Bytes) -> Option<Reverse<RunHead>> {
    take_item(block).map(|item| Reverse(RunHead { prefix: prefix(&item), item, run }))
}

impl Merge {
    pub(super) async fn open(scratch: &Scratch, runs: &[ScratchRun]) -> Result<Self, StoreError> {
        let mut files = Vec::with_capacity(runs.len());
        for run in runs {
            files.push((scratch.open(run).await?, Bytes::new()));
        }
        Ok(Self { runs: files, heads: BinaryHeap::new(), drained: (0..runs.len()).collect() })
    }

    pub(super) async fn fill(&mut self) -> Result<(), StoreError> {
        while let Some(&run) = self.drained.last() {
            let (file, block) = &mut self.runs[run];
            *block = file.next_block().await?.unwrap_or_default();
            self.heads.extend(next_head(run, block));
            self.drained.pop();
        }
        Ok(())
    }

    pub(super) fn peek(&self) -> Option<&[u8]> {
        self.heads.peek().filter(|_| self.drained.is_empty()).map(|least| &least.0.item[..])
    }

    pub(super) fn pop(&mut self) {
        let Some(mut least) = self.heads.peek_mut() else { return };
        let run = least.0.run;
        match next_head(run, &mut self.runs[run].1) {
            Some(next) => *least = next,
            None => {
                PeekMut::pop(least);
                self.drained.push(run);
            }
        }
    }
}
