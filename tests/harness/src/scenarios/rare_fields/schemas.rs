//! The step of a round that imports a schema with a reference, reads it and removes it.

use waymark_proto::v1;

use super::caller::{Checked, FieldCaller, same};

/// Checks that an import keeps its id, its version, its GUID and its deletion.
pub(super) async fn import_and_remove(caller: &mut FieldCaller, name: &str) -> Checked {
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
