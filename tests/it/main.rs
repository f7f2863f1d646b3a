//! The built program between real peers.
//! `chart` is the Helm chart without a Kubernetes node, `cluster` needs one.

// Helpers of tests may unwrap like tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
// Each scenario uses a part of the helpers.
#![allow(dead_code)]
// `./dev test` compiles a part of the scenarios.
#![cfg_attr(not(feature = "all"), allow(unused_imports, unused_macros))]

#[cfg(feature = "all")]
mod bench;
#[cfg(feature = "all")]
mod brokers;
#[cfg(feature = "all")]
mod cases;
#[cfg(feature = "all")]
mod chart;
#[cfg(feature = "all")]
mod cluster;
#[cfg(feature = "all")]
mod docs;
#[cfg(feature = "all")]
mod examples;
#[cfg(feature = "all")]
mod first_message;
#[cfg(feature = "all")]
mod guide_sql;
#[cfg(feature = "all")]
mod recipes;
mod scenarios;
mod support;
#[cfg(feature = "all")]
mod surface;
