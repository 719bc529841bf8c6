//! One connection: frames in, answers out in the order of their requests, however many are under
//! way. What waits for an answer is bounded: then nothing more is read, and the client waits.

use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt as _, StreamExt as _};
use kafka_protocol::messages::ApiVersionsRequest;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::decoding::{self, Lengths};
use super::fetch_session::ConnectionSession;
use super::memory::{Memory, RequestRoom};
use super::response::{Frame, encoded};
use super::versions::{CallHeader, Opening, all, of_this_call, open};
use super::{ApiKey, Caller, KafkaService, Request, Unanswerable};
use crate::mutants;

/// The longest request, as in Kafka.
pub(super) const LONGEST: usize = 100 << 20;
/// … and of one that carries no records.
const LONGEST_WITHOUT_RECORDS: usize = 8 << 20;
/// What a frame begins with: its length, and the number of its call.
const LENGTH: usize = size_of::<i32>();
const KEY: usize = size_of::<i16>();
/// Taken for a request before the first of it has come: more as it arrives.
const FIRST_ROOM: usize = 1 << 20;
/// Small requests that come together are read together.
const READ_AHEAD: usize = 8 << 10;
/// Bytes of requests whose answers are not written; one more request always fits.
const IN_FLIGHT: usize = 64 << 20;
/// … and how many they are.
const REQUESTS: usize = 1_000;
/// A connection on which nothing happens for so long is closed, as in Kafka.
const IDLE: Duration = Duration::from_secs(600);
/// … and so is one whose client takes no byte of an answer for so long, or needs longer for a part
/// of a request, of [`FIRST_ROOM`]: others may wait for the memory.
const STALLED: Duration = Duration::from_secs(60);
/// Bytes of the name of a client's library, and of its version.
const LONGEST_NAME: usize = 64;
/// How a TLS handshake begins.
const TLS: [u8; 2] = [0x16, 0x03];

/// Why a connection ended that its client had not closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionError {
    #[error("the connection broke: {0}")]
    Broke(#[from] io::Error),
    #[error(transparent)]
    Unanswerable(#[from] Unanswerable),
}

/// Serves a connection until its client closes it, or `closing` and all is answered.
pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    service: KafkaService,
    address: String,
    closing: CancellationToken,
) -> Result<(), ConnectionError> {
    let mut stream = BufReader::with_capacity(READ_AHEAD, stream);
    let (mut frames, mut answers) =
        (FrameReader::new(service.memory.clone()), FuturesOrdered::new());
    let (mut in_flight, mut is_open) = (0, true);
    let (session, requests) = (ConnectionSession::default(), watch::Sender::new(()));
    let mut software = String::new();
    while is_open || !answers.is_empty() {
        let has_room = in_flight < IN_FLIGHT && answers.len() < REQUESTS;
        tokio::select! {
            Some((cost, _room, answer)) = answers.next(), if !answers.is_empty() => {
                in_flight -= cost;
                write(&mut stream, answer?).await?;
            }
            frame = frames.next(&mut stream), if is_open && has_room => match frame? {
                Some(ReadFrame { bytes: frame, room }) => {
                    let cost = cost(&frame);
                    in_flight += cost;
                    requests.send_replace(());
                    let from = Origin {
                        address: &address,
                        session: &session,
                        requests: &requests,
                        software: &mut software,
                    };
                    let answering = {
                        let mut begun = pin!(answer(&service, from, frame));
                        // A batch that waits for room must not hold back earlier answers.
                        loop {
                            tokio::select! {
                                biased;
                                answering = &mut begun => break answering,
                                Some((cost, _room, answer)) = answers.next() => {
                                    in_flight -= cost;
                                    write(&mut stream, answer?).await?;
                                }
                            }
                        }
                    };
                    let answering = answering.map_err(|why| why.with_software(&software))?;
                    let answering = answering.map(move |answer| (cost, room, answer));
                    if mutants::planted!("kafka-answers-the-last-first") {
                        answers.push_front(answering);
                    } else {
                        answers.push_back(answering);
                    }
                }
                None => is_open = false,
            },
            () = closing.cancelled(), if is_open => is_open = false,
            () = sleep(IDLE), if answers.is_empty() => return Ok(()),
        }
    }
    Ok(())
}

