//! Conversions between wire and domain types, one module per subject: the only place where a
//! malformed request is refused. The failure names the field that is missing, negative, of the
//! wrong length or unknown. Pure functions; nothing panics on any input.

pub(super) mod cluster;
pub(super) mod fetch;
pub(super) mod fields;
#[cfg(test)]
mod fuzz;
pub(super) mod group_history;
pub(super) mod groups;
pub(super) mod mirror;
mod mirror_source;
pub(super) mod nodes;
pub(super) mod offsets;
pub(super) mod produce;
pub(super) mod records;
pub(super) mod shares;
pub(super) mod standby;
pub(super) mod topics;
pub(super) mod upgrade;

#[cfg(test)]
mod tests;
