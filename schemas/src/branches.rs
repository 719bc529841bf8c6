//! The names of the branches that a record's JSON leaves open, as that of an Avro union of two
//! records does. They travel beside the JSON, so that the paths of fields do not depend on them.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::model::MAX_RECORD_BYTES;

/// The name of each ambiguous branch, by the JSON Pointer (RFC 6901) of its value.
pub type Branches = BTreeMap<String, String>;

/// JSON has no such numbers, so they are strings.
pub(crate) const NOT_FINITE: [&str; 3] = ["\"NaN\"", "\"Infinity\"", "\"-Infinity\""];

fn pointer_step(key: impl Display) -> String {
    format!("/{}", key.to_string().replace('~', "~0").replace('/', "~1"))
}

/// Gathers names while a record is decoded. A pointer grows on the way out of its value, so a
/// record without an ambiguous branch builds none.
#[derive(Default)]
pub(crate) struct FoundBranches {
    named: Vec<(String, String)>,
    bytes: usize,
}

impl FoundBranches {
    /// Names the branch of the value that has just been decoded.
    pub(crate) fn name(&mut self, branch: &str) {
        self.bytes += branch.len() + size_of::<String>();
        if !self.is_too_large() {
            self.named.push((String::new(), branch.to_owned()));
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.named.len()
    }

    /// Puts the names that were found since [`Self::count`] returned `first` under a key.
    pub(crate) fn nest(&mut self, first: usize, key: impl Display) {
        if first == self.count() {
            return;
        }
        let step = pointer_step(key);
        self.bytes += step.len().saturating_mul(self.count() - first).min(MAX_RECORD_BYTES);
        if !self.is_too_large() {
            self.named[first..].iter_mut().for_each(|(pointer, _)| pointer.insert_str(0, &step));
        }
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.bytes > MAX_RECORD_BYTES
    }

    pub(crate) fn into_branches(self) -> Branches {
        self.named.into_iter().collect()
    }
}

/// The names for one value that is being encoded, and for all values inside it.
#[derive(Clone, Copy, Default)]
pub(crate) struct GivenBranches<'a> {
    pub(crate) own: Option<&'a str>,
    /// Sorted by pointer.
    inside: &'a [(&'a String, &'a String)],
    /// The length of the value's pointer, with which all of those begin.
    prefix_length: usize,
}

impl<'a> GivenBranches<'a> {
    pub(crate) fn of_record(sorted: &'a [(&'a String, &'a String)]) -> Self {
        Self { own: None, inside: sorted, prefix_length: 0 }.after("")
    }

    /// Returns the names for a member or an item.
    pub(crate) fn under(self, key: impl Display) -> Self {
        if self.inside.is_empty() { Self::default() } else { self.after(&pointer_step(key)) }
    }

    fn after(self, step: &str) -> Self {
        let rest = |pointer: &'a str| &pointer[self.prefix_length..];
        let first_from =
            |bound: &str| self.inside.partition_point(|(pointer, _)| rest(pointer) < bound);
        let own = self.inside.get(first_from(step)).filter(|(pointer, _)| rest(pointer) == step);
        // The character after the slash is the zero.
        let inside = &self.inside[first_from(&format!("{step}/"))..first_from(&format!("{step}0"))];
        let prefix_length = self.prefix_length + step.len();
        Self { own: own.map(|(_, name)| name.as_str()), inside, prefix_length }
    }
}
