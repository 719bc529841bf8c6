//! Redrive: reads a share group's dead letters, and has their originals reopened. It keeps to the
//! order of the letters, so that one committed offset tells which of them are done.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use waymark_proto::v1 as wire;
use wire::RedriveVerdict;

use super::dead_letters::LetterOfGroup;
use super::shares::DEAD_LETTER_TOPIC;
use crate::admin::Admin;
use crate::admin::PartialFailure;
use crate::config::ConfigError;
use crate::error::{Error, ErrorCode, Result};
use crate::record::{ListedOffset, OffsetSpec, TopicPartition};
use crate::rpc::share_service;

/// The letters of one read. Progress is committed after each.
const READ_BYTES: i32 = 256 << 10;
/// A node's limit for one call.
const MAX_OFFSETS: usize = 1_000;
const MAX_MISSING: usize = 100;
/// The pause between two attempts at a full partition.
const PAUSE: Duration = Duration::from_millis(200);

/// How [`Admin::redrive`] works.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RedriveOptions {
    /// Only counts.
    pub dry_run: bool,
    /// The topic with the letters; `None`: the one in the group's settings.
    pub topic: Option<String>,
    /// How long to wait for the group's members to make room in a full partition. 30 s by default.
    pub patience: Duration,
}

impl Default for RedriveOptions {
    fn default() -> Self {
        Self { dry_run: false, topic: None, patience: Duration::from_secs(30) }
    }
}

impl RedriveOptions {
    /// Sets whether the redrive only counts.
    #[must_use]
    pub fn dry_run(self, dry_run: bool) -> Self {
        Self { dry_run, ..self }
    }

    /// Sets the topic with the letters.
    #[must_use]
    pub fn topic(self, topic: impl Into<String>) -> Self {
        Self { topic: Some(topic.into()), ..self }
    }

    /// Sets how long to wait for room in a full partition.
    #[must_use]
    pub fn patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }
}

/// What a redrive has done, or would do. Each record that it has read is in one of the counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
#[non_exhaustive]
pub struct RedriveReport {
    /// The topic with the letters.
    pub topic: String,
    /// Originals that the group gets again.
    pub reopened: u64,
    /// Originals that the group would have got anyway.
    pub unfinished: u64,
    /// Originals that retention or compaction has removed.
    pub gone: u64,
    /// Originals whose topic was deleted, and perhaps created again.
    pub topic_gone: u64,
    /// Letters of other groups or of partitions that the group no longer reads, and other records.
    pub skipped: u64,
    /// Letters that are left for the next redrive, because a partition has stayed full.
    pub remaining: u64,
    /// The first 100 of the originals that are gone.
    pub missing: Vec<MissingOriginal>,
}

/// The original of a dead letter, which no longer exists.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
#[non_exhaustive]
pub struct MissingOriginal {
    /// Its topic.
    pub topic: String,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Whether the whole topic was deleted.
    pub is_topic_gone: bool,
}

impl RedriveReport {
    fn add_missing(&mut self, letter: &LetterOfGroup, is_topic_gone: bool) {
        *(if is_topic_gone { &mut self.topic_gone } else { &mut self.gone }) += 1;
        if self.missing.len() < MAX_MISSING {
            self.missing.push(MissingOriginal {
                topic: letter.at.topic.as_ref().to_owned(),
                partition: letter.at.partition,
                offset: letter.offset,
                is_topic_gone,
            });
        }
    }
}

impl Admin {
    /// Gives a share group the originals of its dead letters again, without failed deliveries. No
    /// other group sees them twice. Reads the letters up to their present end, and keeps its
    /// position as the consumer group `GROUP.redrive`, so the next redrive takes only newer ones.
    ///
    /// # Errors
    /// When there is no such share group, it has no topic for dead letters, a right is missing, or
    /// no node answers in time. Another call goes on from there, and may reopen records twice.
    pub async fn redrive(&self, group: &str, options: RedriveOptions) -> Result<RedriveReport> {
        self.redrive_in_steps(group, options).await.map_err(|failure| failure.error)
    }

