//! No calls of an owner give anybody a right outside its prefix, or undo an administrator's denial.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};

use super::*;
use crate::access::{AccessChange, CLUSTER_NAME, EVERY_USER};

const OWNER: &str = "User:owner";
const PRINCIPALS: [&str; 4] = [OWNER, "User:other", "Role:r", EVERY_USER];
/// The owner has `ac`, without `acl`. So the names of the cluster's parts begin with its prefix.
const INSIDE: [&str; 3] = ["ac", "ac1", "ac12"];
const OUTSIDE: [&str; 9] =
    ["a", "b", "acl", "acl1", "*", AUDIT_TOPIC, CLUSTER_NAME, OPERATIONS_NAME, "acls:b"];
const OPERATIONS: [Operation; 3] = [Operation::All, Operation::Alter, Operation::Read];

fn acl(principal: &str, kind: ResourceType, pattern: &str, denies: bool) -> Acl {
    let prefix = pattern.strip_suffix('*').filter(|prefix| !prefix.is_empty());
    let (is_prefixed, name) = (prefix.is_some(), prefix.unwrap_or(pattern).to_owned());
    Acl {
        principal: principal.to_owned(),
        kind,
        is_prefixed,
        name,
        operation: Operation::Alter,
        denies,
    }
}

fn administer(state: &mut AccessState, add: Vec<Acl>) {
    state.apply(AccessChange::Acls { add, remove: Vec::new() }).unwrap();
}

fn administrators_denial() -> Acl {
    acl("User:other", ResourceType::Topic, "ac1", true)
}

fn with_an_owner(has_exception: bool) -> AccessState {
    let mut state = AccessState::default();
    let (role, add) = ("Role:r".to_owned(), vec![OWNER.to_owned()]);
    state.apply(AccessChange::Role { role, add, remove: Vec::new() }).unwrap();
    let owning = acl("Role:r", ResourceType::Cluster, "acls:ac*", false);
    let foreign = acl("User:other", ResourceType::Topic, "b*", false);
    administer(&mut state, vec![owning, foreign, administrators_denial()]);
    if has_exception {
        administer(&mut state, vec![acl(OWNER, ResourceType::Cluster, "acls:acl*", true)]);
    }
    state
}

/// Does what the broker does for an owner, and returns whether the change was accepted.
fn as_owner(state: &mut AccessState, add: Vec<Acl>, remove: Vec<Acl>) -> bool {
    let ownership = state.ownership(Principals::of(OWNER));
    let each = add.iter().chain(&remove).map(|acl| ownership.prefix_of(acl).map(str::to_owned));
    let prefixes: Option<Vec<String>> = each.collect();
    prefixes.is_some_and(|prefixes| {
        state.apply(AccessChange::OwnedAcls { prefixes, add, remove }).is_ok()
    })
}

/// Returns every decision that the owner must not change.
fn foreign_decisions(state: &AccessState, has_exception: bool) -> (Vec<bool>, Vec<Ownership>) {
    let mut decisions = Vec::new();
    let everybody = PRINCIPALS.map(Principals::of);
    for kind in ResourceType::VALUES.iter().copied() {
        let is_own =
            |name: &str| kind != ResourceType::Cluster && !has_exception && name.starts_with("ac");
        for name in OUTSIDE.into_iter().filter(|name| !is_own(name)) {
            for who in everybody {
                decisions.extend(
                    OPERATIONS.map(|asked| state.allows(who, asked, Resource { kind, name })),
                );
            }
        }
    }
    decisions.push(state.allows(everybody[1], Operation::Alter, Resource::topic("ac1")));
    decisions.push(state.is_administrators_denial(&administrators_denial()));
    (decisions, everybody.map(|who| state.ownership(who)).into())
}

