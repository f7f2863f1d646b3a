//! The scripts of `queuebox trigger`, which publish the changes of an application's table.
//!
//! Invariants
//! - A message is inserted while its row is locked, so the messages of a row are numbered in the order of its changes.
//! - The first load never waits for a row while it holds another, so it causes no deadlock in the application.
//! - Key and payload don't depend on the settings of the session that writes.
//! - The application's names are quoted, and never pass through a template.

pub mod mysql;
pub mod postgres;
pub mod sqlite;

use queuebox_core::{Fault, ports::schema::Trigger};
use sha2::{Digest as _, Sha256};

use crate::{
    Names,
    portable::{self, Portable},
};

/// The first load commits after this many rows.
const BATCH: usize = 200;
const KEY_MAX: usize = 255;
/// A shortened key needs room for its digest.
const KEY_MIN: usize = 64;

const TRIAL: &str = "-- This insert is rolled back. If the outbox refuses it, the triggers would fail your writes.";

/// What the shared code needs to know about a database.
struct Dialect {
    quote: char,
    /// Selects the columns of a table by its schema, which may be empty, and its name: the table's schema and name, then
    /// the fields of [`Column`].
    columns: &'static str,
    is_same_name: fn(&str, &str) -> bool,
    /// What to do about a table that is not found.
    hint: &'static str,
    new_id: &'static str,
}

impl Dialect {
    fn quoted(&self, name: &str) -> String {
        let quote = self.quote;
        format!("{quote}{}{quote}", name.replace(quote, &format!("{quote}{quote}")))
    }
}

#[derive(Clone)]
struct Column {
    name: String,
    type_name: String,
    /// Its place in the primary key.
    key_place: Option<usize>,
    /// The characters that it holds; 0 if it takes no free text.
    length: usize,
    has_default: bool,
    is_nullable: bool,
}

#[derive(Default)]
struct Table {
    schema: String,
    name: String,
    columns: Vec<Column>,
}

impl Table {
    async fn read(store: &impl Portable, dialect: &Dialect, schema: &str, name: &str) -> Result<Option<Self>, Fault> {
        let mut found = Self::default();
        for row in portable::texts(store, dialect.columns, &[schema, name]).await? {
            let [schema, table, name, type_name, key_place, length, has_default, is_nullable] = row;
            (found.schema, found.name) = (schema, table);
            found.columns.push(Column {
                name,
                type_name,
                key_place: key_place.parse().ok(),
                length: length.parse().unwrap_or(usize::MAX),
                has_default: has_default == "1",
                is_nullable: is_nullable == "1",
            });
        }
        Ok((!found.columns.is_empty()).then_some(found))
    }

    fn column(&self, dialect: &Dialect, name: &str) -> Result<&Column, Fault> {
        self.columns.iter().find(|column| (dialect.is_same_name)(&column.name, name)).ok_or_else(|| {
            let known = list(&self.columns, ", ", |column| column.name.clone());
            refusal(format!("table {:?} has no column {name:?}; it has {known}", self.name))
        })
    }

    /// The quoted name of an object in the schema of this table.
    fn qualified(&self, dialect: &Dialect, name: &str) -> String {
        list([self.schema.as_str(), name].into_iter().filter(|part| !part.is_empty()), ".", |part| dialect.quoted(part))
    }
}

/// The application's table and the outbox.
struct Tables {
    dialect: &'static Dialect,
    source: Table,
    outbox: Table,
}

impl Tables {
    async fn read(store: &impl Portable, dialect: &'static Dialect, names: &Names, table: &str) -> Result<Self, Fault> {
        let (schema, name) = table.split_once('.').unwrap_or(("", table));
        let source = Table::read(store, dialect, schema, name).await?;
        let source = source.ok_or_else(|| refusal(format!("table {table:?} not found; {}", dialect.hint)))?;
        let outbox = Table::read(store, dialect, names.schema().unwrap_or_default(), names.outbox()).await?;
        let outbox =
            outbox.ok_or_else(|| refusal(format!("table {:?} not found; run \"queuebox migrate\"", names.outbox())))?;
        let own = [outbox.name.as_str(), "queuebox_worker", "queuebox_lane"];
        if source.schema == outbox.schema && own.contains(&source.name.as_str()) {
            return Err(refusal(format!("table {table:?} is QueueBox's own, so each message would cause another")));
        }
        [&source.schema, &source.name, &outbox.schema].into_iter().try_for_each(|name| demand_printable(name))?;
        Ok(Self { dialect, source, outbox })
    }

    /// The name of a trigger or routine. Its digest keeps long names apart, and Relays that publish the same table.
    fn name(&self, purpose: &str) -> String {
        let Self { source, outbox, .. } = self;
        // A database of MySQL may be restored under another name.
        let schema = if outbox.schema == source.schema { "" } else { &outbox.schema };
        let digest = Sha256::digest([source.name.as_str(), schema, &outbox.name].join("\n"));
        let table = source.name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        format!("queuebox_{table:.30}_{}_{purpose}", list(&digest[..4], "", |byte| format!("{byte:02x}")))
    }

