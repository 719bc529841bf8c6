//! Printing records and committing what was printed, whoever chose the partitions. Never chooses
//! any.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::super::Context;
use super::super::exit::{Exit, Failure};
use super::super::format::JsonRecord;
use super::arguments::ConsumeArguments;
use crate::consumer::Consumer;
use crate::error::{Error, ErrorCode};
use crate::record::{ConsumerRecord, OffsetAndMetadata, TopicPartition};

/// How long one look for records waits before it looks at the end and the clock.
const LOOK: Duration = Duration::from_millis(200);
/// Bytes that are handed on at once: as much as a pipe holds, so that little is printed twice when
/// its reader stops reading.
const HANDED_ON: usize = 64 << 10;
/// How long whoever reads the output may still take for the last lines: one that reads at all needs
/// less.
const LAST_LINES: Duration = Duration::from_millis(500);
/// How often offsets are committed while records come.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// How long the last commit may take, and a member's leaving.
pub(super) const LAST_COMMIT: Duration = Duration::from_secs(8);

pub(super) type PrintedOffsets = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// The places after the last printed records, of partitions with something to commit.
#[derive(Debug, Clone, Default)]
pub(super) struct Printed(Arc<Mutex<PrintedOffsets>>);

impl Printed {
    fn note(&self, offsets: PrintedOffsets) {
        self.0.lock().extend(offsets);
    }

    fn any(&self) -> bool {
        !self.0.lock().is_empty()
    }

    fn take_all(&self) -> PrintedOffsets {
        std::mem::take(&mut *self.0.lock())
    }

    /// Takes out what is known of these partitions.
    pub(super) fn take<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> PrintedOffsets {
        let mut all = self.0.lock();
        partitions.into_iter().filter_map(|at| all.remove_entry(at)).collect()
    }
}

/// One run of `consume`.
#[derive(Debug)]
pub(super) struct Reader {
    pub(super) consumer: Consumer,
    arguments: ConsumeArguments,
    /// Where to stop; used with --exit-at-end only.
    ends: Vec<(TopicPartition, i64)>,
    count: u64,
    pub(super) printed: Printed,
    /// When what was printed is committed next.
    commit_at: Instant,
}

impl Reader {
    pub(super) fn new(
        consumer: Consumer,
        arguments: ConsumeArguments,
        ends: Vec<(TopicPartition, i64)>,
    ) -> Self {
        let commit_at = Instant::now() + COMMIT_EVERY;
        Self { consumer, arguments, ends, count: 0, printed: Printed::default(), commit_at }
    }

    pub(super) async fn read(&mut self, context: &mut Context<'_>) -> Result<(), Failure> {
        let abandoned = context.out.abandoned();
        tokio::pin!(abandoned);
        while !self.is_finished() {
            let records = tokio::select! {
                records = self.consumer.poll(LOOK) => records?,
                () = &mut abandoned => return Err(Failure::from(io::Error::from(ErrorKind::BrokenPipe))),
                () = context.interrupt.cancelled() => return Ok(()),
            };
            self.print_notices();
            let mut next = PrintedOffsets::new();
            for record in &records {
                if self.is_enough() || !self.wants(record) {
                    continue;
                }
                print(&self.arguments, record, context)?;
                self.count += 1;
                next.insert(record.topic_partition(), record.next_position());
                if context.out.gathered().len() >= HANDED_ON
                    && !self.flush(&mut next, context).await?
                {
                    return Ok(());
                }
            }
            if !self.flush(&mut next, context).await? {
                return Ok(());
            }
        }
        self.print_notices();
        Ok(())
    }

    /// A reader that is no member has no listener to print them.
    fn print_notices(&self) {
        for notice in self.consumer.take_notices() {
            print_note!("{notice}");
        }
    }

