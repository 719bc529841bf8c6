//! Reads one window of a partition, and merges the matches of several. Whatever a page has no room
//! for stays unread, so that the next page misses nothing.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;
use waymark_client::cli::reading::{RecordField, SearchNotes, ShownRecord};
use waymark_client::{Admin, Error, ErrorCode, RecordsRead, TopicPartition};

use super::filter::RecordFilter;
use super::view::{self, PREVIEW};
use super::viewer::RecordViewer;

const LEAST_READ: i64 = 32 << 10;
pub(super) const MOST_READ: i64 = 1 << 20;
/// A few bytes can decode to megabytes, so the size of a read does not bound its time.
const TIME_BETWEEN_PAUSES: Duration = Duration::from_millis(10);

/// Lets other requests run during a long read.
pub(super) struct Pauses(Instant);

impl Pauses {
    pub(super) fn new() -> Self {
        Self(Instant::now())
    }

    pub(super) async fn pause_if_due(&mut self) {
        if self.0.elapsed() > TIME_BETWEEN_PAUSES {
            tokio::task::yield_now().await;
            self.0 = Instant::now();
        }
    }
}

/// The offsets of a partition that are left to read. The end is not among them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(i32, i64, i64)", into = "(i32, i64, i64)")]
pub(crate) struct Unread {
    pub(super) partition: i32,
    pub(super) start: i64,
    pub(super) end: i64,
}

impl From<(i32, i64, i64)> for Unread {
    fn from((partition, start, end): (i32, i64, i64)) -> Self {
        Self { partition, start, end }
    }
}

impl From<Unread> for (i32, i64, i64) {
    fn from(it: Unread) -> Self {
        (it.partition, it.start, it.end)
    }
}

impl Unread {
    pub(super) fn len(self) -> i64 {
        (self.end - self.start).max(0)
    }

    /// Returns the next offsets in the direction of the search.
    pub(super) fn window(self, offsets: i64, is_backward: bool) -> Self {
        match is_backward {
            true => Self { start: self.end - offsets.min(self.len()), ..self },
            false => Self { end: self.start + offsets.min(self.len()), ..self },
        }
    }

    /// Moves the side at which the search goes on.
    pub(super) fn resume_at(&mut self, offset: i64, is_backward: bool) {
        if is_backward { self.end = offset + 1 } else { self.start = offset }
    }
}

#[derive(Debug)]
pub(super) struct Match {
    pub(super) partition: i32,
    pub(super) offset: i64,
    /// Orders the matches of all partitions. Unlike timestamps, it never goes back within one.
    rank: i64,
    pub(super) shown: Value,
}

/// What a window has given.
#[derive(Debug)]
pub(super) struct WindowRead {
    /// In the direction of the search.
    pub(super) matches: Vec<Match>,
    /// The first offset, in that direction, that is neither among them nor known not to match.
    pub(super) resume_at: i64,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct WindowReader {
    pub(super) topic: String,
    pub(super) viewer: RecordViewer,
    pub(super) filter: RecordFilter,
    pub(super) columns: Vec<RecordField>,
    pub(super) is_backward: bool,
    /// A record that the filter has refused without being able to decode it.
    pub(super) undecoded: RefCell<Option<Value>>,
    pub(super) search_notes: RefCell<SearchNotes>,
}

impl WindowReader {
    pub(super) fn admin(&self) -> &Admin {
        &self.viewer.decoder.admin
    }

    /// Reads about `size` bytes from the start of a range, and takes their offsets off it.
    pub(super) async fn read_next(
        &self,
        range: &mut Unread,
        size: i64,
    ) -> Result<Option<RecordsRead>, Error> {
        let at = TopicPartition::new(self.topic.as_str(), range.partition);
        let size = size.clamp(LEAST_READ, MOST_READ).try_into().unwrap_or(i32::MAX);
        while range.len() > 0 {
            match self.admin().read_records(&at, range.start, size).await {
                Ok(read) if read.next_offset > range.start => {
                    range.start = read.next_offset;
                    return Ok(Some(read));
                }
                Ok(_) => {
                    return Err(Error::Protocol("the log ends before its high watermark".into()));
                }
                Err(error) => range.start = log_start_after(&error, range.start).ok_or(error)?,
            }
        }
        Ok(None)
    }

