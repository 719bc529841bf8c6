//! Caches finished runs so that an interrupted batch can resume: one line per run, one file per
//! build of the simulation. A different build reruns everything.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::binary;
use crate::mutants::{Detection, Mutant};
use crate::outcome::Outcome;
use crate::plan::Plan;

/// The results of finished runs.
#[derive(Debug)]
pub struct RunCache {
    /// Outcomes by run arguments.
    before: BTreeMap<String, Outcome>,
    /// The planted bugs that were tried, by their names, with the detection if there was one.
    tried: BTreeMap<String, Option<Detection>>,
    /// The id of the build that produced the results.
    build: String,
    notes: Option<Mutex<File>>,
}

impl RunCache {
    /// Opens this build's cache. If the file is not writable, new results are not saved.
    #[must_use]
    pub fn open() -> Self {
        Self::at(&notes_of_this_build())
    }

    /// Opens the cache at `path`.
    pub(crate) fn at(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap_or_default();
        let before = text.lines().filter_map(one).collect();
        let tried = text.lines().filter_map(one_tried).collect();
        if let Some(folder) = path.parent() {
            // A failure here surfaces when the file is opened.
            let _ = fs::create_dir_all(folder);
        }
        let notes = OpenOptions::new().create(true).append(true).open(path);
        let build = path.file_stem().map(|stem| stem.to_string_lossy().into_owned());
        let build = build.unwrap_or_default();
        Self { before, tried, build, notes: notes.ok().map(Mutex::new) }
    }

    /// Returns the build's id, which is the checksum of its binary.
    #[must_use]
    pub fn build(&self) -> &str {
        &self.build
    }

    /// Returns the arguments and latest outcome of every cached run.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Outcome)> {
        self.before.iter().map(|(plan, outcome)| (plan.as_str(), outcome))
    }

    /// Returns the cached outcome if the run passed. Failed runs must be rerun.
    #[must_use]
    pub fn outcome_of(&self, plan: &Plan) -> Option<Outcome> {
        self.before.get(&plan.arguments().join(" ")).filter(|outcome| outcome.held()).cloned()
    }

    /// Returns the cached detection of a planted bug.
    #[must_use]
    pub fn found(&self, mutant: &Mutant) -> Option<&Detection> {
        self.tried.get(mutant.name)?.as_ref()
    }

    /// Returns whether this build has looked for a planted bug, with or without success.
    #[must_use]
    pub fn has_tried(&self, mutant: &Mutant) -> bool {
        self.tried.contains_key(mutant.name)
    }

    /// Records a finished run.
    pub fn record(&self, plan: &Plan, outcome: &Outcome) {
        self.write(&json!({ "plan": plan.arguments().join(" "), "outcome": outcome.to_json() }));
    }

    /// Records the result of the search for a planted bug.
    pub fn record_search(&self, mutant: &Mutant, found: Option<&Detection>) {
        let (seed, seeds) = found.map(|found| (found.seed, found.seeds)).unzip();
        self.write(&json!({ "planted": mutant.name, "seed": seed, "seeds": seeds }));
    }

    fn write(&self, line: &Value) {
        let Some(notes) = &self.notes else { return };
        let mut notes = notes.lock();
        // If the write fails, the run is simply repeated.
        let _ = writeln!(notes, "{line}");
    }
}

fn one(line: &str) -> Option<(String, Outcome)> {
    let value: Value = serde_json::from_str(line).ok()?;
    Some((value["plan"].as_str()?.to_owned(), Outcome::from_json(&value["outcome"])?))
}

fn one_tried(line: &str) -> Option<(String, Option<Detection>)> {
    let value: Value = serde_json::from_str(line).ok()?;
    let numbers = value["seed"].as_u64().zip(value["seeds"].as_u64());
    let found = numbers.map(|(seed, seeds)| Detection { seed, seeds });
    Some((value["planted"].as_str()?.to_owned(), found))
}

/// Returns the cache path: next to the binary, named after its checksum.
fn notes_of_this_build() -> PathBuf {
    let binary = binary::path("sim");
    let sum = fs::read(&binary).map_or(0, |bytes| crc32c::crc32c(&bytes));
    binary.with_file_name("sim-runs").join(format!("{sum:08x}.jsonl"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenarios::profile::Profile;

    #[test]
    fn a_run_that_held_is_remembered_and_one_that_failed_is_run_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("runs/notes.jsonl");
        let (held, failed) = (Plan::new(Profile::Calm, 1), Plan::new(Profile::Calm, 2));
        let outcome = Outcome { acknowledged: 9, ..Outcome::default() };
        let broken = Outcome { broken: Some("a panic".to_owned()), ..Outcome::default() };
        let done = RunCache::at(&path);
        done.record(&held, &outcome);
        done.record(&failed, &broken);
        let [bug, missed, untried] = [0, 1, 2].map(|index| &crate::mutants::TABLE[index]);
        let found = Detection { seed: 3, seeds: 2 };
        done.record_search(bug, Some(&found));
        done.record_search(missed, None);
        let done = RunCache::at(&path);
        assert_eq!(done.found(bug), Some(&found));
        assert_eq!(done.found(missed), None);
        assert!(done.has_tried(missed) && !done.has_tried(untried));
        assert_eq!(done.outcome_of(&held), Some(outcome));
        assert_eq!(done.outcome_of(&failed), None);
    }
}