    /// The same with its schema, and quoted.
    fn object(&self, purpose: &str) -> String {
        self.source.qualified(self.dialect, &self.name(purpose))
    }
}

/// What a script publishes, and how it writes to the outbox.
struct Plan {
    /// The table as the user has named it. Topics and keys begin with it.
    label: String,
    /// Its quoted name.
    table: String,
    primary_key: Vec<Column>,
    /// The primary key, then the named columns.
    columns: Vec<Column>,
    key_max: usize,
    payload_type: String,
    /// An `INSERT` up to its values.
    insert: String,
    /// The values that follow topic, key and payload, each with its comma.
    other_values: String,
}

impl Plan {
    fn new(tables: &Tables, names: &Names, trigger: &Trigger) -> Result<Self, Fault> {
        let (Tables { dialect, source, outbox }, label) = (tables, &trigger.table);
        let mut primary_key: Vec<Column> = source.columns.iter().filter(|it| it.key_place.is_some()).cloned().collect();
        primary_key.sort_by_key(|column| column.key_place);
        if primary_key.is_empty() {
            return Err(refusal(format!(
                "table {label:?} has no primary key, which keeps a row's messages in order; add one"
            )));
        }
        let mut columns = primary_key.clone();
        for name in &trigger.columns {
            let column = source.column(dialect, name)?;
            if columns.iter().all(|known| known.name != column.name) {
                columns.push(column.clone());
            }
        }
        columns.iter().try_for_each(|column| demand_printable(&column.name))?;

        let own = |column| outbox.column(dialect, names.outbox_column(column));
        let (topic, key, payload) = (own("topic")?, own("key")?, own("payload")?);
        for (column, needed) in [(topic, label.chars().count() + ".created".len()), (key, KEY_MIN)] {
            if column.length < needed {
                return Err(refusal(format!(
                    "outbox column {:?} must fit a string of {needed} characters; change its type",
                    column.name
                )));
            }
        }
        let (mut written, mut other_values) = (vec![topic, key, payload], String::new());
        for column in outbox.columns.iter().filter(|column| !column.has_default) {
            let is = |own| (dialect.is_same_name)(&column.name, names.outbox_column(own));
            let value = if is("id") {
                dialect.new_id.to_owned()
            } else if column.is_nullable || is("topic") || is("key") || is("payload") {
                continue;
            } else if is("aggregate_type") {
                literal(label)
            } else if is("headers") {
                literal("{}")
            } else {
                return Err(refusal(format!(
                    "a trigger has no value for outbox column {:?}; allow NULL or set a default",
                    column.name
                )));
            };
            written.push(column);
            other_values += &format!(", {value}");
        }
        let written = list(written, ", ", |column| dialect.quoted(&column.name));
        Ok(Self {
            label: label.clone(),
            table: source.qualified(dialect, &source.name),
            primary_key,
            columns,
            key_max: key.length.min(KEY_MAX),
            payload_type: payload.type_name.clone(),
            insert: format!("INSERT INTO {} ({written})", outbox.qualified(dialect, &outbox.name)),
            other_values,
        })
    }

    fn heading(&self) -> String {
        let columns = list(&self.columns, ", ", |column| column.name.clone());
        format!("-- Publishes the changes of {}, with these columns: {columns}.", self.label)
    }

    /// The values for [`Plan::insert`].
    fn values(&self, event: &str, key: &str, payload: &str) -> String {
        format!(
            "{},\n            {key},\n            {payload}{}",
            literal(&format!("{}.{event}", self.label)),
            self.other_values
        )
    }

    /// The expressions that give a key when they are joined. In a composite key, colons are escaped as in a URL.
    fn key_parts(&self, text: impl Fn(&Column) -> String) -> Vec<String> {
        let part = |column| match self.primary_key.len() {
            1 => [literal(":"), text(column)],
            _ => [literal(":"), format!("replace(replace({}, '%', '%25'), ':', '%3A')", text(column))],
        };
        std::iter::once(literal(&self.label)).chain(self.primary_key.iter().flat_map(part)).collect()
    }
}

/// Refuses a name that would end a comment or a routine, or whose meaning in a string depends on a setting.
fn demand_printable(name: &str) -> Result<(), Fault> {
    if name.contains(|it: char| it.is_control() || it == '\\') || name.contains("$queuebox$") {
        return Err(refusal(format!(
            "the name {name:?} must not contain a backslash, a control character or $queuebox$"
        )));
    }
    Ok(())
}

fn refusal(detail: String) -> Fault {
    Fault::misconfigured("trigger", detail)
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn list<T>(items: impl IntoIterator<Item = T>, separator: &str, text: impl FnMut(T) -> String) -> String {
    items.into_iter().map(text).collect::<Vec<_>>().join(separator)
}
