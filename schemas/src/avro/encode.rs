//! Writes the bytes of a record that is given as JSON, in the form that decoding shows.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::failure::{AvroFailure, AvroOutcome};
use super::json::{AvroJson, AvroJsonKind, AvroJsonText, excerpt};
use super::logical::{AvroNumber, decimal_bytes, uuid_bytes};
use super::types::{AvroId, AvroLogical, AvroRecord, AvroShape, AvroType, AvroTypes, list};
use crate::model::{MAX_DEPTH, MAX_RECORD_BYTES, MAX_STEPS, SchemaResult};

/// Trying the branches of nested unions takes exponential time, so a record gets only so many
/// steps for each byte, beyond `MAX_STEPS`.
const STEPS_PER_BYTE: usize = 8;
/// So many bytes, branches or fields count as one step where they are only skimmed.
const SKIMMED_PER_STEP: usize = 8;

pub(super) fn encode(types: &AvroTypes, text: &str) -> SchemaResult<Vec<u8>> {
    let json = AvroJsonText::parse(text)?;
    let steps_left = MAX_STEPS + STEPS_PER_BYTE * text.len();
    let mut encoder = AvroEncoder { types, out: Vec::new(), steps_left, is_default: false };
    if matches!(types.root().shape, AvroShape::Bytes) {
        // Confluent's serializers write a record that is only bytes without a length.
        return Ok(encoder.binary(types.root(), json.root())?);
    }
    encoder.value(types.root, json.root(), 0)?;
    Ok(encoder.out)
}

struct AvroEncoder<'a> {
    types: &'a AvroTypes,
    out: Vec<u8>,
    steps_left: usize,
    /// Whether the value is part of a default, where each character of a string is one byte and
    /// logical types have no form of their own.
    is_default: bool,
}

