//! What the tables lack, with the statements that add it (contract 2.6).

use queuebox_sql::{
    Migration,
    columns::ATTRIBUTES,
    definitions::{definition, one_line, with_placeholders},
    schema::OR_HIDDEN,
};

use super::{CATALOG, look::Look};
use crate::{SqlServerStore, error::Error};

/// Several outboxes of a schema share it. An identity column would not do: the children of a fan-out get the number of their parent.
const SEQUENCE: &str =
    "IF OBJECT_ID(N'{sequence}') IS NULL CREATE SEQUENCE {sequence} AS BIGINT START WITH 1 INCREMENT BY 1";

/// Without the `IF` that lets a migration run twice: these statements are only for what is known to be missing.
fn unconditional(sql: String) -> String {
    let start = ["ALTER TABLE ", "CREATE INDEX "].into_iter().find_map(|words| sql.find(words));
    match start {
        Some(start) if sql.starts_with("IF ") => sql[start..].to_owned(),
        _ => sql,
    }
}

impl SqlServerStore {
    /// Version of the tables; an error where this release cannot work on them.
    pub(crate) async fn verify(&self, look: &Look) -> Result<u32, Error> {
        self.refuse_foreign(look)?;
        let version = look.version(&self.names, &CATALOG, self.read_history(look).await?.as_deref())?;
        look.demand_version(&self.names, version, CATALOG.base())?;
        let place = format!("schema {:?}{OR_HIDDEN}", self.names.schema().unwrap_or("dbo"));
        look.demand_tables(&self.names, &place)?;
        let statements: Vec<String> = self.missing(look)?.iter().map(|sql| self.templates.render(sql)).collect();
        look.demand_complete(&self.names, &place, &statements)?;
        Ok(version)
    }

    /// The statements that add what workers cannot run without, as templates.
    pub(super) fn missing(&self, look: &Look) -> Result<Vec<String>, Error> {
        let absent = ["outbox", "inbox"].into_iter().filter(|table| !look.has(table));
        let mut missing: Vec<String> = absent.flat_map(|table| self.creation(&format!("{{{table}}}"))).collect();
        for table in ["outbox", "inbox"] {
            for column in look.missing_columns(&self.names, table) {
                missing.extend((column == "sequence").then(|| SEQUENCE.to_owned()));
                missing.push(self.addition(table, column));
            }
        }
        let is_mapped = self.names.inbox_column("updated_at") != "updated_at";
        if is_mapped && !look.has_column(&self.names, "inbox", "updated_at") {
            missing
                .push("ALTER TABLE {inbox} ADD {i.updated_at} DATETIME2 NOT NULL DEFAULT SYSUTCDATETIME()".to_owned());
        }
        look.demand_types(&self.names)?;
        let max_attempts = look.column(&self.names, "outbox", "max_attempts");
        if max_attempts.is_some_and(|column| !column.is_nullable && !column.has_default) {
            missing.push("ALTER TABLE {outbox} ALTER COLUMN {o.max_attempts} INT NULL".to_owned());
        }
        for (table, name, columns) in look.missing_uniques(&self.names) {
            let sql = format!("ALTER TABLE {{{table}}} ADD CONSTRAINT {name} UNIQUE ({columns})");
            missing.push(self.with_own_constraints(&sql));
        }
        for table in ["worker", "lane", "pause"] {
            // Workers run without the table of pauses.
            if !look.has(table) && (table != "pause" || !missing.is_empty()) {
                missing.extend(self.creation(&format!("{{{table}}}")));
            }
        }
        Ok(missing)
    }

    /// Templates as a script for users to run.
    pub(super) fn script(&self, statements: &[String]) -> String {
        statements.iter().map(|sql| format!("{};", self.templates.render(sql))).collect::<Vec<_>>().join("\n")
    }

