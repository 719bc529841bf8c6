//! Refuses a URL in any argument that is a path, before the command creates anything.

use std::path::PathBuf;

use clap::ArgMatches;
use waymark_proto::local_path::url_refusal;

/// Returns why a path among the arguments cannot be used, if one cannot.
pub(super) fn refusal(matches: &ArgMatches) -> Option<String> {
    let paths_of = |id: &clap::Id| matches.try_get_many::<PathBuf>(id.as_str()).ok().flatten();
    let mut paths = matches.ids().filter_map(paths_of).flatten();
    let own = paths.find_map(|path| url_refusal(&path.to_string_lossy()));
    own.or_else(|| refusal(matches.subcommand()?.1))
}