/// Writes an answer, if the client wants one.
async fn write(stream: &mut (impl AsyncWrite + Unpin), answer: Option<Frame>) -> io::Result<()> {
    let Some(mut frame) = answer else { return Ok(()) };
    while frame.has_remaining() {
        let written = timeout(STALLED, stream.write_buf(&mut frame)).await;
        written.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    }
    stream.flush().await
}

/// What a request takes of [`IN_FLIGHT`] until its answer is written. The answer to a fetch may be
/// as large as all of it, so nothing is begun behind one.
fn cost(frame: &[u8]) -> usize {
    let is_fetch = frame.starts_with(&(ApiKey::Fetch as i16).to_be_bytes());
    if is_fetch { IN_FLIGHT } else { frame.len() }
}

/// The connection that a request came by.
struct Origin<'a> {
    address: &'a str,
    session: &'a ConnectionSession,
    /// Each request is told to those before it.
    requests: &'a watch::Sender<()>,
    /// The name of the client's library, which it tells with its first call.
    software: &'a mut String,
}

/// The name and version of a client's library, fit for a line of the log. Older clients do not say
/// it.
fn software(mut asked: Bytes, version: i16) -> String {
    let read = decoding::read::<ApiVersionsRequest>(&mut asked, version, Lengths::Variable);
    let Ok(said) = read else { return String::new() };
    let is_plain = |text: &str| {
        let allowed = |it: u8| it.is_ascii_alphanumeric() || matches!(it, b'.' | b'-' | b'_');
        (1..=LONGEST_NAME).contains(&text.len()) && text.bytes().all(allowed)
    };
    match (&*said.client_software_name, &*said.client_software_version) {
        (name, version) if is_plain(name) && is_plain(version) => format!("{name} {version}"),
        _ => String::new(),
    }
}

type Framed = BoxFuture<'static, Result<Option<Frame>, Unanswerable>>;

/// Begins to answer a request. What it asks for has its place in the order once this returns.
async fn answer(
    service: &KafkaService,
    from: Origin<'_>,
    mut frame: Bytes,
) -> Result<Framed, Unanswerable> {
    let CallHeader { key, version, correlation, client } = match open(&mut frame)? {
        Opening::Served(header) => header,
        Opening::NewerVersions { correlation } => {
            let answer = encoded(&of_this_call(), 0)?.framed(correlation);
            return Ok(futures::future::ready(Ok(Some(answer))).boxed());
        }
    };
    let client_id = client.map(|it| it.to_string()).unwrap_or_default();
    tracing::trace!(?key, version, client_id, "a request of Kafka's protocol");
    if key == ApiKey::ApiVersions {
        *from.software = software(frame, version);
        let answer = encoded(&all(), version)?.framed(correlation);
        return Ok(futures::future::ready(Ok(Some(answer))).boxed());
    }
    service.stats.asked(key);
    let caller = Caller { client_id, address: from.address.to_owned() };
    let (session, next) = (from.session.clone(), from.requests.subscribe());
    let request = Request { key, version, caller, session, next, body: frame };
    let answering = service.begin(request).await?;
    let framed = answering.map(move |answer| Ok(answer?.map(|answer| answer.framed(correlation))));
    Ok(framed.boxed())
}

/// Takes frames off a stream. A read that is given up loses nothing.
struct FrameReader {
    memory: Memory,
    /// The length of the frame that is being read, and the number of its call.
    head: BytesMut,
    body: BytesMut,
    room: FrameRoom,
    /// The next part of the body must have come by then.
    due: Instant,
}

