//! The rows in which a catalog travels to a standby. Most are the stored ones; the tags 45 to 47
//! exist only here, and among the rows that wait at a standby.

use waymark_proto::mirror::CatalogRowKind as Kind;
use waymark_proto::stored::{GroupConfigsRow, StoredErasureMark, StoredGroupConfig};
use waymark_proto::tls::CertificateId;

use super::key::{self, KeyReader, KeyWriter, read_key};
use super::{RowError, access, read, row, schemas};
use crate::access::AccessRow;
use crate::codec::rotation::certificate_id;
use crate::reply::Row;
use crate::schemas::RegistryRow;
use crate::standby::{CopiedContents, CopiedRow, CopiedSettings};
use crate::topic_config::TopicDefaults;

const FAMILY: &str = "copied";

fn described(Row { key, value }: Row, kind: Kind, text: String, name: &str) -> CopiedRow {
    let (value, name) = (value.unwrap_or_default(), name.to_owned());
    CopiedRow { key, value, kind, text, name, ..CopiedRow::default() }
}

fn settings_row(tag: u8, name: &str, settings: &CopiedSettings) -> Row {
    let config = |(key, value)| StoredGroupConfig { key, value: Some(value) };
    let configs = settings.configs.clone().into_iter().map(config).collect();
    let message = GroupConfigsRow { configs, creator: settings.creator.clone() };
    row(KeyWriter::new(tag).text(name).finish(), Some(message))
}

fn settings_of(key: &[u8], value: &[u8]) -> Result<(String, CopiedSettings), RowError> {
    let name = read_key(FAMILY, key, KeyReader::text)?.to_owned();
    let GroupConfigsRow { configs, creator } = read(FAMILY, value)?;
    let configs = configs.into_iter().filter_map(|config| Some((config.key, config.value?)));
    Ok((name, CopiedSettings { configs: configs.collect(), creator }))
}

impl CopiedRow {
    /// Returns the certificate that the row of this key revokes.
    #[must_use]
    pub fn revoked_certificate(key: &[u8]) -> Option<CertificateId> {
        certificate_id(key.strip_prefix(&[key::REVOKED_CERTIFICATE])?).ok()
    }

    /// Returns whether the row of this key waits for the promotion. Quotas and limits would hold
    /// the mirror up, and a mirror topic takes its settings from its source.
    pub(crate) fn is_deferred(key: &[u8]) -> bool {
        let tags =
            [key::QUOTA, key::LIMIT, key::ALLOWANCES, key::COPIED_DEFAULTS, key::COPIED_TOPIC];
        key.first().is_some_and(|tag| tags.contains(tag))
    }

    /// Returns whether the row of this key belongs to the schema registry.
    pub(crate) fn is_of_registry(key: &[u8]) -> bool {
        key.first().is_some_and(|tag| (key::REGISTRY..=key::SCHEMA_VERSION).contains(tag))
    }
}

impl CopiedContents {
    /// Returns all rows, sorted by key.
    #[must_use]
    pub fn rows(&self) -> Vec<CopiedRow> {
        let mut rows: Vec<CopiedRow> =
            self.access.rows().filter_map(|about| self.access_row(&about)).collect();
        rows.extend(self.schemas.rows().map(|about| self.registry_row(&about)));
        rows.extend(self.groups.iter().map(|(name, settings)| {
            let text = format!("the settings of group {name:?}");
            described(settings_row(key::GROUP_CONFIGS, name, settings), Kind::Group, text, name)
        }));
        let configs = self.defaults.values().clone();
        let defaults = CopiedSettings { configs, creator: String::new() };
        let defaults = settings_row(key::COPIED_DEFAULTS, "", &defaults);
        rows.push(described(defaults, Kind::Topic, "the defaults of topics".to_owned(), ""));
        rows.extend(self.topics.iter().map(|(name, settings)| {
            let text = format!("the settings of topic {name}");
            described(settings_row(key::COPIED_TOPIC, name, settings), Kind::Topic, text, name)
        }));
        rows.extend(self.erasures.iter().map(|(topic, mark)| {
            let key = KeyWriter::new(key::COPIED_ERASURE).text(topic).finish();
            let message = StoredErasureMark { topic: String::new(), mark: *mark };
            let text = format!("an erasure in topic {topic}");
            described(row(key, Some(message)), Kind::Erasure, text, topic)
        }));
        rows.sort_by(|one, other| one.key.cmp(&other.key));
        rows
    }

