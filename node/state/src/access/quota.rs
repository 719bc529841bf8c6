//! Quotas of users and client ids, and which of them applies to a caller.

use std::collections::BTreeMap;
use std::fmt;

numbered! {
    /// What a quota limits, for each second and node.
    Rate {
        Produce = 1 "producer_byte_rate", Consume = 2 "consumer_byte_rate",
        Requests = 3 "request_rate",
    }
}

/// The limits of one entity.
pub type Rates = BTreeMap<Rate, u64>;

/// A user, a client id, or both. An empty name stands for the default.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    /// The user, without `User:`.
    pub user: Option<String>,
    /// The client id.
    pub client_id: Option<String>,
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [("user", &self.user), ("client id", &self.client_id)].into_iter();
        let parts = parts.filter_map(|(what, name)| match name.as_deref()? {
            "" => Some(format!("the default {what}")),
            name => Some(format!("{what} {name:?}")),
        });
        f.write_str(&parts.collect::<Vec<_>>().join(" with "))
    }
}

/// All quotas of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quotas(pub(crate) BTreeMap<QuotaEntity, Rates>);

impl Quotas {
    /// Returns all entities with their limits.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &Rates)> {
        self.0.iter()
    }

    /// Returns a caller's limit by Kafka's precedence, and the entity whose callers share it.
    #[must_use]
    pub fn limit(&self, user: &str, client_id: &str, rate: Rate) -> Option<(QuotaEntity, u64)> {
        if self.0.is_empty() {
            return None;
        }
        let closest_first = |name: &str| [Some(name.to_owned()), Some(String::new()), None];
        let mut entities = closest_first(user).into_iter().flat_map(|user| {
            closest_first(client_id).map(|client_id| QuotaEntity { user: user.clone(), client_id })
        });
        entities.find_map(|entity| {
            let limit = *self.0.get(&entity)?.get(&rate)?;
            // Under a default, each user and each client id has a limit of its own.
            let user = entity.user.map(|_| user.to_owned());
            Some((
                QuotaEntity { user, client_id: entity.client_id.map(|_| client_id.into()) },
                limit,
            ))
        })
    }
}
