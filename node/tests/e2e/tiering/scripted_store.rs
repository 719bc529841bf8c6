//! An HTTP server on loopback that gives the answers of a script, and records its requests.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// In a script: closes the connection without an answer.
pub(crate) const HANG_UP: &str = "";

#[derive(Default)]
struct Exchanges {
    script: VecDeque<String>,
    /// The first line and the headers of each request.
    requests: Vec<String>,
    connections: usize,
}

/// Serves until the tests end.
pub(crate) struct ScriptedStore {
    pub(crate) address: String,
    exchanges: Arc<Mutex<Exchanges>>,
}

/// Returns an answer. Each of the headers ends its line.
pub(crate) fn answer(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n{headers}\r\n{body}", body.len())
}

impl ScriptedStore {
    #[allow(clippy::disallowed_methods, reason = "rustls alone serves only blocking streams")]
    pub(crate) fn start(tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let store = Self { address, exchanges: Arc::default() };
        let exchanges = Arc::clone(&store.exchanges);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                exchanges.lock().connections += 1;
                let (exchanges, tls) = (Arc::clone(&exchanges), tls.clone());
                thread::spawn(move || match tls.map(|tls| ServerConnection::new(tls).unwrap()) {
                    Some(tls) => serve(StreamOwned::new(tls, stream), &exchanges),
                    None => serve(stream, &exchanges),
                });
            }
        });
        store
    }

    /// Forgets all requests. The next ones get these answers, and the last answer is repeated.
    pub(crate) fn script(&self, answers: &[&str]) {
        let mut exchanges = self.exchanges.lock();
        exchanges.script = answers.iter().map(|answer| (*answer).to_owned()).collect();
        exchanges.requests.clear();
    }

    pub(crate) fn requests(&self) -> Vec<String> {
        self.exchanges.lock().requests.clone()
    }

    pub(crate) fn connections(&self) -> usize {
        self.exchanges.lock().connections
    }
}

fn serve(stream: impl Read + Write, exchanges: &Mutex<Exchanges>) -> io::Result<()> {
    const TLS_HANDSHAKE: u8 = 22;
    let mut stream = BufReader::new(stream);
    if stream.fill_buf()?.first() == Some(&TLS_HANDSHAKE) {
        return stream.get_mut().write_all(answer(400, "", "").as_bytes());
    }
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = length.map_or(0, |length| length.parse().unwrap());
        stream.read_exact(&mut vec![0; length])?;
        let answer = {
            let mut exchanges = exchanges.lock();
            exchanges.requests.push(head);
            let script = &mut exchanges.script;
            if script.len() > 1 { script.pop_front() } else { script.front().cloned() }
        };
        let Some(answer) = answer.filter(|answer| answer != HANG_UP) else { return Ok(()) };
        stream.get_mut().write_all(answer.as_bytes())?;
        stream.get_mut().flush()?;
    }
}