    fn access_row(&self, about: &AccessRow) -> Option<CopiedRow> {
        let (kind, text, name) = match about {
            AccessRow::Acl(acl) => (Kind::Right, format!("the ACL {acl}"), ""),
            AccessRow::OwnersDenial(acl) => (Kind::Right, format!("an owner's ACL {acl}"), ""),
            AccessRow::Roles(user) => (Kind::Right, format!("the roles of {user:?}"), ""),
            AccessRow::User(name) => (Kind::Password, format!("the password of {name:?}"), &**name),
            AccessRow::OldPasswords(name) => {
                (Kind::Password, format!("the old passwords of {name:?}"), &**name)
            }
            AccessRow::Revoked(id) => {
                (Kind::Revocation, format!("the revocation of certificate {id}"), "")
            }
            AccessRow::Quota(entity) => (Kind::Quota, format!("the quota of {entity}"), ""),
            AccessRow::Limit(prefix) => (Kind::Quota, format!("the limits of {prefix:?}"), ""),
            AccessRow::Allowances(team) => (Kind::Quota, format!("the allowances of {team}"), ""),
            AccessRow::Record(_) | AccessRow::AuditTopic => return None,
        };
        Some(described(access::row_of(&self.access, about.clone()), kind, text, name))
    }

    fn registry_row(&self, about: &RegistryRow) -> CopiedRow {
        let (registry, row) = (&self.schemas, schemas::row_of(&self.schemas, about));
        let text = match *about {
            RegistryRow::Root => "the counters and settings of the registry".to_owned(),
            RegistryRow::Subject(ref name) => format!("subject {name:?}"),
            RegistryRow::Version(ref name, number) => {
                format!("version {number} of subject {name:?}")
            }
            RegistryRow::Schema(schema_id) => {
                let subject = registry.uses(schema_id).next().map_or("", |(subject, ..)| subject);
                let schema = registry.schema(schema_id).into_iter();
                let references = schema.flat_map(|schema| &schema.definition.references);
                let versions =
                    references.filter_map(|one| registry.version(&one.subject, one.version));
                let referenced_ids = versions.map(|version| version.id).collect();
                let row = described(row, Kind::Schema, format!("schema {schema_id}"), subject);
                return CopiedRow { schema_id, referenced_ids, ..row };
            }
        };
        described(row, Kind::Registry, text, "")
    }

    /// Adds rows, which must be sorted by key.
    ///
    /// # Errors
    /// If one is malformed, or of a family that no standby copies.
    pub(crate) fn load<'a>(
        &mut self,
        rows: impl IntoIterator<Item = (&'a Vec<u8>, &'a Vec<u8>)>,
    ) -> Result<(), RowError> {
        rows.into_iter().try_for_each(|(key, value)| self.load_row(key, value))
    }

    fn load_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), RowError> {
        let Some((&tag, key)) = key.split_first() else {
            return Err(RowError::UnknownFamily(None));
        };
        match tag {
            key::ACL..=key::QUOTA
            | key::OWNERS_DENIAL..=key::REVOKED_CERTIFICATE
            | key::ALLOWANCES => access::load(&mut self.access, tag, key, value)?,
            key::REGISTRY..=key::SCHEMA_VERSION => {
                schemas::load(&mut self.schemas, tag, key, value)?;
            }
            key::GROUP_CONFIGS => self.groups.extend([settings_of(key, value)?]),
            key::COPIED_TOPIC => self.topics.extend([settings_of(key, value)?]),
            key::COPIED_DEFAULTS => {
                let (_, settings) = settings_of(key, value)?;
                let values = settings.configs.iter().map(|(key, value)| (&**key, Some(&**value)));
                self.defaults = TopicDefaults::default().changed(values)?;
            }
            key::COPIED_ERASURE => {
                let topic = read_key(FAMILY, key, KeyReader::text)?.to_owned();
                self.erasures.insert(topic, read::<StoredErasureMark>(FAMILY, value)?.mark);
            }
            other => return Err(RowError::UnknownFamily(Some(other))),
        }
        Ok(())
    }
}
