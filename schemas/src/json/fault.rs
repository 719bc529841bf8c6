//! Picks from `boon`'s tree of errors the one that says most, with its place and its keyword.

use boon::{ErrorKind, InstanceToken, ValidationError};

use super::compare::{JsonStep, path_text};
use super::graph::JsonPart;
use super::number::JsonNumber;
use super::text::shortened;
use crate::model::SchemaError;

/// None if `boon` was mistaken.
pub(super) fn explain(root: JsonPart<'_>, error: &ValidationError<'_, '_>) -> Option<SchemaError> {
    fault(root, error, &[]).map(|fault| SchemaError::new(fault.text))
}

struct JsonFault {
    depth: usize,
    keyword: String,
    text: String,
}

/// `outer` is the path of the error above.
fn fault(
    root: JsonPart<'_>,
    error: &ValidationError<'_, '_>,
    outer: &[JsonStep<'_>],
) -> Option<JsonFault> {
    // A schema's URL ends with `#/$defs/NODE`, and that of a link goes on with `/KEYWORD`.
    let mut url = error.schema_url.split('/').skip_while(|step| *step != "$defs").skip(1);
    let (node, link) = (url.next().and_then(|id| id.parse().ok()), url.next());
    // `boon` counts the items after a tuple from 0.
    let tuple = node.filter(|_| link == Some("items")).map(|id| root.at(id).list("prefixItems"));
    let mut path = outer.to_vec();
    path.extend(error.instance_location.tokens.iter().skip(outer.len()).map(|token| match token {
        InstanceToken::Prop(name) => JsonStep::Property(name),
        InstanceToken::Item(index) => JsonStep::Item(index + tuple.map_or(0, <[_]>::len)),
    }));
    let mut causes = error.causes.iter().map(|cause| fault(root, cause, &path));
    let mut keyword = error.kind.keyword_path().map(|path| path.keyword).or(link);
    let why = match &error.kind {
        ErrorKind::Schema { .. }
        | ErrorKind::Group
        | ErrorKind::Reference { .. }
        | ErrorKind::AllOf
            if !error.causes.is_empty() =>
        {
            return causes.find_map(|cause| cause);
        }
        ErrorKind::AnyOf | ErrorKind::OneOf(None) => {
            let counts = error.causes.iter().map(|cause| cause.causes.len());
            let mut near: Vec<_> =
                causes.collect::<Option<Vec<_>>>()?.into_iter().zip(counts).collect();
            near.retain(|(fault, _)| fault.keyword != "type" || fault.depth > path.len());
            near.sort_by_key(|(fault, count)| {
                (*count, matches!(&*fault.keyword, "const" | "enum"))
            });
            match near.as_slice() {
                [] => "no branch has the type of this value".to_owned(),
                [_] => return near.pop().map(|(fault, _)| fault),
                [(nearest, _), ..] => format!("no branch fits; in the nearest, {}", nearest.text),
            }
        }
        // It divides in floating point, where 19.99 is no multiple of 0.01.
        ErrorKind::MultipleOf { got, want } if exact(got).is_multiple_of(&exact(want)) => {
            return None;
        }
        ErrorKind::FalseSchema => "no value is allowed here".to_owned(),
        ErrorKind::Not => {
            keyword = Some("not");
            "the value is one of those that it excludes".to_owned()
        }
        ErrorKind::Pattern { got, want } => {
            format!("{:?} does not match `{}`", shortened(got), shortened(want))
        }
        other => shortened(&other.to_string()),
    };
    // `boon` misspells this one.
    let keyword = match error.kind {
        ErrorKind::AdditionalProperties { .. } => "additionalProperties".to_owned(),
        _ => keyword.unwrap_or("false").to_owned(),
    };
    let text = format!("{} fails `{keyword}`: {why}", path_text(&path));
    Some(JsonFault { depth: path.len(), keyword, text })
}

fn exact(number: &serde_json::Number) -> JsonNumber {
    JsonNumber::of(&number.to_string())
}
