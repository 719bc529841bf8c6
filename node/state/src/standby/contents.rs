//! The part of a catalog that a standby copies. `rows::copied` turns it into rows and back.

use std::collections::BTreeMap;

use waymark_proto::mirror::CatalogRowKind;

use crate::access::{AUDIT_TOPIC, AccessState, Acl, ResourceType};
use crate::schemas::SchemaRegistry;
use crate::topic_config::TopicDefaults;

/// Rights, schemas and settings, without the history and without the audit topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopiedContents {
    pub(crate) access: AccessState,
    pub(crate) schemas: SchemaRegistry,
    pub(crate) groups: BTreeMap<String, CopiedSettings>,
    pub(crate) defaults: TopicDefaults,
    pub(crate) topics: BTreeMap<String, CopiedSettings>,
    pub(crate) erasures: BTreeMap<String, u64>,
}

/// The own settings of a group or a topic, and the principal for whom they count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CopiedSettings {
    pub(crate) configs: BTreeMap<String, String>,
    pub(crate) creator: String,
}

/// A row of the contents, with what a process must know of it without reading its value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopiedRow {
    /// Its key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// Its kind.
    pub kind: CatalogRowKind,
    /// What it is, for people.
    pub text: String,
    /// The user of a password, a subject of a schema, or the topic of settings and erasures.
    pub name: String,
    /// The id of a schema.
    pub schema_id: i32,
    /// The ids that a schema refers to.
    pub referenced_ids: Vec<i32>,
}

/// Each cluster has an audit topic of its own, and so its own rights to it.
pub(crate) fn is_of_audit_topic(acl: &Acl) -> bool {
    acl.kind == ResourceType::Topic && !acl.is_prefixed && acl.name == AUDIT_TOPIC
}
