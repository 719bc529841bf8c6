//! Tests of decisions against a naive model, of the precedence of quotas, and of conditions.

mod rotation;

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
        rotation::any_rotation(),
        acls.prop_map(|(add, remove)| AccessChange::Acls { add, remove }),
        (vec(any_acl(), 0..3), vec(any_acl(), 0..2)).prop_map(|(add, remove)| {
            AccessChange::OwnedAcls { prefixes: vec!["a".into(), "b".into()], add, remove }
        }),
        ("Role:[ab]", vec("User:[ab]", 0..3), vec("User:[ab]", 0..3))
            .prop_map(|(role, add, remove)| AccessChange::Role { role, add, remove }),
        user.prop_map(|(name, set, delete, must_exist)| AccessChange::User {
            name,
            set,
            delete,
            must_exist
        }),
        limit::tests::any_limit_change(),
        allowance::tests::any_allowance_change(),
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
    with_acls(acls).allows(Principals::of(principal), operation, Resource::topic(topic))
}

fn with_acls(acls: &[Acl]) -> AccessState {
    AccessState { acls: Acls(acls.iter().cloned().collect()), ..AccessState::default() }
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

fn role(add: &[&str], remove: &[&str]) -> AccessChange {
    let [add, remove] = [add, remove].map(|all| all.iter().map(ToString::to_string).collect());
    AccessChange::Role { role: "Role:r".to_owned(), add, remove }
}

#[test]
fn a_role_gives_its_rights_until_it_is_taken_away() {
    let mut state = with_acls(&[Acl { principal: "Role:r".into(), ..writing("a", false) }]);
    let may_write_afterwards = [role(&["User:a"], &[]), role(&[], &["User:a"])].map(|change| {
        state.apply(change).unwrap();
        state.allows(Principals::of("User:a"), Operation::Write, Resource::topic("a"))
    });
    assert_eq!(may_write_afterwards, [true, false]);
}

#[test]
fn the_denial_of_a_tokens_role_wins_over_the_users_own_right() {
    let state =
        with_acls(&[writing("*", false), Acl { principal: "Role:r".into(), ..writing("a", true) }]);
    let who = Principals { own: "User:a", token_roles: &["Role:r".to_owned()] };
    assert!(!state.allows(who, Operation::Write, Resource::topic("a")));
}

#[test]
fn only_an_acl_with_its_whole_name_opens_the_audit_topic_and_any_denial_closes_it() {
    let allowed = |audit_topic| {
        let acls =
            [("*", "a"), ("__*", "a"), ("__audit*", "a"), ("__audit", "a"), ("__audit", "*")];
        acls.map(|(allowed, denied)| {
            let state = with_acls(&[writing(allowed, false), writing(denied, true)]);
            let (who, topic) = (Principals::of("User:a"), Resource::topic(AUDIT_TOPIC));
            AccessState { audit_topic, ..state }.allows(who, Operation::Write, topic)
        })
    };
    let (id, batch) = (waymark_proto::ids::TopicId([1; 16]), HistoryBatch::default());
    let own = Some(AuditTopic { id, last_to_copy: None, batch });
    assert_eq!(allowed(None), [true, true, true, true, false], "an ordinary topic has the name");
    assert_eq!(allowed(own), [false, false, false, true, false]);
}

#[test]
fn a_user_has_a_limited_number_of_roles_and_a_repeated_change_succeeds() {
    let mut state = AccessState::default();
    let mut give = |number: usize| {
        let (role, add) = (format!("Role:{number}"), vec!["User:a".to_owned()]);
        state.apply(AccessChange::Role { role, add, remove: Vec::new() })
    };
    assert!((0..MAX_ROLES).all(|number| give(number) == Ok(true)));
    assert!(give(0) == Ok(false) && give(MAX_ROLES).is_err());
}

#[test]
fn a_principal_may_write_some_topic_unless_every_allowed_one_is_denied() {
    let any = |allowed: &str, denied: &str| {
        let state = with_acls(&[writing(allowed, false), writing(denied, true)]);
        state.allow_any(Principals::of("User:a"), Operation::Write, ResourceType::Topic)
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
