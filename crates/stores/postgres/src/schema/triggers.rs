//! The triggers of the migrations, for tables that lack them.

use queuebox_sql::template::{fill, one_line};

use super::actual::{ActualSchema, Column};
use crate::PostgresStore;

/// The trigger that wakes idle workers, and its function. The function may exist already.
const WAKE_UP: [&str; 2] = [
    "CREATE OR REPLACE FUNCTION {schema}queuebox_wake() RETURNS trigger
     LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
     BEGIN
         IF EXISTS (SELECT FROM {worker} WHERE idle AND lease_expires_at > clock_timestamp()) THEN
             PERFORM pg_notify('queuebox_outbox', TG_TABLE_SCHEMA);
         END IF;
         RETURN NULL;
     EXCEPTION WHEN OTHERS THEN
         RETURN NULL;
     END $$",
    "CREATE TRIGGER queuebox_wake AFTER INSERT ON {outbox} FOR EACH STATEMENT EXECUTE FUNCTION {schema}queuebox_wake()",
];

/// The trigger that keeps `inbox.updated_at` current. Its function is named after the column, which may differ between the
/// inboxes of a schema.
const UPDATED_AT: [&str; 2] = [
    "CREATE OR REPLACE FUNCTION {schema}queuebox_set_{column}() RETURNS trigger LANGUAGE plpgsql AS $$
     BEGIN NEW.{i.updated_at} := clock_timestamp(); RETURN NEW; END $$",
    "CREATE OR REPLACE TRIGGER queuebox_updated_at BEFORE UPDATE ON {inbox} FOR EACH ROW
     WHEN ((OLD.{i.state}, OLD.{i.attempt}, OLD.{i.scheduled_at}, OLD.{i.claim_token})
           IS DISTINCT FROM (NEW.{i.state}, NEW.{i.attempt}, NEW.{i.scheduled_at}, NEW.{i.claim_token})
           AND OLD.{i.updated_at} IS NOT DISTINCT FROM NEW.{i.updated_at})
     EXECUTE FUNCTION {schema}queuebox_set_{column}()",
];

/// Returns the templates that create the trigger of the wake-up, if the outbox lacks it.
pub(super) fn missing_wake_up(actual: &ActualSchema) -> Vec<String> {
    if actual.trigger { Vec::new() } else { WAKE_UP.map(one_line).into() }
}

impl PostgresStore {
    /// Returns the templates that create the trigger of `inbox.updated_at`, if the inbox has that column and lacks the trigger.
    pub(super) fn missing_updated_at_trigger(&self, actual: &ActualSchema) -> Vec<String> {
        let is_time = actual.column(&self.names, "inbox", "updated_at").is_some_and(Column::is_time);
        match self.names.inbox_updated_at() {
            Some(column) if is_time && !actual.updated_at_trigger => {
                UPDATED_AT.iter().map(|sql| one_line(&fill(sql, &[("column", column)]))).collect()
            }
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use queuebox_sql::Migration;

    use super::*;
    use crate::CATALOG;

    #[test]
    fn the_wake_up_is_that_of_the_migrations() {
        let migrated: Vec<String> =
            Migration::statements(CATALOG.fresh.sql).into_iter().map(|(_, sql)| one_line(sql)).collect();
        for statement in missing_wake_up(&ActualSchema::default()) {
            assert!(migrated.contains(&statement.replace(" OR REPLACE", "")), "{statement}");
        }
    }
}
