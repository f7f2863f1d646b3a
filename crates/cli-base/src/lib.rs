//! The commands `run` and `demo`, and what all commands share.
//!
//! They are a crate of their own, so that the demo compiles without operator, benchmarks, brokers and database servers.

#[macro_use]
pub mod output;

mod addresses;
pub mod advice;
pub mod container;
mod cpu_limit;
pub mod demo;
pub mod last_relay;
pub mod listen;
pub mod log;
mod management;
pub mod manifests;
pub mod memory_limit;
pub mod migrate;
mod one_line;
pub mod process;
pub mod receiver;
pub mod serve;
pub mod signals;
mod traces;
