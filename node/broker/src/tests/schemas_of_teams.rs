//! What one team can do to the schemas of another, and what it learns of them.

use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::schemas::{
    RegistryMode, SchemaDefinition, SchemaKey, SchemaReference, SchemaType,
};

use super::auditing::{AuditedNode, EVENTS, deadline, reading};
use crate::access::{AccessChange, Acl, Guard, Operation};
use crate::schemas::{NewSchema, SettingsChange};

const FIXED: &str = r#"{"type":"fixed","name":"F","size":1}"#;

/// Starts a node at which `User:ann` has the subjects of `orders`.
async fn node_with_owner() -> AuditedNode {
    let node = AuditedNode::start().await;
    let operations = [Operation::Write, Operation::Delete, Operation::AlterConfigs];
    let add = operations.map(|operation| Acl { operation, ..reading("orders".to_owned()) }).into();
    let change = AccessChange::Acls { add, remove: Vec::new() };
    node.admin().change_access(change, deadline()).await.unwrap();
    node
}

async fn register(
    guard: &Guard,
    subject: &str,
    text: &str,
    references: Vec<SchemaReference>,
) -> Result<i32, Failure> {
    let request = NewSchema {
        subject: subject.to_owned(),
        schema: SchemaDefinition::new(SchemaType::Avro, text, references),
        expected_number: None,
        imported: None,
        guid: None,
    };
    Ok(guard.register_schema(&request, deadline()).await?.stored.id)
}

async fn set_mode(guard: &Guard, subject: &str, mode: RegistryMode) -> Result<(), Failure> {
    let change = SettingsChange { mode: Some(Some(mode)), ..SettingsChange::default() };
    guard.alter_registry(subject, change, deadline()).await
}

#[tokio::test(start_paused = true)]
async fn only_an_administrator_takes_an_id_during_an_import_whenever_the_mode_was_set() {
    let node = node_with_owner().await;
    let owner = node.guard("User:ann");
    set_mode(&owner, "orders-key", RegistryMode::ReadWrite).await.unwrap();
    set_mode(&node.admin(), "", RegistryMode::Import).await.unwrap();
    let late = set_mode(&owner, "orders-value", RegistryMode::ReadWrite).await.unwrap_err();
    let early = register(&owner, "orders-key", FIXED, Vec::new()).await.unwrap_err();
    assert_eq!([late.code, early.code], [FailureCode::PolicyViolation; 2]);
    set_mode(&node.admin(), "urgent-value", RegistryMode::ReadWrite).await.unwrap();
    register(&node.admin(), "urgent-value", r#""int""#, Vec::new()).await.unwrap();
    set_mode(&node.admin(), "", RegistryMode::ReadWrite).await.unwrap();
    assert!(register(&owner, "orders-key", FIXED, Vec::new()).await.unwrap() > 100_000);
}

#[tokio::test(start_paused = true)]
async fn a_refused_deletion_names_whose_reference_it_is_and_no_hidden_subject() {
    let node = node_with_owner().await;
    let owner = node.guard("User:ann");
    register(&owner, "orders-value", FIXED, Vec::new()).await.unwrap();
    let references = vec![SchemaReference::new("F", "orders-value", 1)];
    register(&node.admin(), "salaries-value", r#"["null","F"]"#, references).await.unwrap();
    for (guard, sees_subject) in [(owner, false), (node.admin(), true)] {
        let deleted = guard.delete_versions("orders-value", vec![1], false, deadline()).await;
        let refusal = deleted.unwrap_err();
        assert!(refusal.message.contains("Node:1 has registered id 2"), "{refusal}");
        assert_eq!(refusal.message.contains("salaries"), sees_subject, "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_denied_schema_id_is_audited_with_the_topic_that_its_caller_does_not_learn() {
    let node = node_with_owner().await;
    let id = register(&node.admin(), "salaries-value", FIXED, Vec::new()).await.unwrap();
    let denial = node.guard("User:ann").schema(SchemaKey::Id(id), deadline()).await.unwrap_err();
    assert!(!denial.message.contains("salaries"));
    let reason = node.shown(EVENTS, &["reason"]).await.concat();
    assert!(reason.starts_with("schema id 1: User:ann") && reason.contains("salaries"), "{reason}");
}
