//! The events of one node that wait for the audit topic. It merges repeats, keeps the budgets, and
//! counts whatever it drops. Never waits, and never reads a clock.

use std::collections::{BTreeMap, VecDeque};

use tokio::time::Instant;

use super::json::JsonFields;

/// The most bytes of changes that wait.
const QUEUE_BYTES: usize = 16 << 20;
/// The bytes of a record beside its own fields: its time, its count, its node and its cluster.
const RECORD_OVERHEAD: usize = 128;
/// One source may take this part of a budget, so that its flood hides nobody else.
const SOURCES_OF_A_BUDGET: usize = 4;
/// The last quarter of a class's room is for sources with fewer waiting bytes than this.
const QUIET_BYTES: usize = 32 << 10;
/// The bytes of changes or first uses that one source may record at once.
const BURST_BYTES: usize = 4 << 20;
/// The part of that which each window gives back. It bounds what a flood costs the topic.
const REFILL_BYTES: usize = 256 << 10;
/// The most sources with such a budget of their own. Further ones share one.
const MOST_SOURCES: usize = 20_000;
/// The most waiting gaps that name their source. All must fit one batch.
const MOST_NAMED_GAPS: usize = 64;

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

    /// Returns the most bytes of its events that wait.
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
            Self::Refusal => 128 << 10,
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
    /// `retention.bytes` has removed records before their time.
    TopicFull,
}

impl GapCause {
    pub(super) const ALL: [Self; 5] =
        [Self::Budget, Self::QueueFull, Self::HistoryFull, Self::LogTruncated, Self::TopicFull];

    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Budget => "budget",
            Self::QueueFull => "queue_full",
            Self::HistoryFull => "history_full",
            Self::LogTruncated => "log_truncated",
            Self::TopicFull => "topic_full",
        }
    }

    pub(super) fn gap_of(self, class: EventClass) -> JsonFields {
        // Retention removes records of every class.
        let missing = if self == Self::TopicFull { "records" } else { class.word() };
        JsonFields::of_type("gap").with("cause", self.word()).with("missing", missing)
    }
}

/// Who causes events, and by which kind of call. The default stands for the node, or for anybody.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AuditSource {
    /// A principal, or the address of a caller that has none.
    caller: String,
    action: String,
}

impl AuditSource {
    pub(super) fn new(caller: &str, action: &str) -> Self {
        Self { caller: caller.to_owned(), action: action.to_owned() }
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
    repeats: BTreeMap<u64, (AuditSource, AuditEvent)>,
    spent: usize,
    spent_by_source: BTreeMap<String, usize>,
    over_budget: u64,
}

/// What one source has used of its budget.
#[derive(Debug, Default)]
struct SourceBudget {
    spent: usize,
    /// The events that it has lost in this window.
    dropped: u64,
}

/// The bytes that wait of one class.
#[derive(Debug, Default)]
struct BytesOfClass {
    total: usize,
    by_source: BTreeMap<AuditSource, usize>,
}

#[derive(Debug, Default)]
pub(super) struct EventQueue {
    waiting: VecDeque<(EventClass, AuditSource, AuditEvent)>,
    bytes: BTreeMap<EventClass, BytesOfClass>,
    windows: BTreeMap<EventClass, MergeWindow>,
    budgets: BTreeMap<(EventClass, AuditSource), SourceBudget>,
    /// The gaps that have no record yet.
    gaps: BTreeMap<(GapCause, EventClass, AuditSource), u64>,
    /// All missing records, for the metrics.
    pub(super) missing: BTreeMap<GapCause, u64>,
}

impl EventQueue {
    /// Queues an event that is never merged, if its source has the budget.
    pub(super) fn push(&mut self, class: EventClass, source: AuditSource, event: AuditEvent) {
        let mut key = (class, source.clone());
        if self.budgets.len() >= MOST_SOURCES && !self.budgets.contains_key(&key) {
            key.1 = AuditSource::default();
        }
        let budget = self.budgets.entry(key).or_default();
        if budget.spent < BURST_BYTES {
            budget.spent += event.bytes();
            return self.enqueue(class, source, event);
        }
        budget.dropped += 1;
        // The first loss shows at once. A gap for each of the others would be a flood itself.
        if budget.dropped == 1 {
            self.note_gap_of(GapCause::Budget, class, source, 1);
        }
    }

