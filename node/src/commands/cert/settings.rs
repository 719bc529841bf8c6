//! Writes the settings that go with certificates: a node's configuration, and a user's files for
//! our commands, for librdkafka and for Java.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use toml::{Table, Value};
use waymark_client::cli::read_text_file;
use waymark_node::config::{Config, TlsUse};

use super::authority::KEYSTORE;
use super::files::{self, CA, CERTIFICATE, KEY, Readers};
use crate::commands::CommandFailure;

/// The first administrator.
pub(in crate::commands) const ADMIN: &str = "admin";
/// The files of a user's settings.
pub(in crate::commands) const PROFILE: &str = "profile.properties";
pub(in crate::commands) const LIBRDKAFKA: &str = "librdkafka.properties";
pub(in crate::commands) const JAVA: &str = "java.properties";

/// Returns every host name by which clients or peers reach a node.
pub(super) fn hosts_of(config: &Config, node: u32) -> Vec<String> {
    let own = config
        .listed_nodes()
        .into_iter()
        .filter(|it| it.id == node)
        .flat_map(|it| [it.client, it.peer, it.kafka]);
    let of_kafka =
        config.all_kafka_listeners().into_iter().filter_map(|mut it| it.advertise.remove(&node));
    let host =
        |address: String| Some(address.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned());
    own.chain(of_kafka).filter_map(host).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns `tls.dir` as the text of a configuration gives it.
pub(super) fn tls_dir_in(text: &str) -> Option<PathBuf> {
    let file: Table = text.parse().ok()?;
    file.get("tls")?.get("dir")?.as_str().filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// Returns whether the text of a configuration requires TLS for the metrics.
pub(super) fn secures_metrics(text: &str) -> bool {
    let file: Table = text.parse().unwrap_or_default();
    let setting = file.get("tls").and_then(|tls| tls.get("metrics"));
    setting.and_then(Value::as_str) == Some("required")
}

/// Returns whether every setting in the text `earlier` has the same value in the text `later`.
pub(super) fn keeps_all(earlier: &str, later: &str) -> bool {
    fn is_within(part: &Table, whole: &Table) -> bool {
        part.iter().all(|(key, value)| match (value, whole.get(key)) {
            (Value::Table(part), Some(Value::Table(whole))) => is_within(part, whole),
            (value, other) => Some(value) == other,
        })
    }
    matches!((earlier.parse(), later.parse()), (Ok(part), Ok(whole)) if is_within(&part, &whole))
}

/// Returns the line of a user's profile that lists the nodes.
pub(super) fn bootstrap_line(folder: &Path) -> Option<String> {
    let profile = read_text_file(&folder.join(PROFILE)).ok()?;
    let line = profile.lines().find(|line| line.starts_with("bootstrap."))?;
    Some(format!("{line}\n"))
}

/// Lets a node's folder work wherever it is copied: the `tls.dir` of its configuration is a path of
/// the CA's machine, and each renewal may copy that file again.
pub(in crate::commands) fn find_copied_folder(config: &mut Config, file: &Path) {
    let beside = std::path::absolute(file.with_file_name(CERTIFICATE)).unwrap_or_default();
    let is_missing = !config.tls.dir.is_empty() && !Path::new(&config.tls.dir).exists();
    if let Some(folder) =
        beside.parent().and_then(Path::to_str).filter(|_| is_missing && beside.exists())
    {
        folder.clone_into(&mut config.tls.dir);
    }
}

/// Returns a node's configuration with required TLS, enforced ACLs, and passwords for Kafka.
pub(in crate::commands) fn secured(
    text: &str,
    config: &Config,
    tls_dir: &Path,
) -> Result<String, CommandFailure> {
    let mut file: Table =
        text.parse().map_err(|it| CommandFailure::because("the configuration", it))?;
    let mut super_users: BTreeSet<String> = config.auth.super_users.iter().cloned().collect();
    super_users.insert(format!("User:{ADMIN}"));
    let mut settings = vec![
        ("tls", "dir", Value::from(tls_dir.display().to_string())),
        ("auth", "mode", "enforce".into()),
        ("auth", "super_users", Vec::from_iter(super_users).into()),
    ];
    if config.listen.kafka_at().is_some() && !config.listen.kafka_protocol.has_tls() {
        settings.push(("listen", "kafka_protocol", "SASL_SSL".into()));
    }
    if config.tls.metrics == TlsUse::Required {
        settings.push(("tls", "metrics", "required".into()));
    }
    for (section, key, value) in settings {
        if let Value::Table(section) = file.entry(section).or_insert_with(|| Table::new().into()) {
            section.insert(key.to_owned(), value);
        }
    }
    Ok(format!("# The given configuration, secured by `waymark cert init`.\n{file}"))
}

/// Escapes a value for a Java properties file, which is read as ISO 8859-1.
fn for_java(path: &Path) -> String {
    let text = path.display().to_string();
    let unit = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii_graphic() && byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(unit).collect()
}

/// Writes the settings of a user into its folder. `bootstrap` is a line for the profile, or empty.
pub(super) fn write_for_user(folder: &Path, bootstrap: &str) -> Result<(), CommandFailure> {
    let of_files = |within: &Path| {
        let [ca, certificate, key] =
            [CA, CERTIFICATE, KEY].map(|name| within.join(name).display().to_string());
        format!(
            "security.protocol=SSL\nssl.ca.location={ca}\nssl.certificate.location={certificate}\nssl.key.location={key}\n"
        )
    };
    let [ca, keystore] = [CA, KEYSTORE].map(|name| for_java(&folder.join(name)));
    let java = format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={ca}\n\
         ssl.keystore.type=PEM\nssl.keystore.location={keystore}\n"
    );
    let profile = format!("{bootstrap}{}", of_files(Path::new("")));
    let absolute =
        |settings| format!("# If you copy this directory, update the paths below.\n{settings}");
    let all =
        [(PROFILE, profile), (LIBRDKAFKA, absolute(of_files(folder))), (JAVA, absolute(java))];
    all.iter()
        .try_for_each(|(name, text)| files::write(&folder.join(name), text, Readers::Everybody))
}
