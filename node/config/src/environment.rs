//! Reads settings from environment variables. Ignores the service variables that Kubernetes injects
//! into every container, which have our prefix if a service is named like `waymark-node`.

use super::{
    AuthSection, ConfigError, ProxySection, Section as _, Setting, TlsSection, is_section,
    present_name, unknown_section,
};

/// The prefix of variables that hold settings.
pub(super) const PREFIX: &str = "WAYMARK_";

/// Applies a variable to `file`. A variable that names a section must name one of its settings; all
/// other variables are ignored.
pub(super) fn override_from(
    file: &mut toml::Table,
    name: &str,
    value: &str,
) -> Result<(), ConfigError> {
    let Some(rest) = name.strip_prefix(PREFIX).filter(|rest| !is_of_kubernetes(rest, value)) else {
        return Ok(());
    };
    let rest = rest.to_ascii_lowercase();
    let split = rest.split_once('_');
    let Some((section, key)) = split.filter(|(section, key)| is_read(section, key)) else {
        return Ok(());
    };
    // Parse the value as TOML, and fall back to treating it as an unquoted string.
    let parsed = format!("value = {value}").parse::<toml::Table>();
    let parsed = parsed.ok().and_then(|mut table| table.remove("value"));
    let raw = parsed.unwrap_or_else(|| toml::Value::String(value.to_owned()));
    let settings = file
        .entry(section)
        .or_insert_with(|| toml::Value::Table(toml::Table::new()))
        .as_table_mut()
        .ok_or_else(|| unknown_section(section))?;
    settings.insert(present_name(section, key).to_owned(), raw);
    Ok(())
}

/// Returns whether a variable counts as a setting, be it an unknown one. Releases without `[tls]`,
/// `[auth]` and `[proxy]` ignored their variables, so there only the real settings count.
pub(super) fn is_read(section: &str, key: &str) -> bool {
    let has_key = |settings: Vec<Setting>| settings.iter().any(|setting| setting.key == key);
    match section {
        TlsSection::NAME => has_key(TlsSection::settings()),
        AuthSection::NAME => has_key(AuthSection::settings()),
        ProxySection::NAME => has_key(ProxySection::settings()),
        _ => is_section(section),
    }
}

/// Matches Kubernetes service variables: `X_SERVICE_HOST`, `X_SERVICE_PORT`, `X_SERVICE_PORT_NAME`,
/// `X_PORT` with a URL, and `X_PORT_7001_TCP` with an optional `_PROTO`, `_PORT` or `_ADDR`.
pub(super) fn is_of_kubernetes(name: &str, value: &str) -> bool {
    let is_url = || ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || name.ends_with("_PORT") && is_url()
        || ["_TCP", "_UDP", "_SCTP"].iter().any(|protocol| {
            let numbered = name.split_once("_PORT_").map(|(_, rest)| rest);
            let port = numbered.and_then(|rest| rest.split_once(protocol)).map(|(port, _)| port);
            port.is_some_and(|port| {
                !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit())
            })
        })
}
