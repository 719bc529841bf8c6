//! The events of one node that wait for the audit topic. It merges repeats, keeps the budgets, and
//! counts whatever it drops. Never waits, and never reads a clock.

use std::collections::{BTreeMap, VecDeque};

use tokio::time::Instant;
use waymark_node_base::mutants;

use super::json::JsonFields;

/// The most bytes that wait.
const QUEUE_BYTES: usize = 16 << 20;
/// The bytes of a record beside its own fields: its time, its count, its node and its cluster.
const RECORD_OVERHEAD: usize = 128;
/// One source may take this part of a budget, so that its flood hides nobody else.
const SOURCES_OF_A_BUDGET: usize = 4;

/// The kinds of events, which have separate limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EventClass {
    /// Changes, and the records about the recording itself.
    Change,
    /// First reads and writes.
    Use,
    Login,
    /// Denials and failed logins, which anybody can cause.
    Refusal,
}

impl EventClass {
    fn word(self) -> &'static str {
        match self {
            Self::Change => "changes",
            Self::Use => "reads_and_writes",
            Self::Login => "logins",
            Self::Refusal => "refusals",
        }
    }

    /// Returns the size of the queue beyond which its events are dropped. The rest is kept for
    /// more important ones.
    fn room(self) -> usize {
        match self {
            Self::Change => QUEUE_BYTES,
            Self::Use | Self::Login => QUEUE_BYTES / 2,
            Self::Refusal => QUEUE_BYTES / 4,
        }
    }

    /// Returns the bytes of different events in one window. Their repeats may take as many again.
    fn budget(self) -> usize {
        match self {
            Self::Refusal if !mutants::planted!("audit-refusals-unbounded") => 128 << 10,
            _ => 4 << 20,
        }
    }
}

/// Why the topic lacks records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GapCause {
    Budget,
    QueueFull,
    /// The history has dropped changes before their copy.
    HistoryFull,
    /// The partition has lost its end, with a majority of its disks.
    LogTruncated,
}

impl GapCause {
    pub(super) const ALL: [Self; 4] =
        [Self::Budget, Self::QueueFull, Self::HistoryFull, Self::LogTruncated];

    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Budget => "budget",
            Self::QueueFull => "queue_full",
            Self::HistoryFull => "history_full",
            Self::LogTruncated => "log_truncated",
        }
    }

    pub(super) fn gap_of(self, class: EventClass) -> JsonFields {
        JsonFields::of_type("gap").with("cause", self.word()).with("missing", class.word())
    }
}

/// Something that has happened `count` times, last at `at`.
#[derive(Debug, Clone)]
pub(super) struct AuditEvent {
    pub(super) fields: JsonFields,
    pub(super) at: Instant,
    pub(super) count: u64,
}

impl AuditEvent {
    fn bytes(&self) -> usize {
        self.fields.bytes() + RECORD_OVERHEAD
    }
}

/// The events of one class in the present window.
#[derive(Debug, Default)]
struct MergeWindow {
    /// By fingerprint. Each counts the repeats after its first record.
    repeats: BTreeMap<u64, AuditEvent>,
    spent: usize,
    spent_by_source: BTreeMap<String, usize>,
    over_budget: u64,
}

#[derive(Debug, Default)]
pub(super) struct EventQueue {
    waiting: VecDeque<AuditEvent>,
    bytes: usize,
    windows: BTreeMap<EventClass, MergeWindow>,
    /// The gaps that have no record yet.
    gaps: BTreeMap<(GapCause, EventClass), u64>,
    /// All missing records, for the metrics.
    pub(super) missing: BTreeMap<GapCause, u64>,
}

impl EventQueue {
    pub(super) fn push(&mut self, class: EventClass, event: AuditEvent) {
        if self.bytes + event.bytes() > class.room() {
            return self.note_gap(GapCause::QueueFull, class, event.count);
        }
        self.bytes += event.bytes();
        self.waiting.push_back(event);
    }

    /// Queues the first event of a fingerprint in this window, and counts the others.
    pub(super) fn merge(
        &mut self,
        class: EventClass,
        (source, fingerprint): (&str, u64),
        at: Instant,
        fields: impl FnOnce() -> JsonFields,
    ) {
        let window = self.windows.entry(class).or_default();
        if let Some(repeated) = window.repeats.get_mut(&fingerprint) {
            (repeated.at, repeated.count) = (at, repeated.count + 1);
            return;
        }
        let own = window.spent_by_source.get(source).copied().unwrap_or(0);
        if window.spent >= class.budget() || own >= class.budget() / SOURCES_OF_A_BUDGET {
            window.over_budget += 1;
            return;
        }
        let event = AuditEvent { fields: fields(), at, count: 1 };
        window.spent += event.bytes();
        window.spent_by_source.insert(source.to_owned(), own + event.bytes());
        window.repeats.insert(fingerprint, AuditEvent { count: 0, ..event.clone() });
        self.push(class, event);
    }

