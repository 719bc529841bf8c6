//! Chooses the change that a full history drops, so that a flood displaces only its own kind.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{
    AccessRow, AccessState, AuditRecord, AuditTopic, HISTORY, HistoryBatch, HistoryPosition,
};

/// The longest action, in bytes.
const LONGEST_ACTION: usize = 32;

/// Returns the kind of a change: the first two words of its text, such as `delete topic`, and an
/// article between them. The history depends on it, so its results must never change.
#[must_use]
pub fn action_of(change: &str) -> &str {
    let is_plain = |byte: &u8| byte.is_ascii_alphabetic() || *byte == b' ';
    let plain = change.bytes().take(LONGEST_ACTION).take_while(is_plain).count();
    let words = change.get(..plain).unwrap_or_default().split_inclusive(' ');
    let has_article = matches!(words.clone().nth(1), Some("a " | "the "));
    let end: usize = words.take(2 + usize::from(has_article)).map(str::len).sum();
    change.get(..end).unwrap_or_default().trim_end()
}

/// Returns the most frequent key with its first number. Of equally frequent ones, the oldest.
fn most_frequent<'a>(keys: impl Iterator<Item = (&'a str, u64)>) -> Option<(&'a str, u64)> {
    let mut counts: BTreeMap<&str, (usize, Reverse<u64>)> = BTreeMap::new();
    for (key, number) in keys {
        counts.entry(key).or_insert((0, Reverse(number))).0 += 1;
    }
    let (key, (_, Reverse(first))) = counts.into_iter().max_by_key(|(_, rank)| *rank)?;
    Some((key, first))
}

impl AccessState {
    /// Returns the number of the change that makes room for the next: the oldest of the busiest
    /// principal's most frequent action. The newer half always stays, or principals that are long
    /// gone would leave no room for those of today.
    fn next_displaced(&self) -> Option<u64> {
        if self.history.len() < HISTORY {
            return None;
        }
        let older = || self.history.iter().take(HISTORY / 2);
        let principals = older().map(|(number, record)| (record.principal.as_str(), *number));
        let (busiest, _) = most_frequent(principals)?;
        let own = older().filter(|(_, record)| record.principal == busiest);
        let actions = own.map(|(number, record)| (action_of(&record.change), *number));
        most_frequent(actions).map(|(_, first)| first)
    }

    /// Appends a record to the history, at the cost of the busiest principal. If its change has
    /// created the audit topic, the copy begins with the oldest change that stays.
    pub(crate) fn record_fairly(&mut self, record: AuditRecord, had_audit_topic: bool) {
        if let Some(number) = self.next_displaced() {
            self.history.remove(&number);
            self.dirty.insert(AccessRow::Record(number));
        }
        self.record(record);
        if !had_audit_topic && let Some(topic) = self.audit_topic {
            let number = self.history.keys().next().copied().unwrap_or(1);
            let start = HistoryPosition { number, part: 0 };
            let batch = HistoryBatch { offset: 0, from: start, to: start };
            self.set_audit_topic(Some(AuditTopic { batch, ..topic }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_has_no_name_in_it() {
        for (change, action) in [
            ("delete topic orders", "delete topic"),
            ("delete the records of orders/0 below 5", "delete the records"),
            ("add ACL: allow", "add ACL"),
            ("give \"Role:ü\" to", "give"),
            ("ü", ""),
        ] {
            assert_eq!(action_of(change), action);
        }
    }
}