    /// As [`Self::redrive`].
    ///
    /// # Errors
    /// As there, with the number of records that the group gets again.
    #[doc(hidden)]
    pub async fn redrive_in_steps(
        &self,
        group: &str,
        options: RedriveOptions,
    ) -> std::result::Result<RedriveReport, PartialFailure> {
        // Without this check, the letters of a missing group would be skipped for good.
        Box::pin(self.share_group_lag(group)).await?;
        let topic = match &options.topic {
            Some(topic) => topic.clone(),
            None => Box::pin(self.dead_letter_topic(group)).await?,
        };
        let mut redrive = RunningRedrive {
            admin: self,
            group,
            reader: format!("{group}.redrive"),
            options,
            report: RedriveReport { topic, ..RedriveReport::default() },
            stalled_since: None,
        };
        for (at, offsets) in Box::pin(redrive.unread()).await? {
            let outcome = Box::pin(redrive.partition(&at, offsets)).await;
            let reopened = if redrive.options.dry_run { 0 } else { redrive.report.reopened };
            outcome
                .map_err(|error| PartialFailure::after("redriven", reopened, "record", error))?;
        }
        Ok(redrive.report)
    }

    async fn dead_letter_topic(&self, group: &str) -> Result<String> {
        let settings = self.group_settings(group).await?;
        let doc = "the group has no topic for dead letters, so there is nothing to redrive";
        let missing = ConfigError::Missing { key: DEAD_LETTER_TOPIC, doc };
        Ok(settings.dead_letter_topic().ok_or(missing)?.to_owned())
    }
}

struct RunningRedrive<'a> {
    admin: &'a Admin,
    group: &'a str,
    /// The consumer group that keeps the position.
    reader: String,
    options: RedriveOptions,
    report: RedriveReport,
    /// Since when it has made no progress.
    stalled_since: Option<Instant>,
}

