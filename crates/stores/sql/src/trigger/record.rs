//! What a script says about itself, in a place that outlives the table and its triggers.
//!
//! On PostgreSQL that is a comment on the script's function and on its sequence, which needs no further rights to write or
//! read. Elsewhere it is a row of the table `queuebox_trigger`, next to the outbox.
//!
//! Records are stored data, and users keep scripts in their migrations: add optional fields, but never change one.

use std::collections::BTreeSet;

use queuebox_core::{
    Fault,
    ports::triggers::{EventColumns, topics_of_changes},
};
use serde::{Deserialize, Serialize};

use super::{Database, Dialect, catalog::Column, literal};
use crate::{
    Names,
    portable::{self, Portable},
};

pub(super) const TABLE: &str = "queuebox_trigger";

/// The format of a record rises when the check of an earlier release would misjudge its triggers.
pub(super) const FORMAT_OF_CHANGES: u32 = 1;
pub(super) const FORMAT_OF_EVENTS: u32 = 2;
pub(super) const NEWEST_FORMAT: u32 = FORMAT_OF_EVENTS;

const COMMENTS: &str = "
SELECT {readable n.nspname}, {readable left(o.name, -8)}, {readable o.comment}
  FROM (SELECT relnamespace, relname, obj_description(oid, 'pg_class') FROM pg_class
         WHERE relname ~ '^queuebox_.*_lastval$' AND relkind = 'S' AND relpersistence <> 't'
        UNION ALL
        SELECT pronamespace, proname, obj_description(oid, 'pg_proc') FROM pg_proc
         WHERE proname ~ '^queuebox_.*_publish$') AS o(namespace, name, comment)
  JOIN pg_namespace n ON n.oid = o.namespace
 WHERE o.comment IS NOT NULL";

const IS_READABLE_ON_MYSQL: &str = "
SELECT {readable column_name} FROM information_schema.columns
 WHERE table_schema = COALESCE(NULLIF({?}, ''), DATABASE()) AND table_name = 'queuebox_trigger' AND privileges LIKE '%select%'";

const EXISTS_ON_SQLITE: &str = "SELECT name FROM sqlite_master WHERE type = 'table' AND name = 'queuebox_trigger'";

const ROWS: &str = "SELECT {readable table_schema}, {readable name}, {readable record} FROM {schema}queuebox_trigger";

/// The schema of the triggers, which may be empty for that of the outbox, the stem of their names, and the JSON.
pub(super) type Row = [String; 3];

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Record {
    pub format: u32,
    /// That of the [`Dialect`] which has printed the script.
    pub revision: u32,
    /// The table's name in the catalog, without its schema.
    pub table: String,
    /// The table as the user has named it.
    pub topic_prefix: String,
    /// All that are published.
    pub columns: Vec<RecordedColumn>,
    pub primary_key: Vec<String>,
    pub key_from: Vec<String>,
    pub key_prefix: Option<String>,
    /// The ids of the [gaps](super::gaps) that the user has accepted.
    pub gaps: Vec<String>,
    /// Set if the trigger copies [events](super::events).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<EventColumns>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct RecordedColumn {
    pub name: String,
    #[serde(rename = "type")]
    pub type_name: String,
    /// The expression of a generated column.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub generation: String,
}

impl From<&Column> for RecordedColumn {
    fn from(Column { name, type_name, generation, .. }: &Column) -> Self {
        Self { name: name.clone(), type_name: type_name.clone(), generation: generation.clone() }
    }
}

impl Record {
    /// The JSON as a constant in SQL. It has no dollar sign, which could end a routine.
    pub fn literal(&self, database: Database) -> String {
        let text = literal(&serde_json::json!(self).to_string().replace('$', r"\u0024"));
        match database {
            Database::Postgres => format!("E{}", text.replace('\\', r"\\")),
            Database::Mysql => text.replace('\\', r"\\"),
            Database::Sqlite => text,
        }
    }
}

/// The records of all outboxes. Without any, this is one statement that needs no rights.
pub(super) async fn read(store: &impl Portable, dialect: &Dialect, names: &Names) -> Result<Vec<Row>, Fault> {
    let exists = match dialect.database {
        Database::Postgres => return portable::texts(store, COMMENTS, &[]).await,
        Database::Mysql => IS_READABLE_ON_MYSQL,
        Database::Sqlite => EXISTS_ON_SQLITE,
    };
    if portable::texts::<_, 1>(store, exists, &[names.schema().unwrap_or_default()]).await?.is_empty() {
        return Ok(Vec::new());
    }
    portable::texts(store, ROWS, &[]).await
}

/// Implements [`Schema::change_topics`](queuebox_core::ports::schema::Schema::change_topics). It includes those of other
/// outboxes next to this one, because telling them apart would take three more statements.
pub async fn change_topics(store: &impl Portable, dialect: &Dialect, names: &Names) -> Result<BTreeSet<String>, Fault> {
    let rows = read(store, dialect, names).await?;
    let records = rows.iter().filter_map(|[_, _, json]| serde_json::from_str::<Record>(json).ok());
    Ok(records.filter(|it| it.events.is_none()).flat_map(|it| topics_of_changes(&it.topic_prefix)).collect())
}
