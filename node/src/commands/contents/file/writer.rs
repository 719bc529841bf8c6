//! Writes contents as TOML. The same contents always give the same text.

use std::collections::BTreeMap;

use waymark_client::SchemaReference;
use waymark_node::broker::access::USER;
use waymark_node::state::access::{
    Acl, CLUSTER_NAME, EVERY_NAME, OWNED, Operation, QuotaEntity, ROLE, ResourceType, Team,
};
use waymark_proto::printable::printable;

use super::super::model::{
    ClusterContents, ENFORCED, EntryName, EntryValues, FileSection, ListedVersion, PARTITIONS,
    REPLICATION,
};
use super::FORMAT;
use super::entries::DEFAULT_NAME;
use super::strings::{indented_json, key, list, multi_line, quoted, value};

/// Returns the file, with each of `notes` as a comment at its top.
pub(in super::super) fn written(contents: &ClusterContents, notes: &[String]) -> String {
    let mut top = vec!["# The contents of a Waymark cluster, for `waymark apply`.".to_owned()];
    top.extend(notes.iter().map(|note| format!("# {}", printable(note))));
    top.push(format!("format = {FORMAT}"));
    if !contents.prefix.is_empty() {
        top.push(format!("prefix = {}", quoted(&contents.prefix)));
    }
    if !contents.incomplete.is_empty() {
        let sections = contents.incomplete.iter().map(|section| section.key());
        top.push(format!("incomplete = {}", list(sections)));
    }
    let mut blocks = vec![top];
    for section in FileSection::ALL {
        match section {
            FileSection::Roles => blocks.extend(roles(contents)),
            FileSection::Acls => blocks.extend(acls(contents)),
            _ => blocks.extend(entries(contents, section)),
        }
    }
    Vec::from_iter(blocks.iter().map(|lines| lines.join("\n"))).join("\n\n")
}

fn entries(contents: &ClusterContents, section: FileSection) -> Vec<Vec<String>> {
    let mut blocks = Vec::new();
    for (name, values) in contents.entries.iter().filter(|(name, _)| name.section() == section) {
        blocks.push([header(name), assignments(values)].concat());
        if let EntryName::Subject(subject) = name {
            let versions = contents.versions.get(subject).into_iter().flatten();
            blocks.extend(versions.map(|listed| version(subject, listed)));
        }
    }
    blocks
}

/// The reader takes `User:` in front of a name for its type.
fn user(name: &str) -> String {
    let has_type = name.starts_with(USER) || name.starts_with(ROLE);
    match name {
        "" => DEFAULT_NAME.to_owned(),
        _ if has_type => [USER, name].concat(),
        _ => name.to_owned(),
    }
}

fn header(entry: &EntryName) -> Vec<String> {
    let section = entry.section().key();
    vec![match entry {
        EntryName::Topic(name)
        | EntryName::Group(name)
        | EntryName::Subject(name)
        | EntryName::Limit(name) => format!("[{section}.{}]", key(name)),
        EntryName::TopicDefaults | EntryName::Registry => format!("[{section}]"),
        EntryName::Allowances(Team::Prefix(name)) => format!("[{section}.prefixes.{}]", key(name)),
        EntryName::Allowances(Team::User(name)) => {
            format!("[{section}.users.{}]", key(&user(name)))
        }
        EntryName::Quota(entity) => return quota_header(entity),
    }]
}

fn quota_header(entity: &QuotaEntity) -> Vec<String> {
    let mut lines = vec!["[[quotas]]".to_owned()];
    lines.extend(entity.user.as_ref().map(|name| format!("user = {}", quoted(&user(name)))));
    if let Some(id) = &entity.client_id {
        lines
            .push(format!("client-id = {}", quoted(if id.is_empty() { DEFAULT_NAME } else { id })));
        lines.extend((id == DEFAULT_NAME).then(|| "literal = true".to_owned()));
    }
    lines
}

