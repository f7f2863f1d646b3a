//! The text that `queuebox takeover` prints.

use queuebox_core::{
    ports::schema::{Hazard, SCRIPT_NOTE, SCRIPT_WARNING, Takeover},
    terminal::shell_option,
};

use super::{OwnColumns, census, record_scope};
use crate::{
    Dialect,
    names::Names,
    optional::OptionalColumns,
    portable::{self, Portable},
    template::fill,
};

/// How long a script waits for the table. The application's inserts queue behind it meanwhile.
pub const LOCK_TIMEOUT_SECONDS: u32 = 5;

/// An SQL script for users to read and run.
#[derive(Debug, Default)]
pub struct Script {
    text: String,
    /// A statement that follows each statement of the next sections.
    pub guard: Option<String>,
}

impl Script {
    /// Adds statements under a heading, if there are any.
    pub fn section(&mut self, heading: &str, statements: impl IntoIterator<Item = String>) {
        let guard = self.guard.as_ref().map(|sql| format!("{sql};\n")).unwrap_or_default();
        let statements: Vec<String> = statements.into_iter().map(|sql| format!("{};\n{guard}", sql.trim())).collect();
        if !statements.is_empty() {
            self.comment(heading);
            self.text.push_str(&statements.concat());
        }
    }

    /// Adds a paragraph of comments.
    pub fn comment(&mut self, text: &str) {
        self.text.push('\n');
        // Names in it come from the database, and may have line ends.
        for line in text.split(['\n', '\r']).filter(|line| !line.is_empty()) {
            self.text.push_str(&format!("-- {line}\n"));
        }
    }

    /// Adds a line that users see before they run the script.
    pub fn note(&mut self, text: &str) {
        self.text.push_str(&format!("\n{SCRIPT_NOTE}{}\n", text.replace(['\n', '\r'], " ")));
    }

    pub(super) fn warn(&mut self, text: &str) {
        self.text.push_str(&format!("\n{SCRIPT_WARNING}{}\n", text.replace(['\n', '\r'], " ")));
    }

    /// Warns of something that the script leaves as it is.
    pub fn hazard(&mut self, hazard: Option<Hazard>) {
        if let Some(Hazard { detail, fix, .. }) = hazard {
            self.warn(&format!("{detail}; {fix}; then print this script again"));
        }
    }

    /// Warns if none of some old rows has the header of `--key-header`.
    pub async fn check_key_header(&mut self, store: &impl Portable, takeover: &Takeover) {
        const SOME_HEADERS: &str =
            "SELECT {readable o.{o.headers}} FROM {outbox} o {unlocked} ORDER BY (SELECT NULL) {limit 1000}";
        let Some(header) = &takeover.key_header else { return };
        let rows: Vec<[String; 1]> = match portable::texts(store, SOME_HEADERS, &[]).await {
            Ok(rows) => rows,
            Err(fault) => {
                return self.warn(&format!("cannot check that old rows have the header {header:?}: {}", fault.whole()));
            }
        };
        let objects = rows.iter().filter_map(|[text]| serde_json::from_str::<serde_json::Map<_, _>>(text).ok());
        let similar: Vec<String> =
            objects.flatten().map(|(name, _)| name).filter(|name| name.eq_ignore_ascii_case(header)).collect();
        if !rows.is_empty() && !similar.contains(header) {
            let hint =
                similar.first().map(|name| format!("; use {}", shell_option("--key-header", name))).unwrap_or_default();
            self.warn(&format!("none of {} old rows has the header {header:?}, so they get no key{hint}", rows.len()));
        }
    }

    /// Warns if `--order-by` has no effect.
    pub fn check_order(&mut self, names: &Names, takeover: &Takeover, has_column: impl Fn(&str) -> bool) {
        let sequence = names.outbox_column("sequence");
        if has_column("sequence") && takeover.order_by.as_ref().is_some_and(|name| !name.eq_ignore_ascii_case(sequence))
        {
            self.warn(&format!("--order-by has no effect, because the column {sequence:?} gives the order"));
        }
    }

