//! Table and column names: checked, always quoted, and rendered into the stores' statements (contract 2.6).
//!
//! A statement is a template. `{outbox}`, `{inbox}`, `{worker}`, `{lane}`, `{pause}`, `{endpoint}`, `{history}`, `{sequence}` are tables and the counter, with
//! the schema in front when there is one; `{schema}` is just that prefix. `{o.scheduled_at}` is a column of the outbox,
//! `{i.scheduled_at}` one of the inbox, by the names of contract 2.1 and 2.2. Other braces stay as they are. A line may have
//! [conditions](crate::conditions).

use std::{collections::BTreeMap, fmt::Write as _};

use queuebox_core::ports::Scope;
pub use queuebox_core::tables::{Quote, camel_case};
use sha2::{Digest as _, Sha256};

pub use crate::columns::{INBOX_COLUMNS, OUTBOX_COLUMNS};
use crate::{
    conditions::{Condition, UnknownCondition, select_lines},
    optional,
    tables::Table,
};

/// The column of the inbox that only tables of the original QueueBox 0.9 have. It may be renamed, but is never required.
const INBOX_UPDATED_AT: &str = "updated_at";

const NAME_MAX: usize = 63;

/// Renamed columns: camel-case key of contract 2.6 to the column's name. Omitted keys keep their default.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ColumnMapping {
    /// Columns of the outbox.
    pub outbox: BTreeMap<String, String>,
    /// Columns of the inbox.
    pub inbox: BTreeMap<String, String>,
}

/// Names as a user wrote them, unchecked.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TableNames {
    /// `outboxTableName`.
    pub outbox_table_name: String,
    /// `inboxTableName`.
    pub inbox_table_name: String,
    /// `columnMapping`.
    pub column_mapping: ColumnMapping,
    /// `headerColumns`.
    pub header_columns: BTreeMap<String, String>,
}

impl Default for TableNames {
    fn default() -> Self {
        Self {
            outbox_table_name: "outbox".to_owned(),
            inbox_table_name: "inbox".to_owned(),
            column_mapping: ColumnMapping::default(),
            header_columns: BTreeMap::new(),
        }
    }
}

/// Why a name is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// Not a name.
    #[error(
        "{field}: invalid name {name:?}: use a letter or \"_\", then letters, digits and \"_\", at most 63 characters"
    )]
    Invalid {
        /// Path of the field, such as `columnMapping.outbox.key`.
        field: String,
        /// What stood there.
        name: String,
    },
    /// Not the name of a schema.
    #[error("schema: invalid name {0:?}: use letters, digits, \"_\" and \"-\", at most 63 characters")]
    InvalidSchema(String),
    /// No such column.
    #[error("{field}: unknown column: must be one of {known}")]
    UnknownKey {
        /// Path of the field.
        field: String,
        /// All keys of that table.
        known: String,
    },
    /// Two columns, or both tables, with one name.
    #[error("{field}: duplicate column name {name:?}")]
    Repeated {
        /// Path of the field.
        field: String,
        /// The name.
        name: String,
    },
}

/// Is `name` a letter or `_`, then letters, digits, `_`, at most 63 characters? Letters are those of ASCII: no database folds or
/// cuts such a name in a way of its own.
pub fn is_name(name: &str) -> bool {
    let mut chars = name.chars();
    name.len() <= NAME_MAX
        && chars.next().is_some_and(|first| first.is_ascii_alphabetic() || first == '_')
        && chars.all(|rest| rest.is_ascii_alphanumeric() || rest == '_')
}

/// Is `name` letters, digits, `_` and `-`, not beginning with `-`, at most 63 characters? Schemas are often named after tenants.
pub fn is_schema_name(name: &str) -> bool {
    (1..=NAME_MAX).contains(&name.len())
        && !name.starts_with('-')
        && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_' || it == '-')
}

/// Checked names of one database, ready to be rendered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names {
    quote: Quote,
    schema: Option<String>,
    outbox: String,
    inbox: String,
    /// Only the renamed ones.
    outbox_columns: BTreeMap<&'static str, String>,
    inbox_columns: BTreeMap<&'static str, String>,
    /// Columns by the name of their header.
    pub(crate) header_columns: BTreeMap<String, String>,
    /// The mapping names a content type and no column of bytes, so the type describes the column `payload` too.
    pub(crate) has_typed_payload: bool,
}

