//! G12: the promises of share groups. A call takes effect at some time between its request and its
//! answer, so each check reports only what no such order explains.

pub(super) mod endings;
pub(super) mod locks;
pub(super) mod order;
#[cfg(test)]
mod tests;
mod timeline;
pub(super) mod totals;
