//! Builds a program for each of Kafka's libraries. That needs the network, so it happens before a
//! run enters its namespaces.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use tempfile::TempDir;

const BUILDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../remote_control/build.sh");
/// Names their folder to the process inside the namespaces.
const BUILT_IN: &str = "WAYMARK_CHAOS_PROGRAMS";

/// The programs of a run; by default there are none.
#[derive(Debug, Default)]
pub(crate) struct LibraryPrograms {
    pub(crate) paths: Vec<PathBuf>,
    /// Their folder, if this process has built them.
    built: Option<TempDir>,
}

impl LibraryPrograms {
    /// Builds the programs, unless the process that started this one has done so.
    pub(crate) fn build() -> io::Result<Self> {
        if let Some(folder) = env::var_os(BUILT_IN) {
            return Self::listed(Path::new(&folder), None);
        }
        println!("building the programs on Kafka's client libraries");
        let folder = tempfile::tempdir()?;
        if !Command::new(BUILDER).arg(folder.path()).status()?.success() {
            let cure = "they need Python 3 with venv, Go, and a JDK with Maven";
            return Err(io::Error::other(format!("Kafka's clients cannot be built: {cure}")));
        }
        let path = folder.path().to_owned();
        Self::listed(&path, Some(folder))
    }

    fn listed(folder: &Path, built: Option<TempDir>) -> io::Result<Self> {
        let entries = fs::read_dir(folder.join("bin"))?;
        let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        paths.sort();
        Ok(Self { paths, built })
    }

    /// Keeps only the named libraries, or all if none is named.
    pub(crate) fn only(mut self, names: &[String]) -> io::Result<Self> {
        if let Some(unknown) =
            names.iter().find(|name| !self.paths.iter().any(|path| path.ends_with(name)))
        {
            let known: Vec<_> = self.paths.iter().filter_map(|path| path.file_name()).collect();
            return Err(io::Error::other(format!("no library {unknown:?}; there are {known:?}")));
        }
        self.paths.retain(|path| names.is_empty() || names.iter().any(|name| path.ends_with(name)));
        Ok(self)
    }

    /// Returns the variable by which another process finds the programs.
    pub(crate) fn variable(&self) -> Option<(&str, &Path)> {
        self.built.as_ref().map(|folder| (BUILT_IN, folder.path()))
    }
}
