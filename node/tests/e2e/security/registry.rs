//! Checks who may read a schema over the REST API.

use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use waymark_client::{SchemaDefinition, SchemaReference, SchemaType};

use super::nodes::{Nodes, Port};
use super::rights::Users;
use crate::cluster::TOPIC;

fn request(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
}

async fn get(nodes: &Nodes, user: Option<&Path>, path: &str) -> String {
    let (mut stream, mut response) =
        (nodes.tls(2, Port::Registry, user).await.unwrap(), String::new());
    stream.write_all(request(path).as_bytes()).await.unwrap();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test]
async fn a_reader_of_a_topic_gets_its_schemas_and_their_references_and_no_other() {
    let (nodes, admin) = Nodes::start().await;
    let fixed = |size| format!(r#"{{"type":"fixed","name":"F","size":{size}}}"#);
    let avro = |text: &str, references| SchemaDefinition::new(SchemaType::Avro, text, references);
    admin.register_schema("shared", &avro(&fixed(1), Vec::new())).await.unwrap();
    admin.register_schema("salaries-value", &avro(&fixed(2), Vec::new())).await.unwrap();
    let own = avro(r#"["null","F"]"#, vec![SchemaReference::new("F", "shared", 1)]);
    admin.register_schema(&format!("{TOPIC}-value"), &own).await.unwrap();
    let user = Users::new(&nodes, &admin).await.with_only("read topic").await;

    for (path, status) in [
        ("/schemas/ids/3", "200"),
        ("/schemas/ids/1", "200"),
        ("/subjects/shared/versions/1", "200"),
        ("/schemas/ids/2", "403"),
        ("/subjects/salaries-value/versions", "403"),
        ("/subjects/missing/versions", "403"),
    ] {
        assert_eq!(&get(&nodes, Some(&user), path).await[9..12], status, "{path}");
    }
    assert!(get(&nodes, Some(&user), "/subjects").await.ends_with(&format!("[\"{TOPIC}-value\"]")));
    assert!(!get(&nodes, Some(&user), "/schemas").await.contains("salaries"));
    assert_eq!(&get(&nodes, None, "/schemas/ids/3").await[9..12], "401");
    let mut plain = TcpStream::connect(nodes.address(2, Port::Registry)).await.unwrap();
    plain.write_all(request("/schemas/ids/3").as_bytes()).await.unwrap();
    let mut response = String::new();
    plain.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("requires TLS"), "{response}");
}

#[tokio::test]
async fn a_schema_that_a_user_has_guessed_gives_no_right_to_another_subject() {
    let (nodes, admin) = Nodes::start().await;
    let schema = SchemaDefinition::new(SchemaType::Avro, "\"long\"", Vec::new());
    admin.register_schema("salaries-value", &schema).await.unwrap();
    let user = Users::new(&nodes, &admin).await.with_only("write topic").await;
    let own = nodes.client_of(&user).await.admin();
    assert_eq!(own.register_schema(&format!("{TOPIC}-value"), &schema).await.unwrap().id, 1);

    assert_eq!(
        &get(&nodes, Some(&user), "/subjects/salaries-value/versions/1").await[9..12],
        "403"
    );
    for path in ["/schemas/ids/1", "/schemas/ids/1/subjects", "/schemas/ids/1/versions"] {
        let response = get(&nodes, Some(&user), path).await;
        assert!(&response[9..12] == "200" && !response.contains("salaries"), "{response}");
    }
}