    /// The statements of the newest schema that make a table (`{outbox}`, …) and its indexes, each on one line.
    pub(super) fn creation(&self, table: &str) -> Vec<String> {
        let later = CATALOG.steps.iter().filter(|file| file.version > CATALOG.base());
        let files = std::iter::once(&CATALOG.fresh).chain(later);
        let sequence = (table == "{outbox}").then(|| SEQUENCE.to_owned());
        sequence.into_iter().chain(files.flat_map(|file| self.statements_of(file, table))).collect()
    }

    /// The indexes of the newest schema that a table (`{outbox}`, …) lacks, each with its name and statement.
    pub(super) fn absent_indexes(&self, look: &Look, table: &str) -> Vec<(String, String)> {
        let absent = |sql: String| {
            let name = sql.strip_prefix("CREATE INDEX ")?.split(' ').next()?.to_owned();
            (!look.has_index(&name)).then_some((name, sql))
        };
        self.creation(table).into_iter().filter_map(absent).collect()
    }

    /// The statements of a file that are about a table, without their conditions and the lines that depend on the server.
    fn statements_of(&self, file: &Migration, table: &str) -> Vec<String> {
        let is_about = |sql: &String| {
            [format!("TABLE {table} "), format!(" ON {table} (")].iter().any(|text| sql.contains(text.as_str()))
        };
        let text = file.sql.lines().filter(|line| !line.contains("--if ")).collect::<Vec<_>>().join("\n");
        let statements = Migration::statements(&text).into_iter().map(|(_, sql)| unconditional(one_line(sql)));
        statements.filter(is_about).map(|sql| self.with_own_constraints(&with_placeholders(&sql, table))).collect()
    }

    /// Names of constraints are unique in a schema, so they have the name of their table.
    pub(super) fn with_own_constraints(&self, sql: &str) -> String {
        let (table, own) =
            if sql.contains("{outbox}") { ("outbox", self.names.outbox()) } else { ("inbox", self.names.inbox()) };
        ["pk", "ck", "uq"].iter().fold(sql.to_owned(), |sql, kind| {
            sql.replace(&format!("CONSTRAINT {kind}_{table}"), &format!("CONSTRAINT {kind}_{own}"))
        })
    }

    /// The statement that adds a column as the newest schema has it.
    fn addition(&self, table: &str, column: &str) -> String {
        let placeholder = format!("{{{table}}}");
        let make = format!("CREATE TABLE {placeholder}");
        let creation = self.creation(&placeholder).into_iter().find(|sql| sql.starts_with(&make)).unwrap_or_default();
        let name = format!("{{{}.{column}}}", if table == "outbox" { "o" } else { "i" });
        let definition = definition(&creation, &name)
            .or(ATTRIBUTES.contains(&column).then_some("NVARCHAR(255)"))
            .unwrap_or_default();
        format!("ALTER TABLE {placeholder} ADD {name} {definition}")
    }
}

#[cfg(test)]
mod tests {
    use queuebox_sql::columns::{INBOX_COLUMNS, OUTBOX_COLUMNS};

    use super::*;

    #[tokio::test]
    async fn every_column_has_a_definition() {
        let store = SqlServerStore::open(crate::SqlServerConfig::from_url("sqlserver://u@h/d").unwrap()).unwrap();
        for (table, columns) in [("outbox", &OUTBOX_COLUMNS[..]), ("inbox", &INBOX_COLUMNS)] {
            for column in columns {
                let sql = store.addition(table, column);
                assert!(!sql.trim_end().ends_with('}') && !sql.contains("CONSTRAINT"), "{sql}");
            }
        }
        assert_eq!(
            store.addition("outbox", "headers"),
            "ALTER TABLE {outbox} ADD {o.headers} NVARCHAR(MAX) NOT NULL DEFAULT N'{}'"
        );
        assert_eq!(store.creation("{outbox}").len(), 16);
    }

    #[tokio::test]
    async fn a_missing_worker_table_gets_each_column_once() {
        let store = SqlServerStore::open(crate::SqlServerConfig::from_url("sqlserver://u@h/d").unwrap()).unwrap();
        let script = store.script(&store.missing(&Look::default()).unwrap());
        assert_eq!(script.matches(" health ").count(), 1, "{script}");
    }
}
