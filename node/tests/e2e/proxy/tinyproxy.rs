//! Runs Tinyproxy on loopback, and reads in its log which requests it has got.

use std::fs;
use std::net::TcpStream;
use std::process::{Child, Command};

use tempfile::TempDir;

use crate::cluster::eventually;
use crate::installation::report_unavailable;
use crate::resources::free_ports;

pub(super) const PASSWORD: &str = "hunter2";

/// A proxy that demands a password. Killed when dropped.
pub(super) struct Tinyproxy {
    folder: TempDir,
    port: u16,
    process: Child,
}

impl Tinyproxy {
    /// Starts it with further lines of configuration. Returns `None` if it is not installed.
    pub(super) async fn start(lines: &str) -> Option<Self> {
        let folder = TempDir::new().unwrap();
        let [port] = free_ports();
        let [config, log] = ["config", "log"].map(|name| folder.path().join(name));
        let text = format!(
            "Listen 127.0.0.1\nPort {port}\nMaxClients 50\nTimeout 60\nLogLevel Connect\n\
             LogFile {log:?}\nBasicAuth ann {PASSWORD}\n{lines}\n"
        );
        fs::write(&config, text).unwrap();
        let spawned = Command::new("tinyproxy").args(["-d", "-c"]).arg(config).spawn();
        let process =
            spawned.map_err(|why| report_unavailable("tinyproxy", &why.to_string())).ok()?;
        let proxy = Self { folder, port, process };
        eventually("the proxy listens", async || TcpStream::connect(("127.0.0.1", port))).await;
        Some(proxy)
    }

    pub(super) fn url(&self) -> String {
        format!("http://ann:{PASSWORD}@127.0.0.1:{}", self.port)
    }

    /// Returns the variables of other programs, and Waymark's own if it is to use the proxy.
    pub(super) fn variables(&self, is_used: bool) -> Vec<(&'static str, String)> {
        let of_others = ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY"];
        let names = of_others.into_iter().chain(is_used.then_some("WAYMARK_PROXY_URL"));
        names.map(|name| (name, self.url())).collect()
    }

    /// Counts the requests that begin with these words. It logs each before it acts on it.
    pub(super) fn requests(&self, words: &str) -> usize {
        let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
        log.matches(&format!("): {words}")).count()
    }
}

impl Drop for Tinyproxy {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
