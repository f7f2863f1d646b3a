//! The NATS connector against a real NATS.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

mod contract;
mod delivery;
mod domains;
mod durables;
mod idle_pull_subscription;
mod login;
mod max_payload;
mod missed_messages;
mod odd_headers;
mod passwords;
mod permissions;
mod refusals;
mod stream_settings;
mod undecodable;