    fn enqueue(&mut self, class: EventClass, source: AuditSource, event: AuditEvent) {
        let bytes = self.bytes.entry(class).or_default();
        let own = bytes.by_source.get(&source).copied().unwrap_or(0);
        let room = if own < QUIET_BYTES { class.room() } else { class.room() / 4 * 3 };
        if bytes.total + event.bytes() > room {
            return self.note_gap_of(GapCause::QueueFull, class, source, event.count);
        }
        bytes.total += event.bytes();
        bytes.by_source.insert(source.clone(), own + event.bytes());
        self.waiting.push_back((class, source, event));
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
        if let Some((_, repeated)) = window.repeats.get_mut(&fingerprint) {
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
        let source = AuditSource::new(source, "");
        let repeated = AuditEvent { count: 0, ..event.clone() };
        window.repeats.insert(fingerprint, (source.clone(), repeated));
        self.enqueue(class, source, event);
    }

    /// Queues the counts of this window, and renews the budgets.
    pub(super) fn end_window(&mut self) {
        for (class, window) in std::mem::take(&mut self.windows) {
            for (source, repeated) in window.repeats.into_values() {
                if repeated.count > 0 {
                    self.enqueue(class, source, repeated);
                }
            }
            self.note_gap(GapCause::Budget, class, window.over_budget);
        }
        for ((class, source), budget) in std::mem::take(&mut self.budgets) {
            if let Some(spent) = budget.spent.checked_sub(REFILL_BYTES) {
                self.budgets.insert((class, source.clone()), SourceBudget { spent, dropped: 0 });
            }
            self.note_gap_of(GapCause::Budget, class, source, budget.dropped.saturating_sub(1));
        }
    }

    pub(super) fn note_gap(&mut self, cause: GapCause, class: EventClass, count: u64) {
        self.note_gap_of(cause, class, AuditSource::default(), count);
    }

    fn note_gap_of(&mut self, cause: GapCause, class: EventClass, source: AuditSource, count: u64) {
        if count > 0 {
            let mut key = (cause, class, source);
            if self.gaps.len() >= MOST_NAMED_GAPS && !self.gaps.contains_key(&key) {
                key.2 = AuditSource::default();
            }
            *self.gaps.entry(key).or_default() += count;
            *self.missing.entry(cause).or_default() += count;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.gaps.is_empty()
    }

    /// Takes the gaps, and the oldest events until they have about `bytes`.
    pub(super) fn take(&mut self, mut bytes: usize, now: Instant) -> Vec<AuditEvent> {
        let mut taken = Vec::new();
        for ((cause, class, source), count) in std::mem::take(&mut self.gaps) {
            let fields = cause.gap_of(class).with_text("source", Some(source.caller));
            let fields = fields.with_text("action", Some(source.action));
            taken.push(AuditEvent { fields, at: now, count });
        }
        while bytes > 0
            && let Some((class, source, event)) = self.waiting.pop_front()
        {
            let waiting = self.bytes.entry(class).or_default();
            waiting.total -= event.bytes();
            let own = waiting.by_source.remove(&source).unwrap_or(0);
            if own > event.bytes() {
                waiting.by_source.insert(source, own - event.bytes());
            }
            bytes = bytes.saturating_sub(event.bytes());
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
    }

    #[test]
    fn a_flood_of_one_source_hides_no_other() {
        let mut queue = EventQueue::default();
        (0..5_000).for_each(|number| refuse(&mut queue, "flood", number));
        let before = queue.waiting.len();
        (0..3).for_each(|_| refuse(&mut queue, "other", 5_000));
        assert_eq!(queue.waiting.len(), before + 1);
        queue.end_window();
        assert_eq!(queue.waiting.back().map(|(.., repeats)| repeats.count), Some(2));
    }

    /// Returns whether the queue takes an event of 100 kB.
    fn takes(queue: &mut EventQueue, class: EventClass, caller: &str, action: &str) -> bool {
        let fields = JsonFields::of_type("change").with("change", "t".repeat(100_000));
        let before = queue.waiting.len();
        let event = AuditEvent { fields, at: Instant::now(), count: 1 };
        queue.push(class, AuditSource::new(caller, action), event);
        queue.waiting.len() > before
    }

    #[test]
    fn a_full_queue_counts_what_it_drops_and_keeps_room_for_quiet_sources() {
        let mut queue = EventQueue::default();
        for action in ["a", "b", "c", "d", "e"].repeat(40) {
            takes(&mut queue, EventClass::Change, "flood", action);
        }
        assert_eq!(queue.missing[&GapCause::QueueFull], 200 - queue.waiting.len() as u64);
        assert!(takes(&mut queue, EventClass::Change, "flood", "delete group"));
        assert!(takes(&mut queue, EventClass::Change, "other", "a"));
        assert!(takes(&mut queue, EventClass::Use, "other", "read"));
        assert!(matches!(written(&mut queue), (bytes, 203) if bytes <= QUEUE_BYTES));
        assert!(queue.is_empty());
        assert!(queue.bytes.values().all(|bytes| bytes.total == 0 && bytes.by_source.is_empty()));
    }

    #[test]
    fn a_lasting_flood_of_changes_gets_only_the_refill_and_each_is_counted() {
        let mut queue = EventQueue::default();
        for budget in [BURST_BYTES, REFILL_BYTES, REFILL_BYTES] {
            for _ in 0..50 {
                takes(&mut queue, EventClass::Change, "flood", "redrive records");
            }
            assert!(matches!(written(&mut queue), (bytes, 50) if bytes.abs_diff(budget) < 101_000));
        }
    }
}
