//! The arguments `--as` and `--prefix`, which stand for a ready-made set of ACLs.

use clap::{Args, ValueEnum};
use waymark_client_core::Grant;

use crate::exit::Failure;

/// The arguments that name resources one by one.
pub(super) const RESOURCES: [&str; 7] = [
    "topic",
    "group",
    "transactional_id",
    "cluster",
    "cluster_operations",
    "acls",
    "all_resources",
];

#[derive(Debug, Clone, Copy, ValueEnum)]
enum GrantKind {
    /// Creates and writes topics, registers their schemas, and uses transactional ids
    Producer,
    /// Reads topics and their schemas, in groups
    Consumer,
    /// Does everything within the prefix, and changes its ACLs
    Owner,
    /// Drains, moves and upgrades, and reads no record; it has no prefix
    Operator,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct GrantArguments {
    /// A ready-made set of ACLs, in place of operations and resources
    #[arg(long = "as", value_name = "KIND", conflicts_with_all = RESOURCES, conflicts_with = "operations")]
    kind: Option<GrantKind>,
    /// The beginning of the names of its topics, groups and transactional ids
    #[arg(long, value_name = "PREFIX", requires = "kind", conflicts_with_all = RESOURCES)]
    prefix: Option<String>,
}

impl GrantArguments {
    pub(super) fn chosen(&self) -> Result<Option<Grant>, Failure> {
        let prefix =
            self.prefix.as_deref().map(|text| text.strip_suffix('*').unwrap_or(text).to_owned());
        Ok(Some(match (self.kind, prefix) {
            (None, None) => return Ok(None),
            (None, Some(_)) => return Err(Failure::unusable("--prefix needs --as")),
            (Some(GrantKind::Operator), None) => Grant::Operator,
            (Some(GrantKind::Operator), Some(_)) => {
                return Err(Failure::unusable(
                    "an operator works on the whole cluster: leave --prefix out",
                ));
            }
            (Some(GrantKind::Producer), Some(prefix)) if !prefix.is_empty() => {
                Grant::Producer(prefix)
            }
            (Some(GrantKind::Consumer), Some(prefix)) if !prefix.is_empty() => {
                Grant::Consumer(prefix)
            }
            (Some(GrantKind::Owner), Some(prefix)) if !prefix.is_empty() => Grant::Owner(prefix),
            (Some(_), _) => {
                return Err(Failure::unusable(
                    "--as needs the beginning of the names, as in --prefix payments-",
                ));
            }
        }))
    }
}
