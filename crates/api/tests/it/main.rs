//! Manifests from their text to the checked value or the report.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "helpers of tests")]

mod aws;
mod batches;
mod bytes;
mod check;
mod docs;
mod fairness;
mod google;
mod http_destinations;
mod load;
mod message_forms;
mod senders;
mod single_file;
mod sources;
mod table;
mod yaml_documents;