fn any_acl() -> impl Strategy<Value = Acl> {
    let name = prop_oneof![select(&INSIDE[..]), select(&OUTSIDE[..])];
    let fields = (select(&PRINCIPALS[..]), select(ResourceType::VALUES), name, any::<[bool; 2]>());
    let drawn = (fields, select(&OPERATIONS[..])).prop_map(
        |((principal, kind, name, [is_prefixed, denies]), operation)| Acl {
            is_prefixed,
            operation,
            ..acl(principal, kind, name, denies)
        },
    );
    prop_oneof![9 => drawn, 1 => Just(administrators_denial())]
}

fn no_sequence_reaches_outside() -> bool {
    let calls = vec((vec(any_acl(), 0..3), vec(any_acl(), 0..2)), 1..30);
    let config = Config {
        failure_persistence: None,
        max_shrink_iters: 0,
        ..Config::with_cases(crate::tests::scaled_cases(500))
    };
    let outcome = TestRunner::new(config).run(&(any::<bool>(), calls), |(has_exception, calls)| {
        let mut state = with_an_owner(has_exception);
        let before = foreign_decisions(&state, has_exception);
        for (add, remove) in calls {
            if as_owner(&mut state, add, remove) {
                prop_assert!(foreign_decisions(&state, has_exception) == before);
            }
        }
        Ok(())
    });
    outcome.is_ok()
}

#[test]
fn no_sequence_of_an_owners_calls_changes_a_right_outside_its_prefix() {
    assert!(no_sequence_reaches_outside());
}

#[test]
fn an_owner_removes_its_own_denial_until_an_administrator_adds_it_too() {
    let (mut state, denial) =
        (with_an_owner(false), acl("User:x", ResourceType::Group, "ac*", true));
    for _retry in 0..2 {
        assert!(as_owner(&mut state, vec![denial.clone()], Vec::new()));
    }
    for _retry in 0..2 {
        assert!(as_owner(&mut state, Vec::new(), vec![denial.clone()]));
    }
    assert!(state.owners_denials.is_empty() && !state.acls.0.contains(&denial));
    assert!(as_owner(&mut state, vec![denial.clone()], Vec::new()));
    administer(&mut state, vec![denial.clone()]);
    assert!(!as_owner(&mut state, Vec::new(), vec![denial]));
}

#[test]
fn an_owner_who_is_shut_out_owns_nothing() {
    let mut state = with_an_owner(false);
    administer(&mut state, vec![acl(OWNER, ResourceType::Cluster, CLUSTER_NAME, true)]);
    assert_eq!(state.ownership(Principals::of(OWNER)).prefixes().count(), 0);
}

#[test]
fn an_owner_fills_only_its_own_room_and_can_always_remove() {
    let mut state = with_an_owner(false);
    let numbered = |number| acl("User:x", ResourceType::Topic, &format!("ac{number}"), false);
    assert!(as_owner(&mut state, (1..MAX_OWNED_ACLS).map(numbered).collect(), Vec::new()));
    assert!(!as_owner(&mut state, vec![numbered(0)], Vec::new()));
    assert!(as_owner(&mut state, vec![numbered(1)], vec![numbered(2)]));
}

#[test]
fn an_operator_has_no_right_to_the_whole_cluster_and_a_denial_of_that_wins() {
    let mut state = AccessState::default();
    let of_cluster = |principal, name, denies| acl(principal, ResourceType::Cluster, name, denies);
    let acls = vec![
        of_cluster("User:operator", OPERATIONS_NAME, false),
        of_cluster("User:admin", CLUSTER_NAME, false),
        of_cluster("User:gone", OPERATIONS_NAME, false),
        of_cluster("User:gone", CLUSTER_NAME, true),
    ];
    administer(&mut state, acls);
    let rights = |user| {
        [Resource::OPERATIONS, Resource::CLUSTER]
            .map(|on| state.allows(Principals::of(user), Operation::Alter, on))
    };
    let expected = [[true, false], [true, true], [false, false]];
    assert_eq!(["User:operator", "User:admin", "User:gone"].map(rights), expected);
}
