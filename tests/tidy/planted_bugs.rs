//! Keeps planted bugs few. Each one is a branch in the product, so it must prove a checker: one of
//! the simulation's, or one that is listed here. A rule that a test asserts directly needs none.

use std::collections::BTreeSet;

use crate::source::{Finding, RustFile};

/// The simulation's table of planted bugs.
const TABLE: &str = "tests/harness/src/mutants/table.rs";

/// The planted bugs that the table lacks, each with the reason why it stays.
const EXCEPTIONS: [(&str, &str); 11] = [
    ("failed-cut-forgotten", "the only proof of the search over failed checkpoints (G1)"),
    ("superseded-ignored", "the only proof of the property test of commits (G4)"),
    ("fetch-ignores-credit", "the only proof of the model of a fetch stream's credit (G8)"),
    ("linked-files-stay-open", "the test of the bound on open journal files compares with it (G8)"),
    ("default-not-needed", "the only proof of the random test of Avro's compatibility (G11)"),
    ("coordinates-without-quorum", "proves the cluster test of a coordinator that is cut off"),
    ("lookup-skips-the-election", "proves the cluster test of a lookup during an election"),
    ("follower-serves-without-leader", "proves the cluster test of a follower that is cut off"),
    ("handed-over-is-forgotten", "proves the cluster test of a leadership transfer"),
    ("refuses-by-stale-catalog", "proves the cluster test of a node whose catalog lags"),
    ("waiting-member-expires", "proves the cluster test of a member that waits in a rebalance"),
];

/// Checks that every planted bug is in the table or an exception, and that every exception is used.
pub(crate) fn check(files: &[RustFile]) -> Vec<Finding> {
    check_with(files, &EXCEPTIONS.map(|(name, _)| name))
}

fn check_with(files: &[RustFile], exceptions: &[&str]) -> Vec<Finding> {
    let listed: BTreeSet<&str> = files
        .iter()
        .filter(|file| file.path() == TABLE)
        .flat_map(|file| file.strings.iter().map(|(_, text)| text.as_str()))
        .collect();
    let mut planted = BTreeSet::new();
    let mut findings = Vec::new();
    for file in files {
        for (offset, name) in switches(file) {
            planted.insert(name);
            if !listed.contains(name) && !exceptions.contains(&name) {
                let cure = format!(
                    "planted bug {name:?} is not in {TABLE}: add it, or assert the rule in a test \
                     and remove the bug"
                );
                findings.push(file.finding(offset, cure));
            }
        }
    }
    for name in exceptions {
        if listed.contains(name) || !planted.contains(name) || !is_named_by_a_test(files, name) {
            let cure = format!(
                "exception {name:?} is in the table, has no switch or has no test: remove it"
            );
            findings.push(Finding { path: file!().to_owned(), line: 1, cure });
        }
    }
    findings
}

/// Returns the offset and the name of each switch outside tests, in whichever crate.
fn switches(file: &RustFile) -> impl Iterator<Item = (usize, &str)> {
    let calls = file.words("planted").filter(|offset| file.code[*offset..].starts_with("planted!"));
    calls.filter(|offset| !file.is_test(*offset)).filter_map(|offset| {
        let (_, name) = file.strings.iter().find(|(at, _)| *at > offset)?;
        Some((offset, name.as_str()))
    })
}

fn is_named_by_a_test(files: &[RustFile], name: &str) -> bool {
    files.iter().any(|file| file.strings.iter().any(|(at, text)| text == name && file.is_test(*at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SWITCH: &str = "if mutants::planted!(\"x-y\") {}";

    fn found(files: &[(&str, &str)], exceptions: &[&str]) -> usize {
        let files = Vec::from_iter(files.iter().map(|(path, text)| RustFile::new(path, text)));
        check_with(&files, exceptions).len()
    }

    #[test]
    fn a_planted_bug_that_only_a_unit_test_names_is_found() {
        let test = ("node/src/tests/a.rs", "plant(\"x-y\")");
        for path in ["node/src/a.rs", "client/mirror/src/a.rs", "schemas/src/a.rs"] {
            assert_eq!(found(&[(path, SWITCH), test], &[]), 1, "{path}");
            assert_eq!(found(&[(path, SWITCH), test], &["x-y"]), 0, "{path}");
            assert_eq!(found(&[(path, SWITCH), (TABLE, "mutant(\"x-y\")")], &[]), 0, "{path}");
        }
    }

    #[test]
    fn an_exception_that_is_not_needed_is_found() {
        let product = ("node/src/a.rs", SWITCH);
        let test = ("tests/tests/a.rs", "plant(\"x-y\")");
        assert_eq!(found(&[product], &["x-y"]), 1, "it has no test");
        assert_eq!(found(&[test], &["x-y"]), 1, "it has no switch");
        assert_eq!(found(&[product, test, (TABLE, "mutant(\"x-y\")")], &["x-y"]), 1);
    }
}
