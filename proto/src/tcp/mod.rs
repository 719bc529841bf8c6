//! Real TCP sockets and the system's DNS. A simulation uses neither.
//!
//! | file | owns |
//! |---|---|
//! | `resolver` | look-ups, their time limits, and the last known addresses of each name |
//! | `connect` | trying the addresses of a name |
//! | `listen` | binding both families of addresses |

mod connect;
mod listen;
mod resolver;

pub(crate) use self::connect::connect;
pub use self::listen::{bind, unmapped};
pub use self::resolver::{is_dns_failure, is_temporary, with_short_lookups};
