//! Notices a condition whose field no record has, which is mostly a misspelt name.

use super::condition::Condition;
use super::field::TimesAs;
use super::shown::ShownRecord;

/// The conditions whose fields no record has had so far.
#[derive(Debug)]
pub struct UnseenFields {
    /// Each with whether a record could have had its field.
    conditions: Vec<(Condition, bool)>,
}

impl UnseenFields {
    /// Begins before the first record.
    #[must_use]
    pub fn new(conditions: &[Condition]) -> Self {
        Self { conditions: conditions.iter().map(|one| (one.clone(), false)).collect() }
    }

    /// Takes note of a record. One that is not decoded says nothing of its fields.
    pub fn see(&mut self, record: &ShownRecord) {
        self.conditions.retain_mut(|(condition, is_missed)| {
            *is_missed |= condition.field.problem(record).is_none();
            condition.field.values(record, TimesAs::Numbers).is_empty()
        });
    }

    /// Returns the names that records have lacked, and that none has had.
    #[must_use]
    pub fn names(&self) -> Vec<&str> {
        let missed = self.conditions.iter().filter(|(_, is_missed)| *is_missed);
        let mut names = Vec::from_iter(missed.map(|(condition, _)| condition.name.as_str()));
        names.sort_unstable();
        names.dedup();
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_unseen_from_the_first_record_until_one_has_it() {
        let mut unseen = UnseenFields::new(
            &["a > 1", "b = 1", "b < 5", "key = k"].map(|text| text.parse().unwrap()),
        );
        assert!(unseen.names().is_empty());
        unseen.see(&ShownRecord::plain(None, Some(r#"{"c":1}"#), Vec::new()));
        assert_eq!(unseen.names(), ["a", "b"]);
        unseen.see(&ShownRecord::plain(None, Some(r#"{"a":null}"#), Vec::new()));
        assert_eq!(unseen.names(), ["b"]);
    }
}
