//! The web console against real nodes: its server over plain HTTP, and its pages in a browser.

mod browser;
mod guards;
mod searching;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::cluster::{Cluster, Program};
use crate::resources::free_ports;

/// Starts one node with these settings of `[console]`, and returns its console.
async fn node_with_console(settings: &str) -> (Cluster, ConsoleCaller) {
    let mut cluster = Cluster::of_size(1, Program::Current, &format!("[console]\n{settings}"));
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    cluster.set(1, "WAYMARK_CONSOLE_ADDRESS", &address);
    (cluster.begin().await, ConsoleCaller { address })
}

struct ConsoleCaller {
    address: String,
}

impl ConsoleCaller {
    /// Sends a request of HTTP/1.0, whose answer has no chunks. Returns its status and its body.
    async fn send(&self, line: &str, headers: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        stream
            .write_all(format!("{line} HTTP/1.0\r\n{headers}\r\n{body}").as_bytes())
            .await
            .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.to_owned())
    }

    async fn get(&self, route: &str) -> (u16, String) {
        self.send(&format!("GET /api/v1/{route}"), "host: localhost\r\n", "").await
    }

    async fn post(&self, route: &str, body: &Value) -> (u16, String) {
        let (body, line) = (body.to_string(), format!("POST /api/v1/{route}"));
        let length = body.len();
        let headers = format!(
            "host: localhost\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n"
        );
        self.send(&line, &headers, &body).await
    }

    /// Returns the records of one page, and its cursor.
    async fn search(&self, request: &Value) -> (Vec<Value>, Value) {
        let (status, body) = self.post("records/search", request).await;
        let lines: Vec<Value> = body.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
        let cursor = lines.last().unwrap()["cursor"].clone();
        assert!(status == 200 && cursor.is_array() && !body.contains("\"problem\""), "{body}");
        (lines.iter().filter_map(|it| it.get("record")).cloned().collect(), cursor)
    }
}
