//! Tests a Python client generated from the contract with stock tools, and the discovery available
//! to such a client. The test reports a skip if the tools are unavailable.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tokio::time::timeout;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ListServiceResponse, ServerReflectionRequest};

use crate::cluster::{Cluster, connect};
use crate::installation::pinned_library;
use crate::kafka_clients::secured::cluster::{PASSWORD, SecuredCluster, SecuredPort};

const PROGRAM: &str = include_str!("python_client.py");
const SUCCESS: &str = "read 10 records, committed offset 10";
/// The services that a client of any language may call, besides health and reflection.
const SERVICES: [&str; 6] = [
    "waymark.v1.ClusterService",
    "waymark.v1.FetchService",
    "waymark.v1.OffsetService",
    "waymark.v1.ProduceService",
    "waymark.v1.RecordService",
    "waymark.v1.TopicService",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_python_client_generated_with_stock_tools_works_against_any_node_open_or_secured() {
    let folder = tempfile::tempdir().unwrap();
    let Some(tools) = pinned_library("grpcio") else { return };
    let python = tools.join("bin/python");
    generate(&python, folder.path());
    std::fs::write(folder.path().join("client.py"), PROGRAM).unwrap();
    let outcome = |arguments: &[&str]| {
        let mut command = Command::new(&python);
        let ran = command.arg("client.py").args(arguments).current_dir(&folder).output().unwrap();
        let said = if ran.status.success() { ran.stdout } else { ran.stderr };
        String::from_utf8_lossy(&said).trim().to_owned()
    };
    let cluster = Cluster::start("").await;
    for address in cluster.addresses() {
        assert_eq!(outcome(&[&address]), SUCCESS, "{address}");
    }
    drop(cluster);
    logs_in_with_a_certificate_and_with_a_password(outcome).await;
}

/// `outcome` runs the program, and returns its output or its errors.
async fn logs_in_with_a_certificate_and_with_a_password(outcome: impl Fn(&[&str]) -> String) {
    let cluster = SecuredCluster::start(&[]).await;
    let [first, second] = [1, 2].map(|node| cluster.address(node, SecuredPort::Grpc));
    let [ca, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|it| cluster.admin_file(it));
    assert_eq!(outcome(&[&first, &ca, &certificate, &key]), SUCCESS);

    cluster.add_user("ann");
    let login = format!("ann:{PASSWORD}");
    for (login, code) in [("ann:wrong", "UNAUTHENTICATED"), (&login, "PERMISSION_DENIED")] {
        let refusal = outcome(&[&second, &ca, login]);
        assert!(refusal.contains(code), "{refusal}");
    }
    cluster.run("acl allow ann create,read,write --topic from-python-*");
    cluster.run("acl allow ann read --group python");
    cluster.run("acl allow ann read,alter-configs --group from-python-*");
    assert_eq!(outcome(&[&second, &ca, &login]), SUCCESS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflection_lists_the_services() {
    let cluster = Cluster::start("").await;
    for address in cluster.addresses() {
        let names = timeout(Duration::from_secs(10), services(&address)).await.unwrap();
        for service in SERVICES {
            assert!(names.iter().any(|name| name == service), "{service} is not among {names:?}");
        }
    }
}

/// Returns the services that a node lists through reflection.
async fn services(address: &str) -> Vec<String> {
    let ask = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut client = ServerReflectionClient::new(connect(address));
    let answers = client.server_reflection_info(tokio_stream::once(ask)).await.unwrap();
    let answer = answers.into_inner().message().await.unwrap().unwrap();
    let Some(MessageResponse::ListServicesResponse(ListServiceResponse { service })) =
        answer.message_response
    else {
        panic!("not a list of services: {answer:?}");
    };
    service.into_iter().map(|service| service.name).collect()
}

fn generate(python: &Path, folder: &Path) {
    let contract = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/proto");
    let package = contract.join("waymark/v1");
    let files = std::fs::read_dir(&package).unwrap().map(|entry| entry.unwrap().path());
    let mut command = Command::new(python);
    command.args(["-m", "grpc_tools.protoc", "-I"]).arg(&contract);
    command.args(["--python_out=.", "--grpc_python_out=."]).args(files).current_dir(folder);
    run(&mut command).unwrap();
}

/// Runs a program to completion. The error is what it printed.
pub(crate) fn run(command: &mut Command) -> Result<(), String> {
    let ran = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if ran.status.success() {
        return Ok(());
    }
    let said = [ran.stdout, ran.stderr].concat();
    Err(String::from_utf8_lossy(&said).trim().to_owned())
}
