//! The Kafka connector against a real Kafka.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

mod contract;
mod destination;
mod outages;
mod passwords;
mod poll_interval_exceeded;
mod rebalances;
mod source;
mod tls;
mod too_large_record;
