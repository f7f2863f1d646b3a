//! Events: the rows that an application inserts into an outbox of its own. A trigger copies each of them as one message.
//!
//! The payload is copied as bytes, because a column of JSON would reformat it. Each copy gets a new id, so that no insert of
//! the application can fail because of an earlier message.

use std::collections::BTreeMap;

use queuebox_core::{Fault, ports::triggers::EventColumns};

use super::{
    Database, Dialect,
    catalog::{Column, Table},
    list, literal, mysql, refusal,
};

/// The columns of the outbox that a copy fills, in the order of [`Events::values`].
pub(super) const WRITTEN: [&str; 8] =
    ["topic", "key", "payload", "payload_bytes", "content_type", "headers", "aggregate_type", "trace_parent"];

/// What follows topic, key and payload in the insert that a script tries first.
pub(super) const TRIAL_VALUES: &str = ", NULL, NULL, '{}', 'trial', NULL";

/// The content type of a message without a payload. A trigger that has lost its record is known by it.
pub(super) const TOMBSTONE: &str = "'tombstone'";

/// A `traceparent`. Debezium's column has it within lines of Java properties.
pub(super) const TRACE_PARENT: &str = "'[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}'";

/// Each field with the column that Debezium's event router has for it.
const FIELDS: [(&str, &str); 6] = [
    ("topic", "type"),
    ("key", "aggregateid"),
    ("payload", "payload"),
    ("aggregateType", "aggregatetype"),
    ("traceParent", "tracingspancontext"),
    ("contentType", ""),
];

/// A message would go elsewhere or say something else without these, so a write fails if their column is gone.
const ESSENTIAL: [&str; 4] = ["topic", "key", "payload", "aggregateType"];

/// The columns of an application's outbox.
pub(super) struct Events {
    fields: BTreeMap<&'static str, Column>,
    headers: BTreeMap<String, Column>,
    is_binary: bool,
    /// The same by their names. A default that the user has turned off has an empty one.
    pub recorded: EventColumns,
}

/// How a database spells the parts of a copy.
pub(super) trait Spelling {
    /// The name of the function that makes a JSON object.
    const OBJECT: &str;

    fn text(&self, column: &Column) -> String;

    /// The value of a binary column, or the UTF-8 of any other.
    fn bytes(&self, column: &Column, is_binary: bool) -> String;

    /// The first match of [`TRACE_PARENT`] in a text, or NULL.
    fn trace_parent(&self, text: &str) -> String;
}

impl Events {
    pub fn find(dialect: &Dialect, source: &Table, asked: &EventColumns) -> Result<Self, Fault> {
        if dialect.database == Database::Sqlite {
            return Err(refusal("--events works on PostgreSQL, MySQL and MariaDB; use `queuebox takeover`".to_owned()));
        }
        let fields = find_fields(dialect, source, &asked.fields)?;
        let headers = find_headers(dialect, source, &asked.headers)?;
        if let Some((field, column)) =
            fields.iter().find(|(field, column)| **field != "payload" && is_binary(dialect, &column.type_name))
        {
            return Err(refusal(format!(
                "column {:?} holds bytes, and the {field} must be a text; add a generated column with its text, and map that",
                column.name
            )));
        }
        if let Some(column) = fields.get("payload").filter(|column| column.type_name == "oid") {
            return Err(refusal(format!(
                "column {:?} holds only the number of a large object, not the payload",
                column.name
            )));
        }
        let mut recorded = asked.clone();
        recorded.fields.extend(fields.iter().map(|(field, column)| ((*field).to_owned(), column.name.clone())));
        recorded.headers.extend(headers.iter().map(|(header, column)| (header.clone(), column.name.clone())));
        let is_binary = fields.get("payload").is_some_and(|column| is_binary(dialect, &column.type_name));
        Ok(Self { fields, headers, is_binary, recorded })
    }

    /// The names of the columns without which a write must fail.
    pub fn essential(&self) -> Vec<String> {
        ESSENTIAL.iter().filter_map(|field| Some(self.fields.get(field)?.name.clone())).collect()
    }

