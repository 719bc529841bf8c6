//! Scenarios for the habits of Kafka's clients. Outside of `mixed_clients`, no link to a client
//! ever goes silent, so all clients speak Kafka's protocol and wait for responses as long as
//! librdkafka does.

pub(super) mod cut_off;
pub(super) mod first_batches;
pub(super) mod mixed_clients;
pub(super) mod paused_followers;
pub(super) mod returning_producers;
