//! Serves the schema registry over Confluent's REST API. Only translates: the broker has the rules.
//!
//! | file | owns |
//! |---|---|
//! | `errors` | Confluent's errors, with their HTTP statuses |
//! | `request` | the query and the body of a request |
//! | `schemas`, `subjects`, `settings` | the routes under `/schemas`, `/subjects` and `/config` |
//! | `routes` | which path has which route |
//! | `connection` | requests and responses |

mod connection;
mod errors;
mod request;
mod routes;
mod schemas;
mod settings;
mod subjects;

pub use self::connection::http_routes;
