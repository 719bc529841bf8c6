//! Real clients and tools against a cluster that requires TLS and enforces ACLs.

pub(crate) mod cluster;
mod members;
mod old_passwords;
mod passwords;
mod prometheus;
mod quotas;
mod scripts;
mod tokens;
