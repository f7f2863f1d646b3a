//! The RabbitMQ connector against a real RabbitMQ.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

mod cancelled_consumer;
mod contract;
mod delivery;
mod futures_that_never_resolve;
mod login;
mod passwords_inside_urls;
mod redelivery_storm;
mod unbounded_prefetch;
mod unroutable_is_confirmed;
