//! Finds time columns that may hold the local time of a server that is not on UTC.

use queuebox_core::ports::schema::Hazard;
use queuebox_sql::hazards;

use crate::{MysqlStore, doctor::ZONE_OFFSET, error::Error, schema::ActualSchema};

impl MysqlStore {
    /// The quoted names of the columns whose default is the time of the session. The due time needs a default in UTC,
    /// because an application that sets it by `NOW()` would send messages early.
    pub(crate) fn local_columns(&self, actual: &ActualSchema) -> Vec<String> {
        let is_local = |name: &&str| {
            let column = actual.column(&self.names, "outbox", name).filter(|column| column.base_type() == "datetime");
            let Some(column) = column else { return false };
            let default = column.default.as_deref().unwrap_or_default().to_lowercase();
            if *name == "scheduled_at" {
                return !default.contains("utc_timestamp");
            }
            ["current_timestamp", "now(", "sysdate("].iter().any(|now| default.trim_start_matches('(').starts_with(now))
        };
        hazards::TIMES
            .into_iter()
            .filter(is_local)
            .map(|name| format!("`{}`", self.names.outbox_column(name)))
            .collect()
    }

    pub(crate) async fn local_times_in(&self, columns: &[String]) -> Result<Option<Hazard>, Error> {
        if columns.is_empty() || self.number(ZONE_OFFSET).await? == 0 {
            return Ok(None);
        }
        let each = |change: fn(&String) -> String| columns.iter().map(change).collect::<Vec<_>>().join(", ");
        let table = self.names.outbox();
        let to_utc = each(|column| format!("{column} = CONVERT_TZ({column}, @@global.time_zone, '+00:00')"));
        let defaults = each(|column| format!("ALTER COLUMN {column} SET DEFAULT (UTC_TIMESTAMP(6))"));
        let update = format!("UPDATE `{table}` SET {to_utc}");
        Ok(Some(hazards::local_times_without_zones(columns, &update, &format!("ALTER TABLE `{table}` {defaults}"))))
    }
}
