//! What users rely on, one module per topic.

// `./dev test` runs these on SQLite, or needs their helpers. They use no client of a broker.
mod apis;
mod batches;
mod cancel;
mod causes;
pub mod claims;
mod cleanup;
mod conditions;
mod confirmations;
mod endpoints;
mod erase;
mod expiry;
mod explain;
mod fan_out;
mod hold_key;
mod inbound;
mod letters;
mod marked_data;
mod order;
mod pause;
mod pull;
mod refused_rows;
mod relay;
mod retrying;
mod sending;
mod stand_by;
mod wait;

#[cfg(feature = "all")]
mod access;
#[cfg(feature = "all")]
mod advice;
#[cfg(feature = "all")]
mod arrivals;
#[cfg(feature = "all")]
mod aws;
#[cfg(feature = "all")]
mod broken_log;
#[cfg(feature = "all")]
mod broker_clusters;
#[cfg(feature = "all")]
mod broker_faults;
#[cfg(feature = "all")]
mod broker_logins;
#[cfg(feature = "all")]
mod broker_sources;
#[cfg(feature = "all")]
mod brokers_in;
#[cfg(feature = "all")]
mod brokers_matrix;
#[cfg(feature = "all")]
mod brokers_out;
#[cfg(feature = "all")]
mod bytes;
#[cfg(feature = "all")]
mod classic;
#[cfg(feature = "all")]
mod cloud_events;
#[cfg(feature = "all")]
mod console;
#[cfg(feature = "all")]
mod consumers;
#[cfg(feature = "all")]
mod database_faults;
#[cfg(feature = "all")]
mod database_layouts;
#[cfg(feature = "all")]
mod debezium;
#[cfg(feature = "all")]
mod defaults;
#[cfg(feature = "all")]
mod demo;
#[cfg(feature = "all")]
mod diff;
#[cfg(feature = "all")]
mod doctor;
#[cfg(feature = "all")]
mod encodings;
#[cfg(feature = "all")]
mod endings;
#[cfg(feature = "all")]
mod endpoint_console;
#[cfg(feature = "all")]
mod endpoint_mistakes;
#[cfg(feature = "all")]
mod endpoint_recovery;
#[cfg(feature = "all")]
mod endpoint_tables;
#[cfg(feature = "all")]
mod endpoint_takeover;
#[cfg(feature = "all")]
mod first_hour;
#[cfg(feature = "all")]
mod forwarded_attempts;
#[cfg(feature = "all")]
mod full_database;
#[cfg(feature = "all")]
mod google_logins;
#[cfg(feature = "all")]
mod hazards;
#[cfg(feature = "all")]
mod health;
#[cfg(feature = "all")]
mod histories;
#[cfg(feature = "all")]
mod kafka_batches;
#[cfg(feature = "all")]
mod kept_webhooks;
#[cfg(feature = "all")]
mod key_order;
#[cfg(feature = "all")]
mod keycloak;
#[cfg(feature = "all")]
mod kit;
#[cfg(feature = "all")]
mod last_release;
#[cfg(all(feature = "all", target_os = "linux"))]
mod little_memory;
#[cfg(feature = "all")]
mod load;
#[cfg(feature = "all")]
mod locks;
#[cfg(feature = "all")]
mod message_forms;
#[cfg(feature = "all")]
mod new_address;
#[cfg(feature = "all")]
mod new_workers;
#[cfg(feature = "all")]
mod open_files;
#[cfg(feature = "all")]
mod operation;
#[cfg(feature = "all")]
mod original_0_9;
#[cfg(feature = "all")]
mod outages;
#[cfg(feature = "all")]
mod outdated_routes;
#[cfg(feature = "all")]
mod own_tables;
#[cfg(feature = "all")]
mod privacy;
#[cfg(feature = "all")]
mod prometheus;
#[cfg(feature = "all")]
mod pubsub;
#[cfg(feature = "all")]
mod real_input;
#[cfg(feature = "all")]
mod received;
#[cfg(feature = "all")]
mod receivers;
#[cfg(feature = "all")]
mod releases;
#[cfg(feature = "all")]
mod reload;
#[cfg(feature = "all")]
mod renames;
#[cfg(feature = "all")]
mod repeats;
#[cfg(feature = "all")]
mod restore;
#[cfg(feature = "all")]
mod rollout;
#[cfg(feature = "all")]
mod rotation;
#[cfg(feature = "all")]
mod schema;
#[cfg(feature = "all")]
mod secrets;
#[cfg(feature = "all")]
mod sender_needs;
#[cfg(feature = "all")]
pub mod senders;
#[cfg(feature = "all")]
pub mod soak;
#[cfg(feature = "all")]
mod source_activity;
#[cfg(feature = "all")]
mod source_order;
#[cfg(feature = "all")]
mod stalls;
#[cfg(feature = "all")]
mod standard_webhooks;
#[cfg(feature = "all")]
pub mod start;
#[cfg(feature = "all")]
mod takeover;
#[cfg(feature = "all")]
mod tenants;
#[cfg(feature = "all")]
mod time;
#[cfg(feature = "all")]
mod tools;
#[cfg(feature = "all")]
mod triggers;
#[cfg(feature = "all")]
mod unreadable_rows;
#[cfg(feature = "all")]
mod version_11;
#[cfg(feature = "all")]
mod versions;
#[cfg(feature = "all")]
mod wake_up;
#[cfg(feature = "all")]
mod webhook_requests;
#[cfg(feature = "all")]
mod widened;
