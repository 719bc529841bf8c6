//! Generates changes of the cluster's defaults, some of which no topic or not every topic takes.

use proptest::prelude::*;
use proptest::sample::select;

use crate::command::CatalogCommand;

const SETTINGS: [(&str, &str); 8] = [
    ("retention.ms", "5"),
    ("retention.ms", "-1"),
    ("cleanup.policy", "compact"),
    ("local.retention.ms", "9"),
    ("min.insync.replicas", "2"),
    ("min.insync.replicas", "3"),
    ("flush.ms", "1"),
    ("read.only", "true"),
];

pub(super) fn command() -> impl Strategy<Value = CatalogCommand> {
    let op = (select(&SETTINGS[..]), prop::bool::weighted(0.8))
        .prop_map(|((key, value), is_set)| (key.to_owned(), is_set.then(|| value.to_owned())));
    prop::collection::vec(op, 0..3).prop_map(|ops| CatalogCommand::AlterTopicDefaults { ops })
}
