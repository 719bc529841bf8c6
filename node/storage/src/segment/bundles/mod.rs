//! Segments in the bucket: writing bundles, and reading them through a cache (S36). `state` says
//! which bundles exist, and nothing here deletes an object.
//!
//! | file | owns |
//! |---|---|
//! | `list` | the format of a bundle's list of chunks |
//! | `requests` | the time limit and the rate of requests |
//! | `cache` | the memory for chunks and lists |
//! | `damage` | the damage that this node has met |
//! | `store` | what a node's uploads and downloads share, and verified reads of objects |
//! | `writer` | uploading frames, and reading them back |
//! | `downloads` | filling the cache for readers |
//! | `reader` | batches by offset from the cache, and all batches of a bundle |
//! | `checks` | comparing bundles with a listing, or reading all their bytes |
//! | `salvage` | the batches that are left of a damaged bundle |

mod cache;
mod checks;
mod damage;
mod downloads;
mod list;
mod reader;
mod requests;
mod salvage;
mod store;
mod writer;

pub use checks::{ChunkCheck, PartitionListing, SizeCheck};
pub use damage::{DamagedBundle, KnownDamage};
pub use downloads::DownloadId;
pub use list::{Chunk, ChunkList};
pub use reader::{BundleReader, BundleScan, ColdRead};
pub use requests::BundleStats;
pub use salvage::{BundleSalvage, SalvagedBatch};
pub use store::{BundleStore, PartitionTurn};
pub use writer::BundleWriter;
