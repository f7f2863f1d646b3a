//! Faults of databases and configuration that no scenario covers.
mod clocks_and_zones;
mod connection_strings;
mod database_away;
mod database_passwords;
mod failover;
mod grants;
mod idle_in_transaction;
mod lagging_replica;
mod libpq_variables;
mod numbers;
mod pooler_of_two;
mod secrets_in_errors;
mod standard_input;
mod unset_values;
mod unstorable_text;
