//! Tests of decisions against a naive model, of the precedence of quotas, and of conditions.

use bytes::Bytes;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use waymark_node_base::mutants;

use super::*;

const PRINCIPALS: [&str; 4] = ["User:a", "User:ab", EVERY_USER, ANONYMOUS];
const NAME: &str = "[abü*]{1,4}";

fn any_acl() -> impl Strategy<Value = Acl> {
    let kind = select(&ResourceType::VALUES[..2]);
    (select(&PRINCIPALS[..]), kind, any::<[bool; 3]>(), NAME, select(Operation::VALUES)).prop_map(
        |(principal, kind, [is_prefixed, one, other], name, operation)| {
            let (principal, denies) = (principal.to_owned(), one && other);
            Acl { principal, kind, is_prefixed, name, operation, denies }
        },
    )
}

/// Generates a change of ACLs, of a user or of a quota.
pub(crate) fn any_change() -> impl Strategy<Value = AccessChange> {
    let acls = (vec(any_acl(), 0..3), vec(any_acl(), 0..3));
    let (mechanism, name) = (|| select(Mechanism::VALUES), || option::of("[ab]?"));
    let credential = "[ab]".prop_map(Bytes::from).prop_map(|key| Credential {
        iterations: 4_096,
        salt: key.clone(),
        stored_key: key.clone(),
        server_key: key,
    });
    let user = (
        "[ab]",
        btree_map(mechanism(), credential, 0..3),
        vec(mechanism(), 0..3),
        any::<Option<bool>>(),
    );
    let quota = (name(), name(), btree_map(select(Rate::VALUES), 0_u64..3, 0..3));
    prop_oneof![
        acls.prop_map(|(add, remove)| AccessChange::Acls { add, remove }),
        user.prop_map(|(name, set, delete, must_exist)| AccessChange::User {
            name,
            set,
            delete,
            must_exist
        }),
        quota.prop_map(|(user, client_id, rates)| AccessChange::Quota {
            entity: QuotaEntity { user, client_id },
            rates
        }),
    ]
}

/// Decides as Kafka's documentation says, by reading every ACL.
fn naive(acls: &[Acl], principal: &str, asked: Operation, topic: &str) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let matching = acls.iter().filter(|acl| {
        let is_for =
            acl.principal == principal || (acl.principal == "User:*" && principal != ANONYMOUS);
        let names = if acl.is_prefixed {
            topic.starts_with(&acl.name)
        } else {
            acl.name == topic || acl.name == "*"
        };
        is_for && names && acl.kind == ResourceType::Topic
    });
    let allowing = match asked {
        Describe => vec![All, Describe, Read, Write, Delete, Alter],
        DescribeConfigs => vec![All, DescribeConfigs, AlterConfigs],
        other => vec![All, other],
    };
    !matching.clone().any(|acl| acl.denies && [All, asked].contains(&acl.operation))
        && matching.clone().any(|acl| !acl.denies && allowing.contains(&acl.operation))
}

fn allows(acls: &[Acl], principal: &str, operation: Operation, topic: &str) -> bool {
    let acls = Acls(acls.iter().cloned().collect());
    acls.deciding(principal, operation, Resource::topic(topic)).is_some_and(|acl| !acl.denies)
}

proptest! {
    #[test]
    fn the_search_decides_like_a_reading_of_every_acl(
        acls in vec(any_acl(), 0..200),
        topic in "[abü*]{0,6}",
    ) {
        for principal in ["User:a", "User:other", ANONYMOUS] {
            for operation in Operation::VALUES.iter().copied() {
                let expected = naive(&acls, principal, operation, &topic);
                prop_assert_eq!(allows(&acls, principal, operation, &topic), expected);
            }
        }
    }
}

fn writing(name: &str, denies: bool) -> Acl {
    let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
    Acl {
        principal: "User:a".to_owned(),
        kind: ResourceType::Topic,
        is_prefixed: prefix.is_some(),
        name: prefix.unwrap_or(name).to_owned(),
        operation: Operation::Write,
        denies,
    }
}

#[test]
fn a_denial_wins_and_the_planted_opposite_is_caught() {
    let acls = [writing("*", false), writing("pay*", true)];
    assert!(!allows(&acls, "User:a", Operation::Write, "payments"));
    let _bug = mutants::plant("deny-loses");
    assert!(allows(&acls, "User:a", Operation::Write, "payments"));
}

#[test]
fn a_principal_may_write_some_topic_unless_every_allowed_one_is_denied() {
    let any = |allowed: &str, denied: &str| {
        let acls = Acls([writing(allowed, false), writing(denied, true)].into());
        acls.allow_any("User:a", Operation::Write, ResourceType::Topic)
    };
    assert!(any("a", "b") && any("a*", "a") && any("a*", "ab*") && any("*", "a*"));
    assert!(!any("a", "a") && !any("ab*", "a*") && !any("a", "*") && !any("*", "*"));
}

#[test]
fn the_closest_quota_applies_and_a_default_is_not_shared() {
    let entity = |user: Option<&str>, client_id: Option<&str>| QuotaEntity {
        user: user.map(str::to_owned),
        client_id: client_id.map(str::to_owned),
    };
    let mut state = AccessState::default();
    let widest_first = [
        (entity(None, Some("")), entity(None, Some("c"))),
        (entity(None, Some("c")), entity(None, Some("c"))),
        (entity(Some(""), None), entity(Some("u"), None)),
        (entity(Some(""), Some("c")), entity(Some("u"), Some("c"))),
        (entity(Some("u"), None), entity(Some("u"), None)),
        (entity(Some("u"), Some("")), entity(Some("u"), Some("c"))),
    ];
    for (limit, (entity, shared_by)) in (1..).zip(widest_first) {
        let rates = [(Rate::Produce, limit)].into();
        assert_eq!(state.apply(AccessChange::Quota { entity, rates }), Ok(true));
        assert_eq!(state.quotas.limit("u", "c", Rate::Produce), Some((shared_by, limit)));
        assert_eq!(state.quotas.limit("u", "c", Rate::Consume), None);
    }
}

#[test]
fn a_new_user_is_not_added_over_another_but_its_repetition_succeeds() {
    let add = |salt: &'static str| {
        let (stored_key, server_key) = (Bytes::new(), Bytes::new());
        let credential = Credential { iterations: 1, salt: salt.into(), stored_key, server_key };
        let set = [(Mechanism::Sha256, credential)].into();
        AccessChange::User { name: "a".into(), set, delete: Vec::new(), must_exist: Some(false) }
    };
    let mut state = AccessState::default();
    assert_eq!([state.apply(add("1")), state.apply(add("1"))], [Ok(true), Ok(false)]);
    assert_eq!(state.apply(add("2")), Err(Refusal::UserCondition { exists: true }));
}

#[test]
fn the_history_keeps_its_newest_records_and_their_numbers() {
    let mut state = AccessState::default();
    (0..HISTORY + 2).for_each(|_| state.record(AuditRecord::default()));
    assert_eq!((state.history.len(), state.history.keys().next()), (HISTORY, Some(&3)));
    assert_eq!(state.version(), HISTORY as u64 + 2);
}
