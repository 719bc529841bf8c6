//! Counts gRPC's requests and responses against the budget that the clients of both protocols
//! share: `socket` counts the bytes that arrive, `request` and `entries` what they decode to, and
//! `response` what waits to be sent.

mod entries;
mod request;
mod response;
mod socket;

pub use self::request::CountRequests;
pub use self::response::{MessageBuffer, MessageSender, response_stream};
pub(crate) use self::response::{counted_response, last_frame};
pub use self::socket::GrpcSocket;
