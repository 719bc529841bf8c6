//! Single calls of both protocols and of HTTP over TLS, with their answers as text.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use futures::{FutureExt as _, StreamExt as _};
use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use waymark_client::{ClientConfig, Security};
use waymark_proto::tls::{client_config, connect, read_key_pair, read_roots};
use waymark_proto::transport::{BoxedIo, Dial as _, Purpose, TcpDial, channel};

use super::nodes::{Nodes, Port};
use crate::cluster::PATIENCE;
use crate::raw_clients::kafka_call_on;

/// The pause after which a stream counts as silent.
const SILENCE: Duration = Duration::from_millis(150);
/// The calls whose requests are streams.
const BIDIRECTIONAL: [&str; 3] = ["/ProduceStream", "/FetchStream", "/Session"];

/// Passes messages as bytes, so that one function makes every call.
struct Unparsed;

impl Codec for Unparsed {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Unparsed {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(item);
        Ok(())
    }
}

impl Decoder for Unparsed {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

/// A gRPC call.
#[derive(Debug, Clone)]
pub(super) struct GrpcCall {
    pub(super) path: String,
    message: Bytes,
    headers: Vec<(&'static str, String)>,
}

impl GrpcCall {
    /// `method` is a path without the package.
    pub(super) fn new(method: &str, message: &impl prost::Message) -> Self {
        Self {
            path: format!("/waymark.v1.{method}"),
            message: message.encode_to_vec().into(),
            headers: Vec::new(),
        }
    }

    pub(super) fn header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }

    pub(super) async fn begin(&self, channel: Channel) -> Result<Streaming<Bytes>, Status> {
        self.begin_when(channel, async {}).await
    }

    /// Sends the headers at once, and the message when `ready` resolves.
    pub(super) async fn begin_when(
        &self,
        channel: Channel,
        ready: impl Future<Output = ()> + Send + 'static,
    ) -> Result<Streaming<Bytes>, Status> {
        let message = self.message.clone();
        let stays_open = BIDIRECTIONAL.iter().any(|name| self.path.ends_with(name));
        let first = futures::stream::once(ready.map(move |()| message));
        let messages = first.chain(futures::stream::pending());
        let mut request = tonic::Request::new(messages.take(1 + usize::from(stays_open)));
        for (name, value) in &self.headers {
            request.metadata_mut().insert(*name, value.parse().unwrap());
        }
        let mut grpc = tonic::client::Grpc::new(channel);
        grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
        Ok(grpc.streaming(request, self.path.parse().unwrap(), Unparsed).await?.into_inner())
    }

    /// Returns the texts in the answers, up to their end or their first silence.
    pub(super) async fn answer(&self, channel: Channel) -> String {
        let mut answers = match self.begin(channel).await {
            Ok(answers) => answers,
            Err(status) => return format!("{status:?}"),
        };
        let (mut text, mut patience) = (String::new(), PATIENCE);
        while let Ok(Some(next)) = timeout(patience, answers.next()).await {
            text +=
                &next.map_or_else(|it| format!("{it:?}"), |it| String::from_utf8_lossy(&it).into());
            patience = SILENCE;
        }
        text
    }
}

/// Writes a message of the public contract, with defaults for the fields that are left out.
macro_rules! wire {
    ($name:ident $(, $field:ident: $value:expr)* $(,)?) => {{
        #[allow(clippy::needless_update, reason = "most messages have further fields")]
        let message = waymark_proto::v1::$name { $($field: $value,)* ..Default::default() };
        message
    }};
}
pub(super) use wire;

impl Nodes {
    pub(super) fn channel(&self, node: usize, port: Port, security: Security) -> Channel {
        let address = self.address(node, port);
        channel(ClientConfig::new([&address]).security(security).dial, &address, Purpose::Client)
            .unwrap()
    }

    /// Connects to a client listener with the certificate in a folder.
    pub(super) fn channel_of(&self, node: usize, folder: &Path) -> Channel {
        self.channel(node, Port::Client, self.certificates.holding(folder))
    }

    /// Connects over TLS, with the certificate in a folder if one is given.
    pub(super) async fn tls(
        &self,
        node: usize,
        port: Port,
        folder: Option<&Path>,
    ) -> io::Result<BoxedIo> {
        let key = folder.map(|it| read_key_pair(&it.join("tls.crt"), &it.join("tls.key")).unwrap());
        let roots = read_roots(&self.certificates.path("ca.crt")).unwrap();
        let mut config = client_config(roots, key.map(Arc::new));
        config.alpn_protocols.clear();
        let stream = TcpDial.connect(&self.address(node, port)).await?;
        Ok(BoxedIo::new(connect(Arc::new(config), "localhost", stream).await?, None))
    }

    /// Logs in by SASL PLAIN.
    pub(super) async fn plain(
        &self,
        node: usize,
        user: &str,
        password: &str,
    ) -> (BoxedIo, SaslAuthenticateResponse) {
        let mut stream = self.tls(node, Port::SaslSsl, None).await.unwrap();
        let handshake = SaslHandshakeRequest::default().with_mechanism("PLAIN".into());
        assert_eq!(kafka_call_on(&mut stream, &handshake, 1).await.unwrap().error_code, 0);
        let token = SaslAuthenticateRequest::default()
            .with_auth_bytes(format!("\0{user}\0{password}").into());
        let answer = kafka_call_on(&mut stream, &token, 2).await.unwrap();
        (stream, answer)
    }

    /// Returns the response to a scrape over TLS.
    pub(super) async fn scrape(&self, node: usize, folder: Option<&Path>) -> io::Result<String> {
        let (mut stream, mut page) = (self.tls(node, Port::Metrics, folder).await?, String::new());
        stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n").await?;
        stream.read_to_string(&mut page).await.map(|_| page)
    }
}

/// Returns whether the node closes a connection on which nothing is asked.
pub(super) async fn closes_within(patience: Duration, stream: &mut BoxedIo) -> bool {
    timeout(patience, stream.read_u8()).await.is_ok_and(|read| read.is_err())
}
