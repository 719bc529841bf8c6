//! A real Prometheus scrapes the metrics over TLS.

use std::process::Command;

use serde_json::json;

use super::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::cluster::eventually;
use crate::kafka_clients::steps::Steps;
use crate::kafka_clients::tools::has_program;
use crate::resources::free_ports;

/// Returns a configuration with a job for each kind of credential. JSON is YAML too.
fn configuration(cluster: &SecuredCluster) -> String {
    let trust = json!({ "ca_file": cluster.admin_file("ca.crt") });
    let mut certificate = trust.clone();
    certificate["cert_file"] = json!(cluster.admin_file("tls.crt"));
    certificate["key_file"] = json!(cluster.admin_file("tls.key"));
    let login = |user| json!({ "username": user, "password": PASSWORD });
    let mut jobs = [
        json!({ "job_name": "certificate", "tls_config": certificate }),
        json!({ "job_name": "password", "tls_config": trust, "basic_auth": login("monitor") }),
        json!({ "job_name": "no right", "tls_config": trust, "basic_auth": login("guest") }),
        json!({ "job_name": "nobody", "tls_config": trust }),
    ];
    for job in &mut jobs {
        job["scheme"] = json!("https");
        job["static_configs"] = json!([{ "targets": [cluster.address(1, SecuredPort::Metrics)] }]);
    }
    json!({ "global": { "scrape_interval": "1s" }, "scrape_configs": jobs }).to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Prometheus; runs in .ci/run"]
async fn prometheus_scrapes_with_a_certificate_or_a_password_and_not_without_the_right() {
    if !has_program("prometheus") {
        return;
    }
    let cluster = SecuredCluster::start(&[("WAYMARK_TLS_METRICS", "required")]).await;
    cluster.add_user("guest");
    cluster.add_user("monitor");
    cluster.run("acl allow monitor describe --cluster");
    let ([port], data) = (free_ports(), tempfile::tempdir().unwrap());
    let mut prometheus = Command::new("prometheus");
    prometheus.arg("--config.file").arg(cluster.file(&configuration(&cluster)));
    prometheus.arg("--storage.tsdb.path").arg(data.path());
    prometheus.arg(format!("--web.listen-address=127.0.0.1:{port}"));
    let _running = Steps::of("prometheus", prometheus);
    let mut query = Command::new("promtool");
    query.args(["query", "instant", &format!("http://127.0.0.1:{port}")]);
    query.arg("max by (job) (max_over_time(up[5m]))");
    let expected = [("certificate", 1), ("password", 1), ("no right", 0), ("nobody", 0)];
    eventually("every job has scraped", async || {
        let seen = String::from_utf8(query.output().unwrap().stdout).unwrap();
        let holds = |(job, up): &(_, _)| seen.contains(&format!("{{job={job:?}}} => {up} "));
        expected.iter().all(holds).then_some(()).ok_or(seen)
    })
    .await;
}
