//! The audit topic has the logins of every listener, and only an ACL with its name opens it.

use std::collections::BTreeSet;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use waymark_client::{
    AUDIT_TOPIC, Acl, AclOperation, AclResource, Admin, AuditEntry, AuditSearch, Client, ErrorCode,
    Secret,
};

use super::nodes::{Nodes, Port};
use crate::cluster::eventually;

async fn records(admin: &Admin) -> waymark_client::Result<Vec<AuditEntry>> {
    let mut search = AuditSearch::default();
    search.limit = 1_000;
    Ok(admin.search_audit(&search, |value| Some(value.clone())).await?.unwrap().entries)
}

#[tokio::test]
async fn every_listener_records_its_logins_and_no_wildcard_reads_them() {
    let (nodes, admin) = Nodes::start().await;
    admin.enable_audit().await.unwrap();
    let (password, certificate) = (Secret::generate(), nodes.certificates.admin());
    admin.add_user("ann", &password).await.unwrap();
    let reading = |topic: &str| {
        vec![Acl::allow("User:ann", AclOperation::Read, AclResource::Topic(topic.to_owned()))]
    };
    admin.add_acls(reading("*")).await.unwrap();

    let security = nodes.certificates.anonymous().password("ann", password.clone());
    let ann = Client::connect(nodes.client_config(security)).await.unwrap().admin();
    assert!(records(&ann).await.unwrap_err().is(ErrorCode::PermissionDenied));
    nodes.plain(1, "ann", password.expose()).await;
    nodes.plain(2, "ann", "a wrong password").await;
    let _kafka = nodes.tls(3, Port::Ssl, Some(&certificate)).await.unwrap();
    nodes.scrape(1, Some(&certificate)).await.unwrap();
    let mut registry = nodes.tls(2, Port::Registry, Some(&certificate)).await.unwrap();
    registry.write_all(b"GET /subjects HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    registry.read_u8().await.unwrap();

    admin.add_acls(reading(AUDIT_TOPIC)).await.unwrap();
    let expected = [
        "login User:admin by certificate at grpc",
        "login User:admin by certificate at kafka",
        "login User:admin by certificate at metrics",
        "login User:admin by certificate at registry",
        "login User:ann by password at grpc",
        "login User:ann by password at kafka",
        "failed_login User:ann the password is wrong",
        "refusal User:ann User:ann may not describe topic",
        "read User:ann topic __audit",
    ];
    let line = |entry: &AuditEntry| {
        assert!(!entry.fields.to_string().contains(password.expose()));
        format!("{} {} {}", entry.text("type"), entry.text("principal"), entry.summary())
    };
    eventually("the topic has all events", async || {
        let lines: BTreeSet<String> = records(&ann).await.unwrap().iter().map(line).collect();
        let is_missing = |start: &&str| !lines.iter().any(|line| line.starts_with(start));
        expected
            .into_iter()
            .find(is_missing)
            .map_or(Ok(()), |missing| Err((missing, lines.clone())))
    })
    .await;
}