    /// Queues the counts of this window, and renews the budgets.
    pub(super) fn end_window(&mut self) {
        for (class, window) in std::mem::take(&mut self.windows) {
            for repeated in window.repeats.into_values().filter(|repeated| repeated.count > 0) {
                self.push(class, repeated);
            }
            self.note_gap(GapCause::Budget, class, window.over_budget);
        }
    }

    pub(super) fn note_gap(&mut self, cause: GapCause, class: EventClass, count: u64) {
        if count > 0 && !mutants::planted!("audit-gap-unrecorded") {
            *self.gaps.entry((cause, class)).or_default() += count;
            *self.missing.entry(cause).or_default() += count;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.gaps.is_empty()
    }

    /// Takes the gaps, and the oldest events until they have about `bytes`.
    pub(super) fn take(&mut self, bytes: usize, now: Instant) -> Vec<AuditEvent> {
        let gap = |((cause, class), count): ((GapCause, EventClass), u64)| AuditEvent {
            fields: cause.gap_of(class),
            at: now,
            count,
        };
        let mut taken: Vec<AuditEvent> =
            std::mem::take(&mut self.gaps).into_iter().map(gap).collect();
        let before = self.bytes;
        while before - self.bytes < bytes
            && let Some(event) = self.waiting.pop_front()
        {
            self.bytes -= event.bytes();
            taken.push(event);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refuse(queue: &mut EventQueue, source: &str, fingerprint: u64) {
        let fields = || JsonFields::of_type("refusal").with("reason", format!("{source:200}"));
        queue.merge(EventClass::Refusal, (source, fingerprint), Instant::now(), fields);
    }

    /// Returns the bytes and the sum of the counts that a window leaves in the topic.
    fn written(queue: &mut EventQueue) -> (usize, u64) {
        queue.end_window();
        let events = queue.take(usize::MAX, Instant::now());
        (events.iter().map(AuditEvent::bytes).sum(), events.iter().map(|event| event.count).sum())
    }

    fn flood() -> (usize, u64) {
        let mut queue = EventQueue::default();
        (0..20_000).for_each(|number| refuse(&mut queue, &(number % 100).to_string(), number / 2));
        written(&mut queue)
    }

    #[test]
    fn a_flood_of_refusals_keeps_its_budget_and_each_is_counted() {
        let budget = 2 * (129 << 10);
        assert!(matches!(flood(), (bytes, 20_000) if bytes <= budget));
        {
            let _bug = mutants::plant("audit-refusals-unbounded");
            assert!(flood().0 > budget);
        }
        let _bug = mutants::plant("audit-gap-unrecorded");
        assert!(flood().1 < 20_000);
    }

    #[test]
    fn a_flood_of_one_source_hides_no_other() {
        let mut queue = EventQueue::default();
        (0..5_000).for_each(|number| refuse(&mut queue, "flood", number));
        let before = queue.waiting.len();
        (0..3).for_each(|_| refuse(&mut queue, "other", 5_000));
        assert_eq!(queue.waiting.len(), before + 1);
        queue.end_window();
        assert_eq!(queue.waiting.back().map(|repeats| repeats.count), Some(2));
    }

    #[test]
    fn a_full_queue_counts_what_it_drops_and_keeps_room_for_changes() {
        let mut queue = EventQueue::default();
        let fields = JsonFields::of_type("read").with("topic", "t".repeat(100_000));
        let event = AuditEvent { fields, at: Instant::now(), count: 1 };
        (0..200).for_each(|_| queue.push(EventClass::Use, event.clone()));
        let before = queue.waiting.len();
        queue.push(EventClass::Change, event);
        assert_eq!(queue.waiting.len(), before + 1);
        assert_eq!(queue.missing[&GapCause::QueueFull], 200 - before as u64);
        assert!(matches!(written(&mut queue), (bytes, 201) if bytes <= QUEUE_BYTES));
        assert!(queue.is_empty() && queue.bytes == 0);
    }
}
