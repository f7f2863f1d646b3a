//! The contract tests of `clients/README.md`, by their numbers. Those with worker processes that are killed run for all languages
//! together, in `clients/typescript/test/processes.test.ts`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod database;
mod endings;
mod every_database;
mod handlers;
mod package;
mod payloads;
mod pooler;
mod postgresql;
mod test_tables;
mod watched;
