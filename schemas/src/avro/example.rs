//! Writes an example of a record as JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::canonical::string;
use super::types::{AvroId, AvroLogical, AvroShape, AvroTypes};
use super::unions::has_text_branch;
use crate::model::{EXAMPLE_DEPTH, EXAMPLE_VALUES, MAX_DEPTH};

const LARGEST_FIXED: usize = 1_024;

pub(super) fn example(types: &AvroTypes) -> Option<String> {
    AvroExample { types, values_left: EXAMPLE_VALUES }.value(types.root, 0)
}

struct AvroExample<'a> {
    types: &'a AvroTypes,
    values_left: usize,
}

impl AvroExample<'_> {
    fn value(&mut self, id: AvroId, depth: usize) -> Option<String> {
        self.values_left = self.values_left.checked_sub(1).filter(|_| depth < MAX_DEPTH)?;
        let wanted = &self.types[id];
        let depth = depth + wanted.shape.levels();
        Some(match (&wanted.shape, wanted.logical) {
            (_, Some(AvroLogical::Time(time))) => string(time.example()),
            (_, Some(AvroLogical::Uuid)) => string("123e4567-e89b-12d3-a456-426614174000"),
            (_, Some(AvroLogical::Decimal { .. })) => string("0"),
            (AvroShape::Null, _) => "null".to_owned(),
            (AvroShape::Boolean, _) => "false".to_owned(),
            (AvroShape::Int | AvroShape::Long, _) => "0".to_owned(),
            (AvroShape::Float | AvroShape::Double, _) => "0.0".to_owned(),
            (AvroShape::String, _) => string("text"),
            (AvroShape::Bytes, _) => string(""),
            (AvroShape::Fixed(size), _) => {
                string(&STANDARD.encode([0; LARGEST_FIXED].get(..*size)?))
            }
            (AvroShape::Enum(all), _) => string(all.symbols.first()?),
            (AvroShape::Array(_), _) if depth > EXAMPLE_DEPTH => "[]".to_owned(),
            (AvroShape::Map(_), _) if depth > EXAMPLE_DEPTH => "{}".to_owned(),
            (AvroShape::Array(items), _) => format!("[{}]", self.value(*items, depth)?),
            (AvroShape::Map(values), _) => format!("{{\"key\":{}}}", self.value(*values, depth)?),
            (AvroShape::Union(branches), _) => self.value(self.branch(branches, depth)?, depth)?,
            (AvroShape::Record(record), _) => {
                let each = record.fields.iter().map(|field| {
                    Some(format!("{}:{}", string(&field.name), self.value(field.type_id, depth)?))
                });
                format!("{{{}}}", each.collect::<Option<Vec<_>>>()?.join(","))
            }
        })
    }

    /// Prefers a value to null, unless that lets a recursive type go on.
    fn branch(&self, branches: &[AvroId], depth: usize) -> Option<AvroId> {
        let takes_times = !has_text_branch(self.types, branches);
        let is_wanted = |id: &&AvroId| {
            let branch = &self.types[**id];
            matches!(branch.shape, AvroShape::Null) == (depth >= EXAMPLE_DEPTH)
                && (takes_times || branch.time().is_none())
        };
        branches.iter().find(is_wanted).or(branches.first()).copied()
    }
}