impl RunningRedrive<'_> {
    /// Returns the offsets to read. Their ends are fixed first, or a record that fails again would
    /// keep the redrive going.
    async fn unread(&self) -> Result<Vec<(TopicPartition, Range<i64>)>> {
        let topic = self.report.topic.as_str();
        let described = self.admin.describe_topic(topic).await?;
        let partitions: Vec<TopicPartition> =
            described.partitions.iter().map(|known| (topic, known.partition).into()).collect();
        let ends = self.admin.list_offsets(partitions, OffsetSpec::Latest).await?;
        let committed = self.admin.list_group_offsets(&self.reader).await?;
        let unread = |end: ListedOffset| {
            let known = committed.iter().find(|known| known.at == end.at);
            (end.at, known.map_or(0, |known| known.position.offset)..end.offset.unwrap_or(0))
        };
        Ok(ends.into_iter().map(unread).collect())
    }

    async fn partition(&mut self, at: &TopicPartition, mut unread: Range<i64>) -> Result<()> {
        // A caller that may not commit must fail before it has reopened anything.
        self.commit(at, unread.start).await?;
        let mut is_stopped = false;
        while !unread.is_empty() {
            let letters = self.read(at, &mut unread).await?;
            let mut left = Vec::new();
            let mut outcome = Ok(());
            let runs = letters.chunk_by(LetterOfGroup::precedes);
            for run in runs.flat_map(|run| run.chunks(MAX_OFFSETS)) {
                let may_go_on = !is_stopped && left.is_empty();
                left.extend(run);
                if may_go_on {
                    outcome = self.reopen(at, &mut left).await;
                }
            }
            if !is_stopped {
                let done = left.first().map_or(unread.start, |letter| letter.letter_offset);
                outcome.and(self.commit(at, done).await)?;
            }
            is_stopped |= !left.is_empty();
            self.report.remaining += left.len() as u64;
        }
        Ok(())
    }

    /// Returns the group's letters among the next records, and advances `unread`.
    async fn read(
        &mut self,
        at: &TopicPartition,
        unread: &mut Range<i64>,
    ) -> Result<Vec<LetterOfGroup>> {
        let mut letters = Vec::new();
        let mut read = match self.admin.read_records(at, unread.start, READ_BYTES).await {
            Ok(read) => read,
            Err(error) => {
                // Retention may have removed letters.
                let log_start = error.server_error().and_then(|refusal| refusal.log_start_offset);
                unread.start = log_start.filter(|start| *start > unread.start).ok_or(error)?;
                return Ok(letters);
            }
        };
        while let Some(record) = read.next_record()?.filter(|record| record.offset < unread.end) {
            match LetterOfGroup::read(&record, self.group) {
                Some(letter) => letters.push(letter),
                None => self.report.skipped += 1,
            }
        }
        if read.next_offset <= unread.start {
            // The node lacks memory, or has only just become the leader.
            let after = self.options.patience;
            if !self.pause().await {
                let what = "reading dead letters";
                return Err(Error::Timeout { what, after, last: None, ambiguous: false });
            }
        }
        unread.start = read.next_offset.min(unread.end);
        Ok(letters)
    }

    /// Reopens originals of one partition, and removes the letters that are done from `left`.
    async fn reopen(&mut self, at: &TopicPartition, left: &mut Vec<&LetterOfGroup>) -> Result<()> {
        use ErrorCode::{GroupNotFound, PartitionNotFound, TopicIdMismatch, TopicNotFound};
        let mut committed = None;
        loop {
            match self.call(left).await {
                Ok(verdicts) => {
                    let mut verdicts = verdicts.into_iter();
                    left.retain(|letter| !self.count(letter, verdicts.next().unwrap_or_default()));
                }
                Err(error) if error.is(TopicNotFound) || error.is(TopicIdMismatch) => {
                    left.drain(..).for_each(|letter| self.report.add_missing(letter, true));
                }
                Err(error) if error.is(GroupNotFound) || error.is(PartitionNotFound) => {
                    self.report.skipped += left.drain(..).count() as u64;
                }
                Err(error) => return Err(error),
            }
            let Some(next) = left.first().map(|letter| letter.letter_offset) else { return Ok(()) };
            // A wait is when an operator is most likely to interrupt.
            if committed.replace(next) != Some(next) {
                self.commit(at, next).await?;
            }
            if !self.pause().await {
                return Ok(());
            }
        }
    }

    /// Waits a little. Returns `false` instead if there has been no progress for too long.
    async fn pause(&mut self) -> bool {
        if self.stalled_since.get_or_insert_with(Instant::now).elapsed() >= self.options.patience {
            return false;
        }
        sleep(PAUSE).await;
        true
    }

    /// Adds a verdict to the report. Returns whether the letter is done.
    fn count(&mut self, letter: &LetterOfGroup, verdict: RedriveVerdict) -> bool {
        match verdict {
            RedriveVerdict::Unspecified => return false,
            RedriveVerdict::Later if !self.options.dry_run => return false,
            RedriveVerdict::Reopened | RedriveVerdict::Later => self.report.reopened += 1,
            RedriveVerdict::Unfinished => self.report.unfinished += 1,
            RedriveVerdict::Gone => self.report.add_missing(letter, false),
        }
        self.stalled_since = None;
        true
    }

    async fn call(&self, letters: &[&LetterOfGroup]) -> Result<Vec<RedriveVerdict>> {
        let Some(first) = letters.first() else { return Ok(Vec::new()) };
        let topic_id = Bytes::copy_from_slice(&first.topic_id.0);
        let request = &wire::RedriveRequest {
            group_id: self.group.to_owned(),
            topic: Some(wire::TopicRef { name: first.at.topic.as_ref().to_owned(), topic_id }),
            partition: Some(first.at.partition),
            offsets: letters.iter().map(|letter| letter.offset).collect(),
            dry_run: self.options.dry_run,
        };
        let answer = self.admin.call("reopening records", |link, timeout| async move {
            link.answer(share_service(&link).redrive(link.call(request.clone(), timeout)).await)
        });
        let verdicts: Vec<RedriveVerdict> = Box::pin(answer).await?.verdicts().collect();
        if verdicts.len() != letters.len() {
            return Err(Error::protocol("not one known verdict for each offset"));
        }
        Ok(verdicts)
    }

    async fn commit(&self, at: &TopicPartition, offset: i64) -> Result<()> {
        if self.options.dry_run {
            return Ok(());
        }
        Box::pin(self.admin.commit_group_offsets(&self.reader, [(at.clone(), offset)])).await
    }
}