impl AvroEncoder<'_> {
    fn spend(&mut self, steps: usize) -> AvroOutcome {
        let why = "trying the branches of unions and filling in defaults takes too many steps";
        let left = self.steps_left.checked_sub(steps);
        self.steps_left = left.ok_or_else(|| AvroFailure::limit(why.to_owned()))?;
        Ok(())
    }

    fn value(&mut self, id: AvroId, json: AvroJson<'_>, depth: usize) -> AvroOutcome {
        let wanted = &self.types[id];
        let depth = depth + wanted.shape.levels();
        if depth > MAX_DEPTH {
            return Err(AvroFailure::too_deep());
        }
        self.spend(1 + json.literal().len() / SKIMMED_PER_STEP)?;
        match &wanted.shape {
            _ if !takes_kind(wanted, json) => return Err(mismatch(wanted, json)),
            AvroShape::Union(branches) => self.union(branches, json, depth)?,
            AvroShape::Record(record) => self.record(wanted, record, json, depth)?,
            AvroShape::Array(items) => {
                self.begin_block(json.items().count())?;
                for (index, item) in json.items().enumerate() {
                    self.value(*items, item, depth).map_err(|failure| failure.in_item(index))?;
                }
                self.out.push(0);
            }
            AvroShape::Map(values) => {
                self.begin_block(json.items().count() / 2)?;
                for (key, member) in json.members() {
                    self.spend(key.len() / SKIMMED_PER_STEP)?;
                    self.bytes(key.as_bytes());
                    let written = self.value(*values, member, depth);
                    written.map_err(|failure| failure.in_item(excerpt(&key)))?;
                }
                self.out.push(0);
            }
            _ => self.scalar(wanted, json)?,
        }
        if self.out.len() > MAX_RECORD_BYTES {
            return Err(AvroFailure::too_large());
        }
        Ok(())
    }

    fn scalar(&mut self, wanted: &AvroType, json: AvroJson<'_>) -> AvroOutcome {
        let wrong = || mismatch(wanted, json);
        let literal = json.literal();
        match &wanted.shape {
            AvroShape::Boolean => self.out.push(u8::from(literal == "true")),
            AvroShape::Int => self.long(literal.parse::<i32>().map_err(|_| wrong())?.into()),
            AvroShape::Long => self.long(literal.parse().map_err(|_| wrong())?),
            AvroShape::Float => {
                self.out.extend(float::<f32>(json).ok_or_else(wrong)?.to_le_bytes())
            }
            AvroShape::Double => {
                self.out.extend(float::<f64>(json).ok_or_else(wrong)?.to_le_bytes());
            }
            AvroShape::String => {
                let text = json.string().ok_or_else(wrong)?;
                if wanted.logical.is_some() && !self.is_default {
                    uuid(json)?;
                }
                self.bytes(text.as_bytes());
            }
            AvroShape::Enum(all) => {
                let position = json.string().and_then(|symbol| all.positions.get(&*symbol));
                self.count(*position.ok_or_else(|| {
                    let symbols = list(all.symbols.iter().map(String::as_str));
                    AvroFailure::because(format!("the {wanted} has {symbols}, but not {json}"))
                })?);
            }
            AvroShape::Bytes => self.binary(wanted, json).map(|bytes| self.bytes(&bytes))?,
            AvroShape::Fixed(size) => {
                let bytes = self.binary(wanted, json)?;
                if bytes.len() != *size {
                    let why = format!("the {wanted} has {size} bytes, not {}", bytes.len());
                    return Err(AvroFailure::because(why));
                }
                self.out.extend(bytes);
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the content of a value of the type bytes or fixed.
    fn binary(&mut self, wanted: &AvroType, json: AvroJson<'_>) -> AvroOutcome<Vec<u8>> {
        let refuse = |why: &str| AvroFailure::because(format!("{json} {why}"));
        match (wanted.logical, json.string()) {
            (_, text) if self.is_default => text
                .and_then(|text| text.chars().map(|c| u8::try_from(c).ok()).collect())
                .ok_or_else(|| refuse("is no string of characters up to U+00FF")),
            (Some(AvroLogical::Decimal { precision, scale }), text) => {
                let text = text.unwrap_or(Cow::Borrowed(json.literal()));
                let bytes = decimal_bytes(&text, precision, scale).map_err(|why| refuse(&why))?;
                self.spend(bytes.len())?;
                let AvroShape::Fixed(size) = wanted.shape else { return Ok(bytes) };
                let sign = if bytes.first().is_some_and(|byte| *byte >= 0x80) { 0xff } else { 0 };
                Ok([vec![sign; size.saturating_sub(bytes.len())], bytes].concat())
            }
            (Some(AvroLogical::Uuid), _) => Ok(uuid(json)?.to_vec()),
            (None, text) => text
                .and_then(|text| STANDARD.decode(&*text).ok())
                .ok_or_else(|| refuse("is not base64")),
        }
    }

    fn union(&mut self, branches: &[AvroId], json: AvroJson<'_>, depth: usize) -> AvroOutcome {
        self.spend(branches.len() / SKIMMED_PER_STEP)?;
        let types = self.types;
        let mut fitting: Vec<_> = branches.iter().copied().enumerate().collect();
        fitting.retain(|(_, id)| takes_kind(&types[*id], json));
        // A branch that would round a number comes last.
        fitting.sort_by_cached_key(|(_, id)| rounds(&types[*id].shape, json));
        let (start, mut closest) = (self.out.len(), None::<Box<AvroFailure>>);
        for &(index, id) in &fitting {
            self.out.truncate(start);
            self.count(index);
            match self.value(id, json, depth) {
                Err(failure) if !failure.is_limit => {
                    if closest.as_ref().is_none_or(|other| other.path.len() < failure.path.len()) {
                        closest = Some(failure);
                    }
                }
                outcome => return outcome,
            }
        }
        let labels = list(branches.iter().map(|id| types[*id].label()));
        let none = format!("{json} fits no branch of the union [{labels}]");
        Err(match closest {
            Some(failure) if fitting.len() == 1 || !failure.path.is_empty() => failure,
            Some(failure) => AvroFailure::because(format!("{none}: {failure}")),
            None => AvroFailure::because(none),
        })
    }

    fn record(
        &mut self,
        wanted: &AvroType,
        record: &AvroRecord,
        json: AvroJson<'_>,
        depth: usize,
    ) -> AvroOutcome {
        // Names are checked before values, so that a wrong branch of a union fails early.
        let mut given = BTreeMap::new();
        for (key, member) in json.members() {
            self.spend(1 + key.len() / SKIMMED_PER_STEP)?;
            let why = match record.positions.get(&*key) {
                Some(position) if given.insert(*position, member).is_none() => continue,
                Some(_) => format!("the field `{key}` is given twice"),
                // Java ignores it there.
                None if self.is_default => continue,
                None => format!("the {wanted} has no field `{}`", excerpt(&key)),
            };
            return Err(AvroFailure::because(why));
        }
        let fields = record.fields.iter().enumerate();
        self.spend(fields.len() / SKIMMED_PER_STEP)?;
        let mut lacking = fields.clone().filter(|(position, _)| !given.contains_key(position));
        if let Some((_, field)) = lacking.find(|(_, field)| field.default.is_none()) {
            let why =
                format!("the {wanted} needs the field `{}`, which has no default", field.name);
            return Err(AvroFailure::because(why));
        }
        for (position, field) in fields {
            let written = match given.get(&position) {
                Some(member) => self.value(field.type_id, *member, depth),
                None => self.default(field.type_id, field.default.as_deref().unwrap_or(""), depth),
            };
            written.map_err(|failure| failure.in_field(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, id: AvroId, text: &str, depth: usize) -> AvroOutcome {
        self.spend(text.len() / SKIMMED_PER_STEP)?;
        let json = AvroJsonText::parse(text).map_err(AvroFailure::because)?;
        let was_default = std::mem::replace(&mut self.is_default, true);
        let written = self.value(id, json.root(), depth);
        self.is_default = was_default;
        written.map_err(|mut failure| {
            if !was_default && !failure.is_limit {
                failure.why += ". That is the schema's default, so give a value";
            }
            failure
        })
    }

    fn begin_block(&mut self, count: usize) -> AvroOutcome {
        if count > 0 {
            self.count(count);
        }
        self.spend(count)
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn count(&mut self, count: usize) {
        self.long(i64::try_from(count).unwrap_or(i64::MAX));
    }

    fn long(&mut self, number: i64) {
        let mut zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
        while zigzag >= 0x80 {
            self.out.push(zigzag.to_le_bytes()[0] | 0x80);
            zigzag >>= 7;
        }
        self.out.push(zigzag.to_le_bytes()[0]);
    }
}

/// Returns whether a type has any values of this kind of JSON.
fn takes_kind(wanted: &AvroType, json: AvroJson<'_>) -> bool {
    use AvroJsonKind as Kind;
    use AvroShape::{Bytes, Double, Enum, Fixed, Float, Int, Long, Map, Record};
    match (&wanted.shape, json.kind()) {
        (AvroShape::Union(_), _)
        | (AvroShape::Null, Kind::Null)
        | (AvroShape::Boolean, Kind::Boolean)
        | (Int | Long | Float | Double, Kind::Number)
        | (Float | Double | AvroShape::String | Bytes | Fixed(_) | Enum(_), Kind::String)
        | (AvroShape::Array(_), Kind::Array)
        | (Map(_) | Record(_), Kind::Object) => true,
        (_, Kind::Number) => matches!(wanted.logical, Some(AvroLogical::Decimal { .. })),
        _ => false,
    }
}

fn mismatch(wanted: &AvroType, json: AvroJson<'_>) -> Box<AvroFailure> {
    AvroFailure::because(format!("{json} does not fit the type {wanted}"))
}

fn uuid(json: AvroJson<'_>) -> AvroOutcome<[u8; 16]> {
    let bytes = json.string().and_then(|text| uuid_bytes(&text));
    bytes.ok_or_else(|| AvroFailure::because(format!("{json} is no UUID")))
}

fn float<T: FromStr + Into<f64> + Copy>(json: AvroJson<'_>) -> Option<T> {
    match json.string().as_deref() {
        Some(word @ ("NaN" | "Infinity" | "-Infinity")) => word.parse().ok(),
        Some(_) => None,
        None => json.literal().parse().ok().filter(|number: &T| (*number).into().is_finite()),
    }
}

/// Returns whether a number would come back with other digits.
fn rounds(shape: &AvroShape, json: AvroJson<'_>) -> bool {
    let shown = match shape {
        AvroShape::Float => float::<f32>(json).map(|number| format!("{number:e}")),
        AvroShape::Double => float::<f64>(json).map(|number| format!("{number:e}")),
        _ => None,
    };
    shown.is_some_and(|shown| AvroNumber::parse(&shown) != AvroNumber::parse(json.literal()))
}
