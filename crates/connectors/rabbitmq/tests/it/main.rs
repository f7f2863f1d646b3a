//! The RabbitMQ connector against a real RabbitMQ.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

mod backlog;
mod cancelled_consumer;
mod contract;
mod delivery;
mod delivery_limit;
mod existing_objects;
mod futures_that_never_resolve;
mod login;
mod not_utf8;
mod passwords_inside_urls;
mod redelivery_storm;
mod streams;
mod takeover;
mod unbounded_prefetch;
mod unroutable_is_confirmed;
