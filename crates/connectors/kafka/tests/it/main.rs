//! The Kafka connector against a real Kafka.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

mod advertised;
mod auto_created_topics;
mod contract;
mod deleted_records;
mod destination;
mod outages;
mod passwords;
mod poll_interval_exceeded;
mod rare_responses;
mod rebalances;
mod resets;
mod runs;
mod slow_broker;
mod source;
mod tls;
mod too_large_record;