fn assignments(values: &EntryValues) -> Vec<String> {
    let mut pairs = Vec::from_iter(values);
    pairs.sort_by_key(|(key, _)| ![ENFORCED, PARTITIONS, REPLICATION].contains(&key.as_str()));
    pairs.into_iter().map(|(key, text)| format!("{key} = {}", value(text))).collect()
}

fn version(subject: &str, ListedVersion { schema, is_unchecked }: &ListedVersion) -> Vec<String> {
    let mut lines = vec![
        format!("[[subjects.{}.versions]]", key(subject)),
        format!("type = {}", quoted(schema.schema_type.name())),
    ];
    if !schema.references.is_empty() {
        lines.push("references = [".to_owned());
        lines.extend(schema.references.iter().map(
            |SchemaReference { name, subject, version, .. }| {
                let (name, subject) = (quoted(name), quoted(subject));
                format!("  {{ name = {name}, subject = {subject}, version = {version} }},")
            },
        ));
        lines.push("]".to_owned());
    }
    let contract = &schema.contract;
    for (name, part) in [("metadata", &contract.metadata), ("rule-set", &contract.rule_set)] {
        let Some(json) = part else { continue };
        lines
            .push(format!("{name} = {}", multi_line(indented_json(json).as_ref().unwrap_or(json))));
    }
    lines.extend(is_unchecked.then(|| "unchecked = true".to_owned()));
    let indented = indented_json(&schema.text);
    lines.push(format!("schema = {}", multi_line(indented.as_ref().unwrap_or(&schema.text))));
    lines
}

fn roles(contents: &ClusterContents) -> Option<Vec<String>> {
    let mut users: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for member in &contents.members {
        users.entry(&member.role).or_default().push(user(&member.user));
    }
    let lines = users.iter().map(|(role, users)| {
        let start = if role.starts_with(ROLE) { ROLE } else { "" };
        format!("{} = {}", key(&[start, role].concat()), list(users.iter().map(String::as_str)))
    });
    (!users.is_empty()).then(|| ["[roles]".to_owned()].into_iter().chain(lines).collect())
}

/// Gives each principal one entry for each resource.
fn acls(contents: &ClusterContents) -> Vec<Vec<String>> {
    let mut alike: BTreeMap<Acl, Vec<&Acl>> = BTreeMap::new();
    for acl in &contents.acls {
        let pattern = Acl { operation: Operation::All, denies: false, ..acl.clone() };
        alike.entry(pattern).or_default().push(acl);
    }
    let entry = |(pattern, acls): (Acl, Vec<&Acl>)| {
        let mut lines =
            vec!["[[acls]]".to_owned(), format!("principal = {}", quoted(&pattern.principal))];
        lines.extend(resource(&pattern));
        for (verb, denies) in [("allow", false), ("deny", true)] {
            let own = acls.iter().filter(|acl| acl.denies == denies);
            let words = Vec::from_iter(own.map(|acl| acl.operation.word()));
            lines.extend((!words.is_empty()).then(|| format!("{verb} = {}", list(words))));
        }
        lines
    };
    alike.into_iter().map(entry).collect()
}

fn resource(acl: &Acl) -> Vec<String> {
    let (key, name) = match (acl.kind, acl.name.strip_prefix(OWNED)) {
        (ResourceType::Cluster, Some(prefix)) => ("acls", prefix),
        (ResourceType::Cluster, None) => {
            let key = if acl.name == CLUSTER_NAME { "cluster" } else { "cluster-operations" };
            return vec![format!("{key} = true")];
        }
        (kind, _) => (kind.word(), acl.name.as_str()),
    };
    let star = if acl.is_prefixed { "*" } else { "" };
    let mut lines = vec![format!("{key} = {}", quoted(&[name, star].concat()))];
    let resembles_prefix = !acl.is_prefixed && name.ends_with('*') && name != EVERY_NAME;
    lines.extend(resembles_prefix.then(|| "literal = true".to_owned()));
    lines
}
