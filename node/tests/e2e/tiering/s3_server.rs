//! Runs an S3 server on loopback, by `tests/s3_server/run.sh`.

use std::fs::{self, OpenOptions};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;

use tempfile::TempDir;
use waymark_node::storage::bucket::Bucket;

use super::{cluster_with, open};
use crate::cluster::{Cluster, eventually};
use crate::installation::pinned_library;
use crate::resources::free_ports;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/s3_server/run.sh");
/// The key that may do everything, the one that may only read, and the secret of both.
pub(super) const KEY: &str = "AKIAWAYMARKTESTKEY";
pub(super) const READERS_KEY: &str = "AKIAWAYMARKREADER";
pub(super) const SECRET: &str = "hush-the-secret-of-tests";
pub(super) const URL: &str = "s3://waymark/some/prefix";
pub(super) const KEYS: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", KEY), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AWS_SESSION_TOKEN", "")];

/// A server with the bucket of [`URL`]. Killed when dropped.
pub(super) struct SeaweedServer {
    folder: TempDir,
    ports: [u16; 8],
    process: Option<Child>,
}

impl SeaweedServer {
    /// Returns `None` if the server cannot be installed.
    pub(super) async fn start() -> Option<Self> {
        pinned_library("seaweedfs")?;
        let mut server =
            Self { folder: TempDir::new().unwrap(), ports: free_ports(), process: None };
        server.spawn();
        eventually("the bucket is created", async || server.request("PUT", "", "")).await;
        Some(server)
    }

    /// Sends a request as the store's own tools would. The path follows the bucket's name.
    pub(super) fn request(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<String, ExitStatus> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "--noproxy", "*", "--request", method]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{KEY}:{SECRET}")]);
        if !body.is_empty() {
            curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
            curl.args(["--header", "content-type: application/xml", "--data-binary", body]);
        }
        let ran = curl.arg(format!("http://{}/waymark{path}", self.address())).output().unwrap();
        ran.status.success().then(|| String::from_utf8_lossy(&ran.stdout).into()).ok_or(ran.status)
    }

    pub(super) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[0])
    }

    /// Returns the address of one of its web servers that do not speak S3.
    pub(super) fn other_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[6])
    }

    fn settings(&self, url: &str) -> String {
        format!("url = '{url}'\nendpoint = 'http://{}'", self.address())
    }

    pub(super) fn bucket(&self, url: &str) -> Arc<dyn Bucket> {
        open(&self.settings(url), &KEYS, &self.address())
    }

    /// Starts three nodes with the bucket and its key.
    pub(super) async fn cluster(&self) -> Cluster {
        let mut cluster = cluster_with(&self.settings(URL));
        for node in cluster.nodes() {
            KEYS.into_iter().for_each(|(name, value)| cluster.set(node, name, value));
            cluster.set(node, "WAYMARK_LOG_LEVEL", "info,openraft=error,object_store=trace");
        }
        cluster.begin().await
    }

    /// Starts the server, and does not wait for it.
    pub(super) fn spawn(&mut self) {
        let log = self.folder.path().join("log");
        let log = OpenOptions::new().create(true).append(true).open(log).unwrap();
        let mut command = Command::new(SCRIPT);
        command.arg(self.folder.path()).args(self.ports.map(|port| port.to_string()));
        command.env("S3_SECRET", SECRET).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.process = Some(command.spawn().unwrap());
    }

    /// Sends SIGKILL.
    pub(super) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

impl Drop for SeaweedServer {
    fn drop(&mut self) {
        self.kill();
        // No option moves these sockets. A server that has failed early has made none.
        let of_grpc = self.ports.into_iter().skip(1).step_by(2);
        for (part, port) in ["s3", "master", "volume", "filer"].into_iter().zip(of_grpc) {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{port}.sock"));
        }
        if std::thread::panicking() {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = &lines[lines.len().saturating_sub(10)..];
            eprintln!("--- the S3 server, end of its log\n{}", end.join("\n"));
        }
    }
}