impl Names {
    /// The default names.
    pub fn new(quote: Quote) -> Self {
        Self {
            quote,
            schema: None,
            outbox: "outbox".to_owned(),
            inbox: "inbox".to_owned(),
            outbox_columns: BTreeMap::new(),
            inbox_columns: BTreeMap::new(),
            header_columns: BTreeMap::new(),
            has_typed_payload: false,
        }
    }

    /// Checks names as written; returns every problem at once.
    pub fn check(raw: &TableNames, quote: Quote, schema: Option<&str>) -> Result<Self, Vec<NameError>> {
        let mut problems = Vec::new();
        for (field, name) in [("outboxTableName", &raw.outbox_table_name), ("inboxTableName", &raw.inbox_table_name)] {
            if !is_name(name) {
                problems.push(NameError::Invalid { field: field.to_owned(), name: name.clone() });
            }
        }
        if raw.outbox_table_name.eq_ignore_ascii_case(&raw.inbox_table_name) {
            problems
                .push(NameError::Repeated { field: "inboxTableName".to_owned(), name: raw.inbox_table_name.clone() });
        }
        if let Some(schema) = schema.filter(|schema| !is_schema_name(schema)) {
            problems.push(NameError::InvalidSchema(schema.to_owned()));
        }
        let outbox_columns = check_columns("outbox", &OUTBOX_COLUMNS, &raw.column_mapping.outbox, &mut problems);
        let inbox_columns = check_inbox_columns(&raw.column_mapping.inbox, &mut problems);
        for (header, column) in &raw.header_columns {
            let checks = [(header, is_schema_name(&header.replace(['.', '-'], "_"))), (column, is_name(column))];
            for (name, _) in checks.into_iter().filter(|(_, is_valid)| !is_valid) {
                problems.push(NameError::Invalid { field: format!("headerColumns.{header}"), name: name.clone() });
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        let is_mapped = |key: &str| raw.column_mapping.outbox.contains_key(key);
        Ok(Self {
            quote,
            schema: schema.map(str::to_owned),
            outbox: raw.outbox_table_name.clone(),
            inbox: raw.inbox_table_name.clone(),
            outbox_columns,
            inbox_columns,
            header_columns: raw.header_columns.clone(),
            has_typed_payload: is_mapped("contentType") && !is_mapped("payloadBytes"),
        })
    }

    /// The same names in `schema`, which the database itself reported.
    #[must_use]
    pub fn in_schema(&self, schema: &str) -> Self {
        Self { schema: Some(schema.replace('"', "\"\"")), ..self.clone() }
    }

    /// The schema, if one is named.
    pub fn schema(&self) -> Option<&str> {
        self.schema.as_deref()
    }

    /// Returns the name of a table in the database, not quoted.
    pub fn of_table(&self, table: &Table) -> &str {
        match table.key {
            "outbox" => self.outbox(),
            "inbox" => self.inbox(),
            _ => table.name,
        }
    }

    /// Names an index or a constraint, such as `pk_outbox`, after the name of its table in the database.
    pub fn after_table(&self, table: &Table, usual: &str) -> String {
        if table.holds_messages() { usual.replacen(table.key, self.of_table(table), 1) } else { usual.to_owned() }
    }

    /// Name of the outbox, not quoted: the scope of its lanes.
    pub fn outbox(&self) -> &str {
        &self.outbox
    }

    /// Name of the inbox, not quoted: the scope of its lanes.
    pub fn inbox(&self) -> &str {
        &self.inbox
    }

    /// Name of a table of messages, not quoted: the scope of its lanes.
    pub fn table(&self, scope: Scope) -> &str {
        match scope {
            Scope::Outbox => &self.outbox,
            Scope::Inbox => &self.inbox,
        }
    }

    /// Name of a column of any table, not quoted.
    pub fn column<'a>(&'a self, table: &str, column: &'a str) -> &'a str {
        match table {
            "outbox" => self.outbox_column(column),
            "inbox" => self.inbox_column(column),
            _ => column,
        }
    }

    /// Name of an outbox column, not quoted.
    pub fn outbox_column<'a>(&'a self, column: &'a str) -> &'a str {
        self.outbox_columns.get(column).map_or(column, String::as_str)
    }

    /// Name of an inbox column, not quoted.
    pub fn inbox_column<'a>(&'a self, column: &'a str) -> &'a str {
        self.inbox_columns.get(column).map_or(column, String::as_str)
    }

    /// Name of the optional column `updated_at` of the inbox, not quoted; `None` if another column has been given that name.
    pub fn inbox_updated_at(&self) -> Option<&str> {
        let name = self.inbox_column(INBOX_UPDATED_AT);
        (!INBOX_COLUMNS.iter().any(|column| self.inbox_column(column).eq_ignore_ascii_case(name))).then_some(name)
    }

    /// Every key that differs from its default, as written in a manifest. A rename excludes migrations (contract 2.6).
    pub fn renamed(&self) -> Vec<String> {
        let tables = [("outboxTableName", &self.outbox, "outbox"), ("inboxTableName", &self.inbox, "inbox")];
        let mut keys: Vec<String> =
            tables.iter().filter(|(_, name, default)| name != default).map(|(key, ..)| (*key).to_owned()).collect();
        for (table, columns) in [("outbox", &self.outbox_columns), ("inbox", &self.inbox_columns)] {
            keys.extend(columns.keys().map(|column| format!("columnMapping.{table}.{}", camel_case(column))));
        }
        keys
    }

    /// Quotes the name of a column.
    pub fn quoted(&self, name: &str) -> String {
        self.quote.apply(name)
    }

    /// Names the indexes and unique constraints in a template after their table, for databases whose schemas have each name once.
    pub fn with_own_indexes(&self, template: &str) -> String {
        self.with_own_names(template, &["idx", "uq"])
    }

    /// The same for the names that begin with one of `kinds`.
    pub fn with_own_names(&self, template: &str, kinds: &[&str]) -> String {
        // With it, the longest name of an index still has at most 63 characters.
        const TABLE_MAX: usize = 40;
        let (usual, table) =
            if template.contains("_outbox_") { ("outbox", &self.outbox) } else { ("inbox", &self.inbox) };
        let digest = Sha256::digest(table);
        let own =
            if table.len() > TABLE_MAX { format!("{table:.33}_{}", hex::encode(&digest[..3])) } else { table.clone() };
        kinds
            .iter()
            .fold(template.to_owned(), |sql, kind| sql.replace(&format!("{kind}_{usual}_"), &format!("{kind}_{own}_")))
    }

    /// Renders a template, see the head of this module. Lists of columns and optional columns need
    /// [`Snapshot::render`](crate::snapshot::Snapshot::render).
    ///
    /// A template with an unknown word is a mistake in QueueBox. Its statement is the error message, which no database runs.
    pub fn render(&self, template: &str, conditions: &[Condition]) -> String {
        self.try_render(template, conditions).unwrap_or_else(|error| {
            tracing::error!(%error, "cannot render a statement");
            error.to_string()
        })
    }

    pub(crate) fn try_render(&self, template: &str, conditions: &[Condition]) -> Result<String, UnknownCondition> {
        let template = &crate::template::expand(template, &crate::erasure::not_erased);
        let mut sql = String::with_capacity(template.len() + template.len() / 4);
        for line in select_lines(template, conditions)? {
            self.render_line(line, &mut sql);
            sql.push('\n');
        }
        Ok(sql)
    }

    fn render_line(&self, line: &str, sql: &mut String) {
        let mut rest = line;
        while let Some(open) = rest.find('{') {
            sql.push_str(&rest[..open]);
            rest = &rest[open..];
            let close = rest.find('}');
            match close.and_then(|close| Some((close, self.placeholder(&rest[1..close])?))) {
                Some((close, name)) => {
                    sql.push_str(&name);
                    rest = &rest[close + 1..];
                }
                None => {
                    sql.push('{');
                    rest = &rest[1..];
                }
            }
        }
        sql.push_str(rest);
    }

    fn placeholder(&self, name: &str) -> Option<String> {
        if let Some(column) = name.strip_prefix("o.") {
            let is_known = OUTBOX_COLUMNS.contains(&column) || optional::columns_of("outbox").any(|it| it == column);
            return is_known.then(|| self.quote.apply(self.outbox_column(column)));
        }
        if let Some(column) = name.strip_prefix("i.") {
            let is_known = INBOX_COLUMNS.contains(&column)
                || column == INBOX_UPDATED_AT
                || optional::columns_of("inbox").any(|it| it == column);
            return is_known.then(|| self.quote.apply(self.inbox_column(column)));
        }
        let table = match name {
            "outbox" => &self.outbox,
            "inbox" => &self.inbox,
            "outbox_name" => return Some(self.outbox.clone()),
            "history" => "queuebox_schema_history",
            "sequence" => "outbox_sequence_seq",
            "schema" => "",
            _ => crate::tables::find(name)?.name,
        };
        let mut qualified = String::new();
        if let Some(schema) = &self.schema {
            let _ = write!(qualified, "{}.", self.quote.apply(schema));
        }
        if !table.is_empty() {
            qualified.push_str(&self.quote.apply(table));
        }
        Some(qualified)
    }
}

/// The optional column claims its name only if the mapping has it.
fn check_inbox_columns(
    raw: &BTreeMap<String, String>,
    problems: &mut Vec<NameError>,
) -> BTreeMap<&'static str, String> {
    let mut known = INBOX_COLUMNS.to_vec();
    known.extend(raw.contains_key(&camel_case(INBOX_UPDATED_AT)).then_some(INBOX_UPDATED_AT));
    check_columns("inbox", &known, raw, problems)
}

fn check_columns(
    table: &str,
    known: &[&'static str],
    raw: &BTreeMap<String, String>,
    problems: &mut Vec<NameError>,
) -> BTreeMap<&'static str, String> {
    // An optional column claims its name only if the mapping has it.
    let mapped = optional::columns_of(table).filter(|column| raw.contains_key(&camel_case(column)));
    let known: &[&str] = &known.iter().copied().chain(mapped).collect::<Vec<_>>();
    let mut columns = BTreeMap::new();
    for (key, name) in raw {
        let field = format!("columnMapping.{table}.{key}");
        let Some(column) = known.iter().find(|column| camel_case(column) == *key) else {
            let known = known.iter().map(|column| camel_case(column)).collect::<Vec<_>>().join(", ");
            problems.push(NameError::UnknownKey { field, known });
            continue;
        };
        if !is_name(name) {
            problems.push(NameError::Invalid { field, name: name.clone() });
        } else if name != column {
            columns.insert(*column, name.clone());
        }
    }
    let mut seen = std::collections::BTreeSet::new();
    for column in known {
        let name = columns.get(column).map_or(*column, String::as_str);
        if !seen.insert(name.to_ascii_lowercase()) {
            let field = format!("columnMapping.{table}.{}", camel_case(column));
            problems.push(NameError::Repeated { field, name: name.to_owned() });
        }
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(outbox: &[(&str, &str)]) -> TableNames {
        let mut raw = TableNames::default();
        for (key, name) in outbox {
            raw.column_mapping.outbox.insert((*key).to_owned(), (*name).to_owned());
        }
        raw
    }

    #[test]
    fn names_are_rendered_and_quoted() {
        let mut raw = raw(&[("scheduledAt", "due")]);
        raw.outbox_table_name = "Messages".to_owned();
        let names = Names::check(&raw, Quote::Double, Some("app")).unwrap();
        assert_eq!(
            names.render("SELECT {o.scheduled_at}, {o.key}, '{}' FROM {outbox} JOIN {worker}, {schema}x", &[]),
            "SELECT \"due\", \"key\", '{}' FROM \"app\".\"Messages\" JOIN \"app\".\"queuebox_worker\", \"app\".x\n"
        );
        assert_eq!(names.renamed(), ["outboxTableName", "columnMapping.outbox.scheduledAt"]);
    }

    #[test]
    fn updated_at_of_the_inbox_is_optional() {
        let names = |mapping: &[(&str, &str)]| {
            let mut raw = TableNames::default();
            raw.column_mapping.inbox.extend(mapping.iter().map(|(key, name)| ((*key).to_owned(), (*name).to_owned())));
            Names::check(&raw, Quote::Double, None)
        };
        assert!(names(&[("updatedAt", "updated_at")]).unwrap().renamed().is_empty());
        let renamed = names(&[("updatedAt", "changed")]).unwrap();
        assert_eq!(renamed.inbox_updated_at(), Some("changed"));
        assert_eq!(renamed.render("{i.updated_at}", &[]), "\"changed\"\n");
        assert_eq!(names(&[("processedAt", "updated_at")]).unwrap().inbox_updated_at(), None);
        assert!(names(&[("updatedAt", "state")]).is_err());
    }

    #[test]
    fn every_problem_is_found_at_once() {
        let mut raw = raw(&[("schedule", "x"), ("key", "1st"), ("topic", "state")]);
        raw.outbox_table_name = "out\"box".to_owned();
        let problems = Names::check(&raw, Quote::Double, Some("a.b")).unwrap_err();
        assert_eq!(problems.len(), 5, "{problems:?}");
        assert!(problems.iter().any(|p| p.to_string().contains("columnMapping.outbox.schedule: unknown column")));
    }

    #[test]
    fn nothing_but_ascii_names_up_to_63_characters() {
        assert!(is_name("_a1") && is_name(&"a".repeat(63)));
        for bad in ["", "1a", "a b", "a\"b", "ä", &"a".repeat(64), "a;--", "a$"] {
            assert!(!is_name(bad), "{bad}");
        }
    }
}