    /// Numbers the waiting rows by `statements`, which sort by `order`.
    pub fn numbering(&mut self, order: &[String], statements: impl IntoIterator<Item = String>) {
        let heading = match order {
            [] => "Number the waiting rows as they are stored, which need not be the order of their inserts.\n\
                   If there are any, name a column with --order-by."
                .to_owned(),
            order => format!("Number the waiting rows by {}.", order.join(", then ")),
        };
        self.section(&heading, statements);
    }

    /// Fills the new column `key` for `--key-header`. `{header}` in the templates is the name of that header.
    pub fn keys(&mut self, takeover: &Takeover, templates: &[&str], render: impl Fn(&str) -> String) {
        let Some(header) = &takeover.key_header else { return };
        let statements = templates.iter().map(|template| render(&fill(template, &[("header", header)])));
        self.section(&format!("Waiting and new rows get their key from the header {header}."), statements);
    }

    /// Marks the published rows, where old rows begin as waiting. `wrap` makes the statement one of the script.
    pub fn mark_published(&mut self, names: &Names, takeover: &Takeover, wrap: impl Fn(String) -> String) {
        let update =
            names.render("UPDATE {outbox} SET {o.state} = 'sent' WHERE COALESCE({o.state}, '') <> 'sent' AND", &[]);
        let statement = wrap(format!("{} {} = 1", update.trim(), census::is_published(takeover)));
        self.section("These old rows count as published.", [statement]);
    }

    /// Marks the waiting rows of a column `state` that was added with the default `sent`, and gives it its real default.
    pub fn mark_waiting(&mut self, names: &Names, takeover: &Takeover) {
        let default = names.render("ALTER TABLE {outbox} ALTER COLUMN {o.state} SET DEFAULT 'pending'", &[]);
        let update = names.render("UPDATE {outbox} SET {o.state} = 'pending' WHERE", &[]);
        let update = format!("{} {} = 0", update.trim(), census::is_published(takeover));
        self.section("New rows wait, and so do the old ones that don't count as published.", [default, update]);
    }

    /// Records the time of the takeover, for a table whose own `updated_at` has earlier times. `wrap` makes a statement
    /// one of the script.
    pub fn record_time(&mut self, names: &Names, dialect: Dialect, wrap: impl Fn(String) -> String) {
        let now_us = match dialect {
            Dialect::Postgres => "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint",
            Dialect::Mysql => "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))",
            Dialect::Sqlite => "CAST((julianday('now') - julianday('1970-01-01')) * 86400000000 AS INTEGER)",
            Dialect::SqlServer => "DATEDIFF_BIG(SECOND, '19700101', SYSUTCDATETIME()) * 1000000",
        };
        let scope = record_scope(names);
        let templates = [
            format!("DELETE FROM {{lane}} WHERE scope = '{scope}'"),
            format!("INSERT INTO {{lane}} (scope, lane, worker, term) VALUES ('{scope}', 0, {now_us}, 0)"),
        ];
        let statements = templates.map(|template| wrap(names.render(&template, &[])));
        self.section("Retention counts the age of old rows from now.", statements);
    }

    /// Names the columns of the application that receivers don't get.
    pub fn unsent_columns(&mut self, names: &Names, optional: &OptionalColumns, own: &OwnColumns<'_>) {
        let is_sent = |name: &str| crate::header_columns::used(names, optional).any(|used| (own.is_same)(used, name));
        let unsent: Vec<&str> = own.columns.iter().map(|(name, _)| *name).filter(|name| !is_sent(name)).collect();
        if !unsent.is_empty() {
            self.comment(&format!(
                "These columns are not sent: {}.\nTo send one as a header, name it in database.headerColumns.",
                unsent.join(", ")
            ));
        }
    }

    /// The whole script.
    pub fn text(self) -> String {
        self.text.trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Quote;

    #[test]
    fn a_condition_is_no_template() {
        let mut script = Script::default();
        let sent = "tags = '{outbox}' --if sent".to_owned();
        script.mark_waiting(&Names::new(Quote::Double), &Takeover { sent, ..Takeover::default() });
        assert!(script.text().contains("(\n    tags = '{outbox}' --if sent\n)"));
    }
}