    /// The names of all columns that are read.
    pub fn all(&self) -> Vec<String> {
        self.fields.values().chain(self.headers.values()).map(|column| column.name.clone()).collect()
    }

    /// Whether a column is more than the payload.
    pub fn needs_text_of(&self, column: &Column) -> bool {
        let fields = self.fields.iter().filter(|(field, _)| **field != "payload").map(|(_, column)| column);
        fields.chain(self.headers.values()).any(|it| it.name == column.name)
    }

    /// The values of the [`WRITTEN`] columns.
    pub fn values<S: Spelling>(&self, spelling: &S) -> String {
        let text = |field| self.fields.get(field).map_or("NULL".to_owned(), |column| spelling.text(column));
        let bytes = self.fields.get("payload").map_or("NULL".to_owned(), |it| spelling.bytes(it, self.is_binary));
        let default_type = if self.is_binary { "'application/octet-stream'" } else { "'application/json'" };
        let headers =
            list(&self.headers, ", ", |(name, column)| format!("{}, {}", literal(name), spelling.text(column)));
        [
            format!("COALESCE({}, '')", text("topic")),
            text("key"),
            "'null'".to_owned(),
            format!("COALESCE({bytes}, '')"),
            format!(
                "CASE WHEN {bytes} IS NULL THEN {TOMBSTONE} ELSE COALESCE(NULLIF({}, ''), {default_type}) END",
                text("contentType")
            ),
            format!("{}({headers})", S::OBJECT),
            text("aggregateType"),
            self.fields.get("traceParent").map_or("NULL".to_owned(), |it| spelling.trace_parent(&spelling.text(it))),
        ]
        .join(",\n            ")
    }
}

pub(super) fn is_binary(dialect: &Dialect, type_name: &str) -> bool {
    match dialect.database {
        Database::Mysql => mysql::Conversion::of(type_name) == mysql::Conversion::Bytes,
        Database::Postgres | Database::Sqlite => type_name == "bytea",
    }
}

fn find_fields(
    dialect: &Dialect,
    source: &Table,
    asked: &BTreeMap<String, String>,
) -> Result<BTreeMap<&'static str, Column>, Fault> {
    if let Some(unknown) = asked.keys().find(|name| FIELDS.iter().all(|(field, _)| field != name)) {
        let known = list(FIELDS, ", ", |(field, _)| field.to_owned());
        return Err(refusal(format!("--map: unknown field {unknown:?}; there are {known}")));
    }
    let mut found = BTreeMap::new();
    for (field, default) in FIELDS {
        let name = asked.get(field).map_or(default, String::as_str);
        let is_optional = match (field, asked.contains_key(field)) {
            ("topic" | "payload", _) | ("key" | "aggregateType", false) => false,
            (_, true) => name.is_empty(),
            (_, false) => true,
        };
        let or_none = if matches!(field, "topic" | "payload") { "" } else { ", or leave out COLUMN for none" };
        match source.column(dialect, name) {
            Ok(column) => drop(found.insert(field, column.clone())),
            Err(_) if is_optional => {}
            Err(fault) => {
                return Err(
                    fault.reworded(|text| format!("{text}. Name its {field} with --map {field}=COLUMN{or_none}"))
                );
            }
        }
    }
    Ok(found)
}

fn find_headers(
    dialect: &Dialect,
    source: &Table,
    asked: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, Column>, Fault> {
    let mut found = BTreeMap::from_iter(source.column(dialect, "id").ok().map(|it| ("id".to_owned(), it.clone())));
    for (header, name) in asked {
        if header.is_empty() || !header.chars().all(|it| it.is_ascii_alphanumeric() || "_-.".contains(it)) {
            return Err(refusal(format!(
                "--header-columns: invalid header name {header:?}: use letters, digits and _ - ."
            )));
        }
        if name.is_empty() {
            found.remove(header);
        } else {
            found.insert(header.clone(), source.column(dialect, name)?.clone());
        }
    }
    Ok(found)
}
