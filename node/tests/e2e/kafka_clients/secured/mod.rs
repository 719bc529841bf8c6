//! Real clients and tools against a cluster that requires TLS and enforces ACLs.

pub(crate) mod cluster;
mod members;
mod passwords;
mod prometheus;
mod quotas;
mod scripts;
mod tokens;