    /// Returns the first `most` matches of a window. A log is only read forward.
    pub(super) async fn read(
        &self,
        mut window: Unread,
        bytes_per_offset: i64,
        most: usize,
    ) -> Result<WindowRead, Error> {
        let mut bytes = 0;
        let mut found = VecDeque::new();
        let mut pauses = Pauses::new();
        let mut resume_at = if self.is_backward { window.start - 1 } else { window.end };
        'reads: loop {
            let size = window.len().saturating_mul(bytes_per_offset);
            let Some(mut read) = self.read_next(&mut window, size).await? else { break };
            bytes += read.bytes;
            while let Some(record) = read.next_record()?.filter(|one| one.offset < window.end) {
                pauses.pause_if_due().await;
                let record = self.viewer.view(record).await;
                self.search_notes.borrow_mut().see(&record);
                if !self.filter.matches(&record) {
                    self.note_if_undecoded(&record);
                    continue;
                }
                if found.len() == most && !self.is_backward {
                    resume_at = record.stored.offset;
                    break 'reads;
                }
                found.push_back(Match {
                    partition: window.partition,
                    offset: record.stored.offset,
                    rank: record.stored.timestamp_ms,
                    shown: view::record(&record, false, PREVIEW, &self.columns),
                });
                if found.len() > most {
                    resume_at = found.pop_front().map_or(resume_at, |first| first.offset);
                }
            }
        }
        Ok(WindowRead { matches: ranked(found.into(), self.is_backward), resume_at, bytes })
    }

    fn note_if_undecoded(&self, record: &ShownRecord) {
        let mut noted = self.undecoded.borrow_mut();
        if noted.is_none()
            && let Some(message) = self.filter.doubt(record)
        {
            let stored = &record.stored;
            *noted = Some(
                json!({ "partition": stored.partition, "offset": stored.offset, "message": message }),
            );
        }
    }
}

/// Returns where the log begins, if retention has removed an offset since the search began.
fn log_start_after(error: &Error, offset: i64) -> Option<i64> {
    let refusal = error.server_error().filter(|it| it.code == ErrorCode::OffsetOutOfRange)?;
    refusal.log_start_offset.filter(|start| *start > offset)
}

/// Turns matches by offset, with their timestamps as ranks, into the order of the search.
fn ranked(mut matches: Vec<Match>, is_backward: bool) -> Vec<Match> {
    if is_backward {
        matches.reverse();
    }
    let mut highest = i64::MIN;
    for it in &mut matches {
        highest = highest.max(if is_backward { it.rank.saturating_neg() } else { it.rank });
        it.rank = highest;
    }
    matches
}

/// Keeps the first `most` of all matches, and returns the others, the last one first.
pub(super) fn merge(
    kept: &mut Vec<Match>,
    more: Vec<Match>,
    most: usize,
) -> impl Iterator<Item = Match> {
    kept.extend(more);
    kept.sort_by_key(|it| it.rank);
    kept.split_off(most.min(kept.len())).into_iter().rev()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_no_gap_in_a_partition_whose_timestamps_go_back() {
        let of = |partition, times: [i64; 3]| {
            let each = (0..).zip(times).map(|(offset, rank)| Match {
                partition,
                offset,
                rank,
                shown: Value::Null,
            });
            ranked(each.collect(), true)
        };
        let mut kept = of(0, [9, 1, 5]);
        let dropped: Vec<_> =
            merge(&mut kept, of(1, [2, 3, 4]), 3).map(|it| (it.partition, it.offset)).collect();
        assert_eq!(
            kept.iter().map(|it| (it.partition, it.offset)).collect::<Vec<_>>(),
            [(0, 2), (1, 2), (1, 1)]
        );
        assert_eq!(dropped, [(0, 0), (0, 1), (1, 0)]);
    }
}
