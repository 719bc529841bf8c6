//! The step of a round that imports a schema with a reference, reads it and removes it, and the
//! step in which a version inherits a contract.

use waymark_proto::v1;

use super::caller::{Checked, FieldCaller, same};

pub(super) async fn import_and_inherit(caller: &mut FieldCaller, name: &str) -> Checked {
    import_and_remove(caller, name).await?;
    inherit_a_contract(caller, name).await
}

/// Checks that an import keeps its id, its version, its GUID and its deletion.
async fn import_and_remove(caller: &mut FieldCaller, name: &str) -> Checked {
    let (used, user) = (format!("{name}-used"), format!("{name}-user"));
    let plain = v1!(Schema {
        schema_type: "AVRO",
        text: format!(r#"{{"type":"fixed","name":"F","size":1,"doc":"{name}"}}"#)
    });
    caller.send(&v1!(CheckSchemaRequest { subject: &*used, schema: plain.clone() })).await?;
    caller.send(&v1!(RegisterSchemaRequest { subject: &*used, schema: plain })).await?;
    let alter = v1! { AlterRegistryRequest {
        subject: &*user, compatibility: "NONE".to_owned(), mode: "IMPORT".to_owned(), force: true,
    } };
    caller.send(&alter).await?;
    let reference = v1!(SchemaReference { name: "F", subject: used, version: 1 });
    let schema = v1!(Schema { text: r#"["F"]"#, references: [reference] });
    let (id, guid) = (caller.draw(1_000..1_000_000_000), caller.topic_id());
    let import = v1! { RegisterSchemaRequest {
        subject: &*user, schema: schema, id: id, version: 7, guid: guid.clone(), is_deleted: true,
    } };
    caller.send(&import).await?;
    let found: v1::GetSchemaResponse =
        caller.ask(&v1!(GetSchemaRequest { guid: guid, is_verbatim: true })).await?;
    same(&found.id, &id, "a GUID names another id")?;
    caller.send(&v1!(GetSchemaRequest { id: id })).await?;
    let described: v1::DescribeSubjectResponse =
        caller.ask(&v1!(DescribeSubjectRequest { subject: &*user })).await?;
    let versions =
        Vec::from_iter(described.versions.iter().map(|one| (one.version, one.is_deleted)));
    same(&versions, &vec![(7, true)], "an imported version has changed")?;
    caller
        .send(&v1!(DeleteVersionsRequest { subject: &*user, versions: [7], is_permanent: true }))
        .await?;
    let listed: v1::ListSubjectsResponse =
        caller.ask(&v1!(ListSubjectsRequest { prefix: user })).await?;
    same(
        &listed.subjects.iter().map(|one| one.deleted_versions).sum(),
        &0,
        "a removed version is listed",
    )
}

/// Checks that a version which brings no contract keeps that of the version before it.
async fn inherit_a_contract(caller: &mut FieldCaller, name: &str) -> Checked {
    let subject = format!("{name}-ruled");
    let registration = |schema_type: &str| {
        let schema = v1!(Schema { text: format!(r#"{{"type":"{schema_type}"}}"#) });
        v1!(RegisterSchemaRequest { subject: &*subject, schema: schema })
    };
    let rule =
        r#"{"disabled":false,"kind":"TRANSFORM","mode":"WRITE","name":"e","type":"ENCRYPT"}"#;
    let contract = v1! { SchemaContract {
        metadata: r#"{"properties":{"owner":"a"}}"#.to_owned(),
        rule_set: format!(r#"{{"domainRules":[{rule}]}}"#),
    } };
    let first = v1! { RegisterSchemaContractRequest {
        registration: registration("int"), contract: contract.clone(),
    } };
    caller.send(&first).await?;
    let second: v1::RegisterSchemaResponse = caller.ask(&registration("long")).await?;
    let wanted = v1!(GetSchemaRequest { id: second.version.unwrap_or_default().id });
    let found: v1::GetSchemaContractResponse =
        caller.ask(&v1!(GetSchemaContractRequest { schema: wanted })).await?;
    same(&found.contract, &Some(contract), "a new version has lost its contract")
}
