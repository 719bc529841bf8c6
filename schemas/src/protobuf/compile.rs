//! Resolves a schema and its imports, which come from its references or are built in.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{DescriptorPool, FileDescriptor};
use prost_types::FileDescriptorProto;

use super::builtin;
use super::limits::{MAX_NAME_BYTES, ProtobufLimits};
use super::source::ProtobufSource;
use crate::model::{Referenced, SchemaError, SchemaResult};

/// The name of the schema's own file, as at Confluent.
const OWN_NAME: &str = "default";

pub(super) fn compile(text: &str, references: &[Referenced<'_>]) -> SchemaResult<FileDescriptor> {
    let compiler = || ProtobufCompiler { references, ..ProtobufCompiler::default() };
    compile_with(compiler(), text).or_else(|error| {
        // Only after a failure, because an import changes the canonical form.
        let mut texts = references.iter().map(|reference| reference.text).chain([text]);
        match texts.any(uses_confluent_options) {
            true => compile_with(ProtobufCompiler { implies_options: true, ..compiler() }, text),
            false => Err(error),
        }
    })
}

/// Connect's converter writes `(confluent.field_meta)` without its import.
fn uses_confluent_options(text: &str) -> bool {
    text.contains("(confluent.") || text.contains("(.confluent.")
}

fn compile_with(mut compiler: ProtobufCompiler<'_>, text: &str) -> SchemaResult<FileDescriptor> {
    compiler.exports.insert(OWN_NAME.to_owned(), None);
    let mut source = compiler.read(OWN_NAME, text)?;
    compiler.add_imports(&source)?;
    if compiler.check(&source)? {
        // Some clients register `descriptor.proto` itself. The library would read the options
        // by that file's declarations, and panic where they differ from its own.
        source = source.without_options()?;
    }
    source.add_suffixes()?;
    let added = match &source.encoded {
        Some(bytes) => compiler.pool.decode_file_descriptor_proto(bytes.as_slice()),
        None => compiler.pool.add_file_descriptor_proto(source.file.clone()),
    };
    added.map_err(|error| source.error_at(error.path().unwrap_or_default(), &error))?;
    let file = compiler.pool.get_file_by_name(OWN_NAME);
    file.ok_or_else(|| SchemaError::new("the schema has no file"))
}

#[derive(Default)]
struct ProtobufCompiler<'a> {
    references: &'a [Referenced<'a>],
    pool: DescriptorPool,
    limits: ProtobufLimits,
    /// Whether a text that uses Confluent's options imports them without saying so.
    implies_options: bool,
    /// The files of the pool that an import shows; `None` while its own imports are added.
    exports: BTreeMap<String, Option<BTreeSet<String>>>,
}

impl ProtobufCompiler<'_> {
    fn read(&self, name: &str, text: &str) -> SchemaResult<ProtobufSource> {
        let mut source = ProtobufSource::read(name, text)?;
        if self.implies_options && uses_confluent_options(text) && !name.starts_with("confluent/") {
            source.import_confluent_options();
        }
        Ok(source)
    }

    /// Returns whether the file declares the messages that hold options.
    fn check(&mut self, source: &ProtobufSource) -> SchemaResult<bool> {
        self.limits.check(&source.file).map_err(|why| source.error_at(&self.limits.path, why))?;
        Ok(std::mem::take(&mut self.limits.declares_options))
    }

    /// Recurses once for each reference at most, and their number is bounded.
    fn add_imports(&mut self, source: &ProtobufSource) -> SchemaResult<()> {
        let mut seen = BTreeSet::new();
        for (index, name) in (0..).zip(&source.file.dependency) {
            let refuse = |why: &str| {
                source.error_at(&[3, index], format!("import \"{name:.MAX_NAME_BYTES$}\"{why}"))
            };
            if name.len() > MAX_NAME_BYTES || name.starts_with("./") {
                return Err(refuse(" is not a valid path"));
            } else if !seen.insert(name) {
                return Err(refuse(" is there twice"));
            }
            match self.exports.get(name) {
                Some(Some(_)) => {}
                Some(None) => return Err(refuse(" is circular")),
                None => self.add_import(name).map_err(|error| refuse(&format!(": {error}")))?,
            }
        }
        Ok(())
    }

    fn add_import(&mut self, name: &str) -> SchemaResult<()> {
        let well_known = builtin::well_known(name);
        let is_well_known = well_known.is_some();
        let reference = self.references.iter().rfind(|reference| reference.name == name);
        let mut source = match (well_known, reference, builtin::text(name)) {
            (Some(file), _, _) => ProtobufSource::built_in(file),
            (_, Some(reference), _) => self.read(name, reference.text)?,
            (_, _, Some(text)) => ProtobufSource::read(name, &text)?,
            _ => {
                let why =
                    "no reference has this name: register that file, and add a reference to it";
                return Err(SchemaError::new(why));
            }
        };
        self.exports.insert(name.to_owned(), None);
        self.add_imports(&source)?;
        if self.check(&source)? && !is_well_known {
            return Err(SchemaError::new("its name must be google/protobuf/descriptor.proto"));
        }
        source.add_suffixes()?;
        self.add_to_pool(name, &source)
    }

    /// The library follows public imports only one step, or else along every path. So a file
    /// with any gets another name, and an empty file in its stead imports all that it shows.
    fn add_to_pool(&mut self, name: &str, source: &ProtobufSource) -> SchemaResult<()> {
        let mut file = source.file.clone();
        let public: BTreeSet<i32> = file.public_dependency.drain(..).collect();
        let mut shown = BTreeSet::new();
        for (_, import) in (0..).zip(&file.dependency).filter(|(index, _)| public.contains(index)) {
            shown.extend(self.exports.get(import).into_iter().flatten().flatten().cloned());
        }
        if !shown.is_empty() {
            file.name = Some(format!("./{name}"));
        }
        shown.insert(file.name().to_owned());
        let forwarder = (shown.len() > 1).then(|| FileDescriptorProto {
            name: Some(name.to_owned()),
            dependency: shown.iter().cloned().collect(),
            public_dependency: (0..).take(shown.len()).collect(),
            ..FileDescriptorProto::default()
        });
        self.exports.insert(name.to_owned(), Some(shown));
        let added = self.pool.add_file_descriptor_protos([file].into_iter().chain(forwarder));
        added.map_err(|error| source.error_at(error.path().unwrap_or_default(), &error))
    }
}