/// The room of a frame that is being read.
enum FrameRoom {
    NotAsked,
    Awaited(BoxFuture<'static, RequestRoom>),
    Taken(RequestRoom),
}

/// A request, and the room that it takes until it is answered.
struct ReadFrame {
    bytes: Bytes,
    room: RequestRoom,
}

impl FrameReader {
    fn new(memory: Memory) -> Self {
        let (head, body) = (BytesMut::new(), BytesMut::new());
        Self { memory, head, body, room: FrameRoom::NotAsked, due: Instant::now() }
    }

    /// The next frame without its length; `None`: the client has closed.
    async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<ReadFrame>, ConnectionError> {
        if !self.read_head(stream, LENGTH).await? {
            return Ok(None);
        }
        let length = checked_length(&self.head[..LENGTH])?;
        self.read_head(stream, LENGTH + length.min(KEY)).await?;
        self.take_room(length).await?;
        while self.body.len() < length {
            let missing = length - self.body.len();
            if self.body.capacity() == self.body.len() {
                self.body.reserve(missing.min(FIRST_ROOM.max(self.body.len())));
            }
            let parts = self.body.len() / FIRST_ROOM;
            let read = timeout_at(self.due, read_up_to(stream, missing, &mut self.body)).await;
            if read.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?? == 0 {
                return Err(cut_off());
            }
            if self.body.len() / FIRST_ROOM > parts {
                self.due = Instant::now() + STALLED;
            }
        }
        self.head.clear();
        let room = match std::mem::replace(&mut self.room, FrameRoom::NotAsked) {
            FrameRoom::Taken(room) => room,
            FrameRoom::NotAsked | FrameRoom::Awaited(_) => None,
        };
        Ok(Some(ReadFrame { bytes: std::mem::take(&mut self.body).freeze(), room }))
    }

    /// Reads so many bytes of what a frame begins with; `false`: the client has closed before.
    async fn read_head(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        bytes: usize,
    ) -> Result<bool, ConnectionError> {
        while self.head.len() < bytes {
            let missing = bytes - self.head.len();
            if read_up_to(stream, missing, &mut self.head).await? == 0 {
                return if self.head.is_empty() { Ok(false) } else { Err(cut_off()) };
            }
        }
        Ok(true)
    }

