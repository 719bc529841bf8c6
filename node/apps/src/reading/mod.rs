//! Reads records for a caller, within the memory that all clients share.
//!
//! | file | owns |
//! |---|---|
//! | `fetches` | one fetch, and the memory that it may take |
//! | `waiting` | one long poll for all readers that wait at the same positions |
//! | `replicas` | reading a backlog from this node's own replicas |
//! | `fetched` | a response's batches, which it decodes one at a time |
//! | `reader` | the positions in partitions, and one fetch at each leader |
//! | `topic_reader` | `Read`: a reader of a whole topic, and its cursor |

mod fetched;
mod fetches;
mod reader;
mod replicas;
mod topic_reader;
mod waiting;

pub(crate) use self::fetched::{PartitionRecords, ResponseRoom};
pub(crate) use self::fetches::{IDLE_BYTES, leased};
pub(crate) use self::reader::PartitionsReader;
pub(crate) use self::topic_reader::{TopicReader, read};