    /// Hands on what is gathered, after which it counts as printed. While whoever reads it takes
    /// their time, what was printed before is committed. `false`: the command was asked to end
    /// before it was all read.
    async fn flush(
        &mut self,
        next: &mut PrintedOffsets,
        context: &mut Context<'_>,
    ) -> Result<bool, Failure> {
        {
            let written = context.out.flush_async();
            tokio::pin!(written);
            loop {
                tokio::select! {
                    biased;
                    written = &mut written => break written?,
                    () = context.interrupt.cancelled() => match timeout(LAST_LINES, &mut written).await {
                        Ok(written) => break written?,
                        Err(_) => return Ok(false),
                    },
                    () = sleep_until(self.commit_at), if self.printed.any() => {
                        self.commit().await?;
                    }
                }
            }
        }
        if self.arguments.commits() {
            self.printed.note(std::mem::take(next));
            if Instant::now() >= self.commit_at {
                self.commit().await?;
            }
        }
        Ok(true)
    }

    /// The consumer hands out some more than --count asks for.
    fn is_enough(&self) -> bool {
        self.arguments.count.is_some_and(|count| self.count >= count)
    }

    /// And records past the end as it was.
    fn wants(&self, record: &ConsumerRecord) -> bool {
        let here =
            |at: &TopicPartition| at.partition == record.partition && *at.topic == *record.topic;
        !self.arguments.exit_at_end
            || self.ends.iter().any(|(at, end)| here(at) && record.offset < *end)
    }

    fn is_finished(&self) -> bool {
        self.is_enough() || (self.arguments.exit_at_end && self.is_at_end())
    }

    /// All partitions that are ours now have been read to their end. Before there are any, nothing
    /// is at its end.
    fn is_at_end(&self) -> bool {
        if self.consumer.is_starting() {
            return false;
        }
        let mut ours = 0;
        for (at, end) in &self.ends {
            // What is not ours any more, or not yet, is for another member to read.
            let Ok(position) = self.consumer.position(at.clone()) else { continue };
            if position < *end {
                return false;
            }
            ours += 1;
        }
        ours > 0
    }

    async fn commit(&mut self) -> Result<(), Failure> {
        self.commit_at = Instant::now() + COMMIT_EVERY;
        let offsets = self.printed.take_all();
        if offsets.is_empty() {
            return Ok(());
        }
        match self.consumer.commit_offsets(offsets).await {
            // Another member prints these records again; the others go on.
            Err(error @ (Error::PartitionLost { .. } | Error::MemberFenced { .. })) => {
                if !self.arguments.quiet {
                    print_note!("not committed: {error}");
                }
                Ok(())
            }
            // A deleted topic does not end the reading of the others.
            Err(error)
                if self.arguments.pattern.is_some() && error.is(ErrorCode::TopicNotFound) =>
            {
                print_note!("not committed: {error}");
                Ok(())
            }
            outcome => Ok(outcome?),
        }
    }

    pub(super) async fn commit_last(&mut self) -> Result<(), Failure> {
        match timeout(LAST_COMMIT, self.commit()).await {
            Ok(outcome) => outcome,
            Err(_) => Err(Failure::new(
                Exit::Unreachable,
                "offsets of the last records were not committed in time; they will be printed again",
            )),
        }
    }
}

/// Stopped by the user or finished by itself.
pub(super) fn ended(context: &Context<'_>) -> Result<Exit, Failure> {
    if context.interrupt.is_cancelled() { Err(Failure::interrupted()) } else { Ok(Exit::Done) }
}

fn print(
    arguments: &ConsumeArguments,
    record: &ConsumerRecord,
    context: &mut Context<'_>,
) -> Result<(), Failure> {
    let json = context.out.is_json();
    let gathered = context.out.gathered();
    if json {
        serde_json::to_writer(&mut *gathered, &JsonRecord::from(record))
            .map_err(io::Error::from)?;
        gathered.push(b'\n');
    } else {
        arguments.format.write(record, gathered);
    }
    Ok(())
}
