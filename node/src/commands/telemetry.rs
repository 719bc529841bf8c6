//! Starts logging to standard error, as text or JSON. Never decides what is logged.

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use waymark_node::config::LogSection;

use super::CommandFailure;
use super::log_targets::with_present_names;

/// Writes log lines to standard error from here on.
pub(super) fn start(log: &LogSection) -> Result<(), CommandFailure> {
    let filter = EnvFilter::try_new(with_present_names(&log.level)).map_err(|error| {
        CommandFailure(format!("log.level = {:?} is not a valid filter: {error}", log.level))
    })?;
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let registry = tracing_subscriber::registry().with(filter);
    let started = if log.format == "json" {
        registry.with(lines.json().flatten_event(true)).try_init()
    } else {
        registry.with(lines.with_ansi(std::io::stderr().is_terminal())).try_init()
    };
    started.map_err(|error| CommandFailure::because("log lines cannot be written", error))
}
