//! The keywords of each draft, and what their values must be.

use std::collections::BTreeSet;

use super::graph::{COMBINING, JsonKeyword, JsonKeywords, TYPES};
use super::number::JsonNumber;
use super::pattern::is_balanced;
use super::text::{JsonKind, JsonTree};

/// A keyword whose value is wrong: the offset, and what it must be.
type JsonChecked<T> = Result<T, (usize, &'static str)>;

#[derive(Clone, Copy)]
pub(super) enum JsonShape {
    Schema,
    Schemas,
    /// One schema, or a list.
    Items,
    SchemasByName,
    Count,
    Number,
    Factor,
    /// Draft 4's way to make a bound exclusive.
    Modifier,
    Flag,
    Annotation,
    Pattern,
    Types,
    Names,
    NamesByName,
    Values,
    Value,
}

/// The first and the last draft, a shape, and the keywords that have it.
const KEYWORDS: [(u16, u16, JsonShape, &[&str]); 28] = [
    (4, 2020, JsonShape::Types, &["type"]),
    (4, 2020, JsonShape::Annotation, &["title", "description", "format", "$schema", "$ref"]),
    (4, 2020, JsonShape::SchemasByName, &["properties", "patternProperties"]),
    (4, 2020, JsonShape::SchemasByName, &["definitions", "$defs"]),
    (4, 2020, JsonShape::Schema, &["additionalProperties", "not"]),
    (4, 2020, JsonShape::Schemas, &COMBINING),
    (4, 2020, JsonShape::Names, &["required"]),
    (4, 2020, JsonShape::Values, &["enum"]),
    (4, 2020, JsonShape::Number, &["minimum", "maximum"]),
    (4, 2020, JsonShape::Factor, &["multipleOf"]),
    (4, 2020, JsonShape::Count, &["minLength", "maxLength", "minItems", "maxItems"]),
    (4, 2020, JsonShape::Count, &["minProperties", "maxProperties"]),
    (4, 2020, JsonShape::Pattern, &["pattern"]),
    (4, 2020, JsonShape::Flag, &["uniqueItems"]),
    (4, 4, JsonShape::Modifier, &["exclusiveMinimum", "exclusiveMaximum"]),
    (4, 7, JsonShape::SchemasByName, &["dependencies"]),
    (4, 2019, JsonShape::Items, &["items"]),
    (4, 2019, JsonShape::Schema, &["additionalItems"]),
    (6, 2020, JsonShape::Number, &["exclusiveMinimum", "exclusiveMaximum"]),
    (6, 2020, JsonShape::Value, &["const"]),
    (6, 2020, JsonShape::Schema, &["contains", "propertyNames"]),
    (7, 2020, JsonShape::Schema, &["if", "then", "else"]),
    (2019, 2020, JsonShape::Schema, &["items", "unevaluatedProperties", "unevaluatedItems"]),
    (2019, 2020, JsonShape::SchemasByName, &["dependentSchemas"]),
    (2019, 2020, JsonShape::NamesByName, &["dependentRequired"]),
    (2019, 2020, JsonShape::Count, &["minContains", "maxContains"]),
    (2019, 2020, JsonShape::Annotation, &["$anchor", "$recursiveRef", "$dynamicRef"]),
    (2020, 2020, JsonShape::Schemas, &["prefixItems"]),
];

pub(super) fn shape_of(keyword: &str, draft: u16) -> Option<(&'static str, JsonShape)> {
    let mut rows = KEYWORDS.iter().filter(|row| (row.0..=row.1).contains(&draft));
    rows.find_map(|row| Some((*row.3.iter().find(|name| **name == keyword)?, row.2)))
}

/// Reads a keyword that holds no schema. None if it does not constrain values.
pub(super) fn assertion(
    draft: u16,
    keyword: &str,
    value: &JsonTree<'_>,
) -> JsonChecked<Option<(&'static str, JsonKeyword)>> {
    let Some((name, shape)) = shape_of(keyword, draft) else { return Ok(None) };
    let wrong = |want| Err((value.at, want));
    let number = |is_right: fn(&JsonNumber) -> bool, want| match value.kind {
        JsonKind::Number(text) if is_right(&JsonNumber::of(text)) => {
            Ok(JsonKeyword::Number(JsonNumber::of(text)))
        }
        _ => Err((value.at, want)),
    };
    let read = match (shape, &value.kind) {
        (JsonShape::Annotation, JsonKind::Text(_))
        | (JsonShape::Modifier, JsonKind::Bool(_))
        | (JsonShape::Flag, JsonKind::Bool(false)) => return Ok(None),
        (JsonShape::Flag, JsonKind::Bool(true)) => JsonKeyword::True,
        (JsonShape::Count, _) => number(JsonNumber::is_count, "a whole number, at least 0")?,
        (JsonShape::Factor, _) => number(JsonNumber::is_positive, "a number above 0")?,
        (JsonShape::Number, _) => number(|_| true, "a number")?,
        (JsonShape::Types, _) => JsonKeyword::Types(types(value)?),
        (JsonShape::Names, _) => JsonKeyword::Names(texts(value)?),
        (JsonShape::Value, _) => JsonKeyword::Values([value.comparable()].into()),
        (JsonShape::Values, JsonKind::List(items)) => {
            JsonKeyword::Values(items.iter().map(JsonTree::comparable).collect())
        }
        (JsonShape::Pattern, JsonKind::Text(text)) if is_balanced(text) => {
            JsonKeyword::Pattern(text.clone())
        }
        (JsonShape::NamesByName, JsonKind::Object(entries)) => {
            let sets = entries.iter().map(|(key, entry)| Ok((key.clone(), texts(entry)?)));
            JsonKeyword::NamesByName(sets.collect::<JsonChecked<_>>()?)
        }
        (JsonShape::Annotation, _) => return wrong("a string"),
        (JsonShape::Modifier | JsonShape::Flag, _) => return wrong("true or false"),
        (JsonShape::Values, _) => return wrong("a list"),
        (JsonShape::Pattern, _) => return wrong("a regular expression"),
        (JsonShape::NamesByName | JsonShape::SchemasByName, _) => return wrong("an object"),
        (JsonShape::Schema, _) => return wrong("a schema: an object, true or false"),
        (JsonShape::Schemas, _) => return wrong("a list of at least one schema"),
        (JsonShape::Items, _) => return wrong("a schema or a list of schemas"),
    };
    Ok(Some((name, read)))
}

pub(super) fn texts(value: &JsonTree<'_>) -> JsonChecked<BTreeSet<String>> {
    let want = "a list of the names of properties";
    let JsonKind::List(items) = &value.kind else { return Err((value.at, want)) };
    items.iter().map(|item| item.text().map(str::to_owned).ok_or((item.at, want))).collect()
}

fn types(value: &JsonTree<'_>) -> JsonChecked<u8> {
    let want = "one or several of null, boolean, integer, number, string, array and object";
    let names = match &value.kind {
        JsonKind::List(items) if !items.is_empty() => items.as_slice(),
        _ => std::slice::from_ref(value),
    };
    names.iter().try_fold(0, |types, name| {
        let known = TYPES.iter().find(|(known, _)| name.text() == Some(known));
        Ok(types | known.ok_or((name.at, want))?.1)
    })
}

/// Renames the keywords of older drafts, and drops those that have no effect on their own.
pub(super) fn modernised(keywords: JsonKeywords, tree: &JsonTree<'_>) -> JsonKeywords {
    let names: Vec<_> = keywords.iter().map(|(name, _)| *name).collect();
    let has = |name| names.contains(&name);
    let is_true = |name| tree.get(name).is_some_and(JsonTree::is_true);
    let renamed = keywords.into_iter().filter_map(|(name, keyword)| match name {
        "minimum" if is_true("exclusiveMinimum") => Some(("exclusiveMinimum", keyword)),
        "maximum" if is_true("exclusiveMaximum") => Some(("exclusiveMaximum", keyword)),
        "additionalItems" => has("prefixItems").then_some(("items", keyword)),
        "then" | "else" if !has("if") => None,
        "minContains" | "maxContains" if !has("contains") => None,
        _ => Some((name, keyword)),
    });
    let implied = (has("contains") && !has("minContains"))
        .then(|| ("minContains", JsonKeyword::Number(JsonNumber::of("1"))));
    renamed.chain(implied).collect()
}
