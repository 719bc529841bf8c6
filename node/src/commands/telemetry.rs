//! Starts logging to standard error, as text or JSON. Never decides what is logged.

use std::io::{IsTerminal, stderr};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use waymark_node::config::LogSection;

use super::log_aborts::WithoutAborts;
use super::log_escaping::{EscapedFields, EscapedJson};
use super::log_targets::with_present_names;
use super::{CommandFailure, log_filter};

/// Writes log lines to standard error from here on.
pub(super) fn start(log: &LogSection) -> Result<(), CommandFailure> {
    let (filter, slips) = log_filter::read(&log.level);
    let filter = EnvFilter::try_new(with_present_names(&filter)).map_err(|error| {
        CommandFailure(format!("log.level = {:?} is not a valid filter: {error}", log.level))
    })?;
    let registry = tracing_subscriber::registry().with(filter).with(WithoutAborts);
    let started = if log.format == "json" {
        let lines = tracing_subscriber::fmt::layer().with_writer(|| EscapedJson(stderr()));
        registry.with(lines.json().flatten_event(true)).try_init()
    } else {
        let lines = tracing_subscriber::fmt::layer().with_writer(stderr).fmt_fields(EscapedFields);
        registry.with(lines.with_ansi(stderr().is_terminal())).try_init()
    };
    started.map_err(|error| CommandFailure::because("log lines cannot be written", error))?;
    slips.iter().for_each(|slip| tracing::warn!("{slip}"));
    Ok(())
}

/// Writes the lines that `log` logs as JSON, whatever the filter hides.
pub(super) fn unfiltered_json(log: impl FnOnce()) {
    let lines = tracing_subscriber::fmt::layer().with_writer(|| EscapedJson(stderr()));
    let registry = tracing_subscriber::registry().with(lines.json().flatten_event(true));
    tracing::subscriber::with_default(registry, log);
}
