//! Tests through the five calls of `JsonSchema`. For brevity, `'` stands for `"`.

mod compatibility;
mod hostile;
mod records;
mod schemas;

use super::JsonSchema;
use crate::model::{Incompatibility, Referenced, SchemaResult, Sides};

const DRAFT_4: &str = "'$schema':'http://json-schema.org/draft-04/schema#'";
const DRAFT_2019: &str = "'$schema':'https://json-schema.org/draft/2019-09/schema'";
const DRAFT_2020: &str = "'$schema':'https://json-schema.org/draft/2020-12/schema'";
const SIDES: Sides<'_> = Sides { reader: "the new schema", writer: "version 1" };

/// Also expands `D4`, `D2019` and `D2020` to a `$schema`, and `CLOSED`.
fn quoted(text: &str) -> String {
    let text =
        text.replace("D4", DRAFT_4).replace("D2019", DRAFT_2019).replace("D2020", DRAFT_2020);
    text.replace("CLOSED", "'additionalProperties':false").replace('\'', "\"")
}

fn parse_with(text: &str, references: &[(&str, &str)]) -> SchemaResult<JsonSchema> {
    let texts: Vec<_> = references.iter().map(|(_, text)| quoted(text)).collect();
    let named = references.iter().zip(&texts).map(|((name, _), text)| Referenced { name, text });
    JsonSchema::parse(&quoted(text), &named.collect::<Vec<_>>())
}

fn schema(text: &str) -> JsonSchema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn check(reader: &str, writer: &str) -> SchemaResult<Vec<Incompatibility>> {
    schema(reader).incompatibilities(&schema(writer), SIDES)
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: SchemaResult<T>, expected: &str) {
    let error = result.expect_err(expected).to_string();
    assert!(error.contains(expected), "`{error}` lacks `{expected}`");
}
