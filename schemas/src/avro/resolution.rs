//! Finds why a reader cannot read a writer, by the specification's rules of resolution.
//!
//! `needs` has the rules. `reads` decides a pair, and `explain` then follows only pairs that fail.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use waymark_node_base::mutants;

use super::flaws::AvroFlaw;
use super::types::{AvroField, AvroId, AvroRecord, AvroShape, AvroType, AvroTypes};
use crate::model::{
    Incompatibility, MAX_DEPTH, MAX_INCOMPATIBILITIES, MAX_STEPS, SchemaError, SchemaResult, Sides,
};

/// A type of the reader, and one of the writer.
type AvroPair = (AvroId, AvroId);

/// One condition under which a reader's type reads a writer's.
enum AvroNeed<'a> {
    /// One of these types of the reader must read that of the writer. There is at least one.
    Reads(Vec<AvroId>, AvroId),
    Unmet(AvroFlaw<'a>),
}

/// The way from a type to where a need applies.
#[derive(Clone, Copy)]
enum AvroStep<'a> {
    Here,
    Field(&'a str),
    Items,
    Values,
}

pub(super) fn incompatibilities(
    reader: &AvroTypes,
    writer: &AvroTypes,
    sides: Sides<'_>,
) -> SchemaResult<Vec<Incompatibility>> {
    let mut check = AvroCheck {
        reader,
        writer,
        sides,
        steps: 0,
        verdicts: BTreeMap::new(),
        accepted: Vec::new(),
        ambiguous: None,
        explained: BTreeSet::new(),
        found: Vec::new(),
    };
    if !check.any_reads(&[reader.root], writer.root, 0)? {
        check.explain((reader.root, writer.root), "", 0)?;
    } else if let Some(pair) = check.ambiguous {
        check.explain(pair, "", 0)?;
    }
    Ok(check.found)
}

struct AvroCheck<'a> {
    reader: &'a AvroTypes,
    writer: &'a AvroTypes,
    sides: Sides<'a>,
    steps: usize,
    /// For pairs of named types. One that is being compared counts as accepted, which ends cycles.
    verdicts: BTreeMap<AvroPair, bool>,
    /// The pairs that count as accepted, oldest first.
    accepted: Vec<AvroPair>,
    /// A pair with an ambiguous field. Java refuses it even if another branch of a union fits.
    ambiguous: Option<AvroPair>,
    explained: BTreeSet<AvroPair>,
    found: Vec<Incompatibility>,
}

impl<'a> AvroCheck<'a> {
    fn spend(&mut self, steps: usize) -> SchemaResult<()> {
        self.steps += steps;
        if self.steps > MAX_STEPS {
            let why = format!("comparing the schemas takes more than {MAX_STEPS} steps");
            return Err(SchemaError(why));
        }
        Ok(())
    }

    /// Returns the depth inside a pair.
    fn deeper(&self, (reader, writer): AvroPair, depth: usize) -> SchemaResult<usize> {
        let reads = &self.reader[reader];
        let depth = depth + reads.shape.levels().min(self.writer[writer].shape.levels());
        if depth > MAX_DEPTH {
            let why = format!("at the {reads}, types are nested more than {MAX_DEPTH} deep");
            return Err(SchemaError(why));
        }
        Ok(depth)
    }

    fn needs(
        &mut self,
        (reader, writer): AvroPair,
    ) -> SchemaResult<Vec<(AvroStep<'a>, AvroNeed<'a>)>> {
        use AvroShape::{Array, Enum, Fixed, Map, Record, Union};
        let (reads, written) = (&self.reader[reader], &self.writer[writer]);
        let unmet = |flaw| (AvroStep::Here, AvroNeed::Unmet(flaw));
        let one = |step, reader, writer| (step, AvroNeed::Reads(vec![reader], writer));
        let mut needs = Vec::new();
        if reads.shape.keyword() == written.shape.keyword() && !is_counterpart(reads, written) {
            needs.push(unmet(AvroFlaw::Name));
        }
        match (&reads.shape, &written.shape) {
            (_, Union(all)) => needs.extend(all.iter().map(|id| one(AvroStep::Here, reader, *id))),
            (Union(all), _) => {
                self.spend(all.len())?;
                let mut fitting = all.clone();
                fitting.retain(|branch| is_counterpart(&self.reader[*branch], written));
                needs.push(if fitting.is_empty() {
                    unmet(AvroFlaw::NoBranch)
                } else {
                    (AvroStep::Here, AvroNeed::Reads(fitting, writer))
                });
            }
            (Array(ours), Array(theirs)) => needs.push(one(AvroStep::Items, *ours, *theirs)),
            (Map(ours), Map(theirs)) => needs.push(one(AvroStep::Values, *ours, *theirs)),
            (Record(ours), Record(theirs)) => {
                self.spend(ours.fields.iter().map(|field| 1 + field.aliases.len()).sum())?;
                needs.extend(ours.fields.iter().filter_map(|field| {
                    let need = need_of_field(field, theirs)?;
                    if matches!(need, AvroNeed::Unmet(AvroFlaw::SeveralFields(_))) {
                        self.ambiguous = Some((reader, writer));
                    }
                    Some((AvroStep::Field(&field.name), need))
                }));
            }
            (Enum(ours), Enum(theirs)) => {
                self.spend(theirs.symbols.len())?;
                let symbols = theirs.symbols.iter().map(String::as_str);
                let lacking = symbols.filter(|symbol| !ours.positions.contains_key(*symbol));
                let lacking: Vec<_> = lacking.collect();
                if !lacking.is_empty() && ours.default.is_none() {
                    needs.push(unmet(AvroFlaw::Symbols(lacking)));
                }
            }
            (&Fixed(reader), &Fixed(writer)) => {
                needs.extend((reader != writer).then(|| unmet(AvroFlaw::Size { reader, writer })));
            }
            _ => needs.extend((!is_counterpart(reads, written)).then(|| unmet(AvroFlaw::Type))),
        }
        self.spend(needs.len().max(1))?;
        Ok(needs)
    }

