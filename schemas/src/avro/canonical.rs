//! Prints a schema in its canonical form. The form is hashed and stored: it must never change.
//!
//! It has no spaces, full names, a fixed order of keys and of aliases, and one spelling for each
//! string and number. It omits what Java omits, because Java's clients send their own print of a
//! schema and must find the version that was registered from the file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::json::{AvroJson, AvroJsonKind, quote};
use super::logical::AvroNumber;
use super::types::{AvroField, AvroId, AvroShape, AvroType, AvroTypes};
use crate::model::{MAX_DEPTH, SchemaError, SchemaResult};

/// Prints a type. A named one inside it is defined at its first use if `is_inlined` says so.
pub(super) fn print(
    types: &AvroTypes,
    root: &AvroType,
    is_inlined: fn(&AvroType) -> bool,
) -> SchemaResult<String> {
    AvroPrinter::new(types, is_inlined).whole(root)
}

/// Prints all types, and the default of a float or a double as the number that Java reads in it.
/// This form is not stored.
pub(super) fn print_loosely(types: &AvroTypes) -> SchemaResult<String> {
    AvroPrinter { is_loose: true, ..AvroPrinter::new(types, |_| true) }.whole(types.root())
}

struct AvroPrinter<'a> {
    types: &'a AvroTypes,
    is_inlined: fn(&AvroType) -> bool,
    defined: BTreeSet<&'a str>,
    is_loose: bool,
    out: String,
}

impl<'a> AvroPrinter<'a> {
    fn new(types: &'a AvroTypes, is_inlined: fn(&AvroType) -> bool) -> Self {
        Self { types, is_inlined, defined: BTreeSet::new(), is_loose: false, out: String::new() }
    }

    fn whole(mut self, root: &'a AvroType) -> SchemaResult<String> {
        self.defined.extend(root.name.as_deref());
        self.definition(root, 0)?;
        Ok(self.out)
    }

    fn mention(&mut self, id: AvroId, depth: usize) -> SchemaResult<()> {
        let mentioned = &self.types[id];
        match &mentioned.name {
            Some(name) if !((self.is_inlined)(mentioned) && self.defined.insert(name)) => {
                quote(&mut self.out, name);
                Ok(())
            }
            _ => self.definition(mentioned, depth),
        }
    }

    fn definition(&mut self, defined: &AvroType, depth: usize) -> SchemaResult<()> {
        let depth = depth + defined.shape.levels();
        if depth > MAX_DEPTH {
            let why = format!("at the {defined}, types are nested more than {MAX_DEPTH} deep");
            return Err(SchemaError(why));
        }
        let keyword = match &defined.shape {
            AvroShape::Union(branches) => {
                return self.list(branches, |this, branch| this.mention(*branch, depth));
            }
            AvroShape::Record(record) if record.is_error => "error",
            shape => shape.keyword(),
        };
        if AvroShape::primitive(keyword).is_some() && defined.attributes.is_empty() {
            quote(&mut self.out, keyword);
            return Ok(());
        }
        self.out.push_str("{\"type\":");
        quote(&mut self.out, keyword);
        if let Some(name) = &defined.name {
            quote(self.key("name"), name);
            if !name.contains('.') {
                quote(self.key("namespace"), "");
            }
        }
        self.aliases(&defined.aliases, |alias| defined.spell_alias(alias))?;
        self.content(&defined.shape, depth)?;
        self.out.push_str(&defined.attributes);
        self.out.push('}');
        Ok(())
    }

    fn content(&mut self, shape: &AvroShape, depth: usize) -> SchemaResult<()> {
        match shape {
            AvroShape::Array(id) | AvroShape::Map(id) => {
                self.key(if matches!(shape, AvroShape::Map(_)) { "values" } else { "items" });
                self.mention(*id, depth)?;
            }
            AvroShape::Record(record) => {
                self.key("fields");
                self.list(&record.fields, |this, field| this.field(field, depth))?;
            }
            AvroShape::Enum(all) => {
                self.key("symbols");
                self.strings(all.symbols.iter().cloned())?;
                if let Some(default) = &all.default {
                    quote(self.key("default"), default);
                }
            }
            AvroShape::Fixed(size) => _ = write!(self.key("size"), "{size}"),
            _ => {}
        }
        Ok(())
    }

    fn field(&mut self, field: &AvroField, depth: usize) -> SchemaResult<()> {
        self.out.push_str("{\"name\":");
        quote(&mut self.out, &field.name);
        self.aliases(&field.aliases, str::to_owned)?;
        self.key("type");
        self.mention(field.type_id, depth)?;
        if let Some(default) = &field.default {
            let is_float =
                matches!(self.types[field.type_id].shape, AvroShape::Float | AvroShape::Double);
            match default.trim_matches('"').parse::<f64>() {
                Ok(number) if self.is_loose && is_float => {
                    _ = write!(self.key("default"), "{number:e}")
                }
                _ => self.key("default").push_str(default),
            }
        }
        self.out.push_str(&field.attributes);
        self.out.push('}');
        Ok(())
    }

    fn aliases(
        &mut self,
        all: &BTreeSet<String>,
        spell: impl Fn(&str) -> String,
    ) -> SchemaResult<()> {
        if all.is_empty() {
            return Ok(());
        }
        self.key("aliases");
        self.strings(all.iter().map(|alias| spell(alias)))
    }

    fn key(&mut self, key: &str) -> &mut String {
        _ = write!(self.out, ",\"{key}\":");
        &mut self.out
    }

    fn strings(&mut self, all: impl Iterator<Item = String>) -> SchemaResult<()> {
        self.list(all, |this, text| {
            quote(&mut this.out, &text);
            Ok(())
        })
    }

    fn list<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        print: impl Fn(&mut Self, T) -> SchemaResult<()>,
    ) -> SchemaResult<()> {
        self.out.push('[');
        for (index, item) in items.into_iter().enumerate() {
            self.out.push_str(if index > 0 { "," } else { "" });
            print(self, item)?;
        }
        self.out.push(']');
        Ok(())
    }
}

/// Prints the members of an object that `is_kept` chooses, each after a comma.
pub(super) fn attributes(
    object: AvroJson<'_>,
    is_kept: impl Fn(&str, AvroJson<'_>) -> bool,
) -> String {
    let mut out = String::new();
    for (key, member) in object.members().collect::<BTreeMap<_, _>>() {
        if is_kept(&key, member) {
            out.push(',');
            write_member(&mut out, &key, member);
        }
    }
    out
}

pub(super) fn string(text: &str) -> String {
    let mut out = String::new();
    quote(&mut out, text);
    out
}

/// Prints any JSON.
pub(super) fn value(json: AvroJson<'_>) -> String {
    let mut out = String::new();
    write_value(&mut out, json);
    out
}

fn write_member(out: &mut String, key: &str, json: AvroJson<'_>) {
    quote(out, key);
    out.push(':');
    write_value(out, json);
}

fn write_value(out: &mut String, json: AvroJson<'_>) {
    match json.kind() {
        AvroJsonKind::Array => {
            out.push('[');
            for (index, item) in json.items().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                write_value(out, item);
            }
            out.push(']');
        }
        AvroJsonKind::Object => {
            out.push('{');
            let sorted: BTreeMap<_, _> = json.members().collect();
            for (index, (key, member)) in sorted.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                write_member(out, key, *member);
            }
            out.push('}');
        }
        AvroJsonKind::String => quote(out, &json.string().unwrap_or_default()),
        _ => match AvroNumber::parse(json.literal()) {
            Some(number) => _ = write!(out, "{number}"),
            None => out.push_str(json.literal()),
        },
    }
}
