//! A broker whose answers a test scripts, so that the listeners are tested without a cluster.

#![allow(missing_docs, clippy::missing_panics_doc, reason = "only tests use it")]

mod access;
mod groups;
mod partitions;

pub use self::access::{Noon, open_access};
pub use self::groups::FakeGroups;
pub use self::partitions::{Fake, TOPIC, at, orders};
