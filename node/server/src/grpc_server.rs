//! The HTTP/2 limits of the two gRPC listeners.
//!
//! A caller cancels the calls that a busy node does not answer in time, and the node then reads
//! many calls together with their cancellations. By default, HTTP/2's protection against Rapid
//! Reset attacks closes the connection at the 21st such call. That would also fail all other calls
//! on it, and their retries would add to the node's load.

use tonic::transport::Server;
use waymark_proto::transport::{Purpose, server};

/// How many calls of one client may be cancelled before the node has started them. A higher
/// `listen.streams_per_connection` raises this limit, so that a client can cancel all of its calls.
const CANCELLED_CLIENT_CALLS: u32 = 1_000;
/// The same limit for another node, whose connection carries the calls of many clients and shards.
const CANCELLED_PEER_CALLS: usize = 16_384;

pub(super) fn for_clients(most_streams: Option<u32>) -> Server {
    let cancelled = CANCELLED_CLIENT_CALLS.max(most_streams.unwrap_or(0));
    server(Purpose::Client)
        .max_concurrent_streams(most_streams)
        .http2_max_pending_accept_reset_streams(Some(cancelled as usize))
}

pub(super) fn for_peers() -> Server {
    server(Purpose::Peer).http2_max_pending_accept_reset_streams(Some(CANCELLED_PEER_CALLS))
}

/// The caller writes HTTP/2 frames directly, because a library would not let a test decide which
/// frames arrive together.
#[cfg(test)]
mod tests {
    use futures::{StreamExt as _, stream};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
    use tonic::service::Routes;

    use super::*;

    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    const GOAWAY: u8 = 7;
    const ACK: u8 = 1;
    const END_HEADERS: u8 = 4;
    const CANCEL: [u8; 4] = 8_u32.to_be_bytes();
    /// The headers of `POST http://a/`.
    const REQUEST: &[u8] = b"\x83\x86\x84\x01\x01a";

    fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
    }

    /// Returns the kind and the flags of the next frame.
    async fn read_frame(connection: &mut DuplexStream) -> (u8, u8) {
        let mut head = [0; 9];
        connection.read_exact(&mut head).await.unwrap();
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        connection.read_exact(&mut vec![0; length as usize]).await.unwrap();
        (head[3], head[4])
    }

    /// Returns whether the server answers a ping that arrives behind so many cancelled calls.
    async fn keeps_connection(mut server: Server, calls: u32) -> bool {
        let (mut caller, accepted) = duplex(1 << 20);
        let mut frames = [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat();
        for stream in (0..calls).map(|call| 2 * call + 1) {
            frames.extend(frame(HEADERS, END_HEADERS, stream, REQUEST));
            frames.extend(frame(RST_STREAM, 0, stream, &CANCEL));
        }
        frames.extend(frame(PING, 0, 0, &[0; 8]));
        caller.write_all(&frames).await.unwrap();
        let incoming = stream::iter([std::io::Result::Ok(accepted)]).chain(stream::pending());
        tokio::spawn(server.add_routes(Routes::default()).serve_with_incoming(incoming));
        loop {
            match read_frame(&mut caller).await {
                (PING, ACK) => return true,
                (GOAWAY, _) => return false,
                _ => {}
            }
        }
    }

    #[tokio::test]
    async fn a_busy_node_keeps_the_connection_of_a_caller_that_has_cancelled_its_calls() {
        assert!(keeps_connection(for_clients(None), 1_000).await);
        assert!(keeps_connection(for_clients(Some(3_000)), 3_000).await);
        assert!(keeps_connection(for_peers(), 10_000).await);
    }

    #[tokio::test]
    async fn a_flood_of_cancelled_calls_closes_the_connection() {
        assert!(!keeps_connection(for_clients(Some(1_000)), 2_000).await);
        assert!(!keeps_connection(for_peers(), 20_000).await);
    }
}