    fn any_reads(
        &mut self,
        readers: &[AvroId],
        writer: AvroId,
        depth: usize,
    ) -> SchemaResult<bool> {
        for &reader in readers {
            // Only named types are reached in several ways.
            let is_named = self.reader[reader].name.is_some() && self.writer[writer].name.is_some();
            let decide = if is_named { Self::reads_once } else { Self::reads };
            if decide(self, (reader, writer), depth)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn reads_once(&mut self, pair: AvroPair, depth: usize) -> SchemaResult<bool> {
        if let Some(verdict) = self.verdicts.get(&pair) {
            return Ok(*verdict);
        }
        let earlier = self.accepted.len();
        self.accepted.push(pair);
        self.verdicts.insert(pair, true);
        let verdict = self.reads(pair, depth)?;
        if !verdict {
            // What was accepted meanwhile may have relied on this pair.
            for doubtful in self.accepted.drain(earlier..) {
                self.verdicts.remove(&doubtful);
            }
            self.verdicts.insert(pair, false);
        }
        Ok(verdict)
    }

    fn reads(&mut self, pair: AvroPair, depth: usize) -> SchemaResult<bool> {
        let depth = self.deeper(pair, depth)?;
        for (_, need) in self.needs(pair)? {
            match need {
                AvroNeed::Reads(readers, writer) if self.any_reads(&readers, writer, depth)? => {}
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Reports the flaws of a pair that fails, under the first path that leads to it.
    fn explain(&mut self, pair: AvroPair, path: &str, depth: usize) -> SchemaResult<()> {
        if !self.explained.insert(pair) {
            return Ok(());
        }
        let depth = self.deeper(pair, depth)?;
        let types = (&self.reader[pair.0], &self.writer[pair.1]);
        let path = if path.is_empty() { types.0.short_name().unwrap_or_default() } else { path };
        for (step, need) in self.needs(pair)? {
            if self.found.len() == MAX_INCOMPATIBILITIES {
                break;
            }
            let path = || match step {
                AvroStep::Here => path.to_owned(),
                AvroStep::Field(name) => format!("{path}.{name}"),
                AvroStep::Items => format!("{path}[]"),
                AvroStep::Values => format!("{path}{{}}"),
            };
            match need {
                AvroNeed::Unmet(flaw) => self.found.push(flaw.explain(&path(), types, self.sides)),
                AvroNeed::Reads(readers, writer) => {
                    if !self.any_reads(&readers, writer, depth)? {
                        // Java only says that no branch fits. What the closest lacks helps more.
                        let name = &self.writer[writer].name;
                        let namesake = readers.iter().find(|id| self.reader[**id].name == *name);
                        self.explain((*namesake.unwrap_or(&readers[0]), writer), &path(), depth)?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns whether two types match by kind, promotion and name, whatever is inside them.
fn is_counterpart(reads: &AvroType, written: &AvroType) -> bool {
    use AvroShape::{Bytes, Double, Float, Int, Long, String};
    match (&reads.shape, &written.shape) {
        (Long | Float | Double, Int)
        | (Float | Double, Long)
        | (Double, Float)
        | (Bytes, String)
        | (String, Bytes) => true,
        // As in Java, the namespace counts for an alias, but not for the name.
        (ours, theirs) => {
            ours.keyword() == theirs.keyword()
                && (reads.short_name() == written.short_name()
                    || reads.aliases.contains(written.label()))
        }
    }
}

fn need_of_field<'a>(field: &AvroField, written: &'a AvroRecord) -> Option<AvroNeed<'a>> {
    let names = iter::once(&field.name).chain(field.aliases.iter().filter(|a| **a != field.name));
    let positions = names.filter_map(|name| written.positions.get(name));
    let sources: Vec<_> = positions.map(|position| &written.fields[*position]).collect();
    match sources[..] {
        [] if field.default.is_some() || mutants::planted!("default-not-needed") => None,
        [] => Some(AvroNeed::Unmet(AvroFlaw::NoDefault)),
        [source] => Some(AvroNeed::Reads(vec![field.type_id], source.type_id)),
        _ => {
            let names = sources.iter().map(|source| source.name.as_str());
            Some(AvroNeed::Unmet(AvroFlaw::SeveralFields(names.collect())))
        }
    }
}
