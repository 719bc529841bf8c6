//! Segments in the bucket: writing bundles, and reading them through a cache (S36). `state` says
//! which bundles exist, and nothing here deletes an object.
//!
//! | file | owns |
//! |---|---|
//! | `list` | the format of a bundle's list of chunks |
//! | `requests` | the time limit and the rate of requests |
//! | `cache` | the memory for chunks and lists |
//! | `store` | what a node's uploads and downloads share, and verified reads of objects |
//! | `writer` | uploading frames, and reading them back |
//! | `downloads` | filling the cache for readers |
//! | `reader` | batches by offset from the cache, and all batches of a bundle |

mod cache;
mod downloads;
mod list;
mod reader;
mod requests;
mod store;
mod writer;

pub use downloads::DownloadId;
pub use list::{Chunk, ChunkList};
pub use reader::{BundleReader, BundleScan, ColdRead};
pub use requests::BundleStats;
pub use store::{BundleStore, DamagedBundle, PartitionTurn};
pub use writer::BundleWriter;
