//! What `consume`, `produce` and the console share, so that they read and find records alike. It is
//! no part of the client's released interface.
//!
//! | file | owns |
//! |---|---|
//! | `condition` | which records match |
//! | `search_notes` | the conditions that are mostly slips |
//! | `field` | naming a part of a record, and finding it |
//! | `decimal` | comparing numbers exactly |
//! | `encoder` | turning JSON into keys and values with a schema's id |
//! | `shown` | a record as people read it |
//! | `schema_cache` | the parsed schemas that records have named |

mod condition;
mod decimal;
mod encoder;
mod field;
mod schema_cache;
mod search_notes;
mod shown;

pub use super::format::JsonRecord;
pub use condition::Condition;
pub use encoder::{EncoderError, PartNames, RecordEncoder, SchemaChoice};
pub use field::RecordField;
pub use schema_cache::{SchemaCache, SchemaOrigin};
pub use search_notes::SearchNotes;
pub use shown::{
    Conversion, MapEntryCounting, RecordDecoder, ShownAs, ShownPart, ShownRecord, hex,
};
pub use waymark_schemas::Branches;