    /// Waits for the room that a frame needs. Only records wait for each other: a heartbeat must
    /// not wait for a slow disk.
    async fn take_room(&mut self, length: usize) -> Result<(), Unanswerable> {
        if matches!(self.room, FrameRoom::NotAsked) {
            let key = &self.head[LENGTH..];
            self.room = if key == (ApiKey::Produce as i16).to_be_bytes() {
                FrameRoom::Awaited(self.memory.request(length))
            } else if length > LONGEST_WITHOUT_RECORDS {
                let why =
                    format!("a request without records has {length} bytes: it cannot be right");
                return Err(Unanswerable::Never(why));
            } else {
                FrameRoom::Taken(None)
            };
        }
        if let FrameRoom::Awaited(room) = &mut self.room {
            self.room = FrameRoom::Taken(room.await);
        }
        if self.body.is_empty() {
            self.body.reserve(length.min(FIRST_ROOM));
            self.body.extend_from_slice(&self.head[LENGTH..]);
            self.due = Instant::now() + STALLED;
        }
        Ok(())
    }
}

fn cut_off() -> ConnectionError {
    io::Error::from(io::ErrorKind::UnexpectedEof).into()
}

async fn read_up_to(
    stream: &mut (impl AsyncRead + Unpin),
    most: usize,
    into: &mut BytesMut,
) -> io::Result<usize> {
    // A frame's buffer must not hold the beginning of the next one, which would keep it alive.
    stream.take(u64::try_from(most).unwrap_or(u64::MAX)).read_buf(into).await
}

/// Judged before memory is taken.
fn checked_length(prefix: &[u8]) -> Result<usize, Unanswerable> {
    let refused = |why: &str| Err(Unanswerable::Never(why.to_owned()));
    if prefix.starts_with(&TLS) {
        return refused(
            "the client speaks TLS, and this listener does not: set security.protocol=PLAINTEXT",
        );
    }
    let length = prefix.try_into().map(i32::from_be_bytes).ok();
    match length.and_then(|length| usize::try_from(length).ok()) {
        Some(length) if length <= LONGEST => Ok(length),
        _ => refused("what came is no request of Kafka's protocol, or one above 100 MiB"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_frame_that_comes_in_pieces_is_read_though_a_read_is_given_up() {
        let (mut near, mut far) = tokio::io::duplex(64);
        let mut frames = FrameReader::new(Memory::new(0, LONGEST));
        for piece in [&[0, 0][..], &[0, 5, 1, 2], &[3]] {
            near.write_all(piece).await.expect("room");
            assert!(frames.next(&mut far).now_or_never().is_none(), "{piece:?}");
        }
        near.write_all(&[4, 5, 0, 0, 0, 0]).await.expect("room");
        for expected in [&[1, 2, 3, 4, 5][..], &[]] {
            let next = frames.next(&mut far).await.expect("a frame");
            assert_eq!(next.map(|frame| frame.bytes).as_deref(), Some(expected));
        }
        drop(near);
        assert!(frames.next(&mut far).await.expect("an end").is_none());
    }

    /// The frames of bytes that arrive in pieces, and whether the stream ends without an error.
    /// Every read that has to wait is cancelled.
    fn frames_of(bytes: &[u8], piece: usize) -> (Vec<Bytes>, bool) {
        let (mut near, mut far) = tokio::io::duplex(piece);
        let mut reader = FrameReader::new(Memory::new(0, LONGEST));
        let mut frames = Vec::new();
        for piece in bytes.chunks(piece) {
            near.write_all(piece).now_or_never().expect("the last piece was read").expect("open");
            while let Some(next) = reader.next(&mut far).now_or_never() {
                let Ok(frame) = next else { return (frames, false) };
                frames.push(frame.expect("the stream is open").bytes);
            }
            let most = 2 * (FIRST_ROOM + bytes.len());
            assert!(reader.body.capacity() <= most, "a length alone took memory");
        }
        drop(near);
        let end = reader.next(&mut far).now_or_never().expect("a closed stream is ready");
        (frames, end.is_ok())
    }

    fn with_lengths(frames: &[Bytes]) -> Vec<u8> {
        let length = |frame: &Bytes| u32::try_from(frame.len()).expect("short").to_be_bytes();
        frames.iter().flat_map(|frame| [&length(frame)[..], &frame[..]].concat()).collect()
    }

    #[test]
    fn any_bytes_in_any_pieces_give_their_frames_or_an_error() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _timers = runtime.enter();
        bolero::check!().for_each(|bytes: &[u8]| {
            let [piece, size, rest @ ..] = bytes else { return };
            // Random bytes rarely begin with a legal length, so whole frames go first.
            let whole = rest.chunks(usize::from(*size) + 1).take(3);
            let whole: Vec<Bytes> = whole.map(Bytes::copy_from_slice).collect();
            let sent = [&with_lengths(&whole)[..], rest].concat();
            let (frames, ends_well) = frames_of(&sent, usize::from(*piece) + 1);
            let read = with_lengths(&frames);
            assert!(frames.starts_with(&whole) && sent.starts_with(&read));
            assert_eq!(ends_well, read == sent);
        });
    }

    #[test]
    fn a_length_that_no_request_has_is_refused_with_its_cause() {
        assert_eq!(checked_length(&[0, 0, 1, 0]).expect("legal"), 256);
        let why = |bytes: [u8; 4]| checked_length(&bytes).expect_err("no request").to_string();
        assert!(why([0x16, 3, 1, 2]).contains("TLS"));
        assert!(why(*b"GET ").contains("no request of Kafka's protocol"));
        assert!(why([0xff; 4]).contains("no request of Kafka's protocol"));
    }
}
