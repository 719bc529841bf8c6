//! Reports a change of access control, with the nodes that have not confirmed it.

use serde_json::Value;

use crate::admin::AccessChanged;
use crate::cli::exit::{Exit, Failure};
use crate::cli::output::{Output, listed};

/// Writes `text`, or the object `json` with the key `unconfirmed_nodes`.
pub(super) fn report(
    out: &mut Output,
    changed: &AccessChanged,
    mut json: Value,
    text: &str,
) -> Result<Exit, Failure> {
    let nodes = &changed.unconfirmed_nodes;
    json["unconfirmed_nodes"] = nodes.clone().into();
    out.either(&json, |_| text.to_owned())?;
    if !nodes.is_empty() {
        print_note!(
            "The change is stored, but these nodes have not confirmed it: {}. One that is down applies \
             it before it serves again; one that is cut off keeps the old rights, so stop it.",
            listed(nodes)
        );
    }
    Ok(Exit::Done)
}
