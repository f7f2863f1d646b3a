//! The HTTP connector with real sockets on loopback. The end-to-end tests repeat these with a database.

// Helpers of tests may unwrap like tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod contract;
mod credentials;
mod customers;
mod delivery;
mod inbound_auth;
mod outcomes;
mod peer;
mod receiving;
mod senders;
mod success_condition;
mod targets;
mod tls;
