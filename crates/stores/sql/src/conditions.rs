//! The conditional lines of templates.
//!
//! A line that ends in `--if NAME` stays only if that [`Condition`] holds, and one that ends in `--unless NAME` only if it
//! does not. A line may have several conditions, and needs all of them. An unknown condition is an error.

use std::str::FromStr;

use crate::optional;

/// A fact about the server, the tables or one call, on which lines of SQL depend. Templates write it in snake case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// Forwarded rows get a value for `max_attempts`.
    Attempts,
    /// The column `payload` of the outbox holds bytes.
    BinaryPayload,
    /// The Relay has `onSent: Delete`.
    Delete,
    /// The statement that stores messages also forwards them.
    Direct,
    /// The poll writes the outcomes of failed attempts.
    Failed,
    /// Columns of the application are sent as headers.
    HeaderColumns,
    /// The column `sequence` is an identity column of SQL Server.
    Identity,
    /// The tables have the indexes that statements name.
    Indexes,
    /// The index of keys has [a range for each endpoint](crate::key_ranges).
    KeyRanges,
    /// The statement writes, so it locks the row of its worker.
    Locks,
    /// The key column takes different texts for equal.
    LooseKey,
    /// The server is MariaDB, not MySQL.
    Mariadb,
    /// The search for the holder of a lock is for a migration, not for a worker.
    Migration,
    /// The same script creates the outbox, so the outbox has no rows.
    NewOutbox,
    /// The server can build an index while the table is written.
    Online,
    /// The outbox has partitions.
    Partitioned,
    /// The inbox has the index of waiting push messages.
    PushIndex,
    /// The poll writes the outcomes of delivered messages.
    Sent,
    /// The column `content_type` of the outbox also describes a text in `payload`.
    TypedText,
    /// The inbox has the column `updated_at`.
    UpdatedAt,
    /// The schema that the statement reads has a table of workers.
    Workers,
    /// Statements can use an [optional column](crate::optional). Templates write it as `o.NAME` or `i.NAME`.
    Column {
        /// Either `outbox` or `inbox`.
        table: &'static str,
        /// QueueBox's name for the column.
        name: &'static str,
    },
}

/// A template has a condition that is no [`Condition`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown word {0:?} in a condition of a statement")]
pub struct UnknownCondition(pub String);

impl FromStr for Condition {
    type Err = UnknownCondition;

    fn from_str(text: &str) -> Result<Self, UnknownCondition> {
        Ok(match text {
            "attempts" => Self::Attempts,
            "binary_payload" => Self::BinaryPayload,
            "delete" => Self::Delete,
            "direct" => Self::Direct,
            "failed" => Self::Failed,
            "header_columns" => Self::HeaderColumns,
            "identity" => Self::Identity,
            "indexes" => Self::Indexes,
            "key_ranges" => Self::KeyRanges,
            "locks" => Self::Locks,
            "loose_key" => Self::LooseKey,
            "mariadb" => Self::Mariadb,
            "migration" => Self::Migration,
            "new_outbox" => Self::NewOutbox,
            "online" => Self::Online,
            "partitioned" => Self::Partitioned,
            "push_index" => Self::PushIndex,
            "sent" => Self::Sent,
            "typed_text" => Self::TypedText,
            "updated_at" => Self::UpdatedAt,
            "workers" => Self::Workers,
            _ => Self::optional_column(text).ok_or_else(|| UnknownCondition(text.to_owned()))?,
        })
    }
}

impl Condition {
    fn optional_column(text: &str) -> Option<Self> {
        let (table, column) = match text.split_once('.')? {
            ("o", column) => ("outbox", column),
            ("i", column) => ("inbox", column),
            _ => return None,
        };
        let name = optional::columns_of(table).find(|name| *name == column)?;
        Some(Self::Column { table, name })
    }
}

/// Keeps the lines of a template whose conditions hold, and removes the conditions from them.
///
/// # Errors
/// A line has an unknown word, whether the line would stay or not.
pub fn select_lines<'t>(template: &'t str, conditions: &[Condition]) -> Result<Vec<&'t str>, UnknownCondition> {
    template.lines().filter_map(|line| select_line(line, conditions).transpose()).collect()
}

fn select_line<'t>(line: &'t str, conditions: &[Condition]) -> Result<Option<&'t str>, UnknownCondition> {
    const IF: &str = "--if ";
    const UNLESS: &str = "--unless ";
    let last_mark = |text: &str| [IF, UNLESS].into_iter().filter_map(|mark| Some((text.rfind(mark)?, mark))).max();
    let mut text = line;
    let mut stays = true;
    while let Some((place, mark)) = last_mark(text) {
        let word: Condition = text[place + mark.len()..].trim().parse()?;
        stays &= conditions.contains(&word) == (mark == IF);
        text = text[..place].trim_end();
    }
    Ok(stays.then_some(text))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use queuebox_conformance::store::sources;

    use super::*;
    use crate::{Names, Quote};

    #[test]
    fn lines_follow_their_words() {
        let template = "a --if delete\nb --unless delete\nc";
        assert_eq!(select_lines(template, &[Condition::Delete]).unwrap(), ["a", "c"]);
        assert_eq!(select_lines(template, &[]).unwrap(), ["b", "c"]);
        let both = "a --if sent --unless failed\nb --unless failed --unless sent";
        assert_eq!(select_lines(both, &[Condition::Sent]).unwrap(), ["a"]);
        assert_eq!(select_lines(both, &[Condition::Sent, Condition::Failed]).unwrap(), [""; 0]);
        assert_eq!(select_lines(both, &[]).unwrap(), ["b"]);
    }

    #[test]
    fn an_unknown_word_is_an_error() {
        for (template, word) in [
            ("a --if deleet", "deleet"),
            ("a --unless deleet", "deleet"),
            ("a --if deleet --if sent", "deleet"),
            ("a --if o.topic", "o.topic"),
            ("a --if i.first_due_at", "i.first_due_at"),
        ] {
            assert_eq!(select_lines(template, &[]), Err(UnknownCondition(word.to_owned())));
        }
    }

    #[test]
    fn a_statement_with_an_unknown_word_is_no_sql() {
        let sql = Names::new(Quote::Double).render("DELETE FROM {outbox}\n WHERE false --if deleet", &[]);
        assert_eq!(sql, "unknown word \"deleet\" in a condition of a statement");
    }

    /// Any string of a store may be a template, so this test renders them all, and all migrations.
    #[test]
    fn every_statement_of_every_store_renders() {
        let stores = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let mut templates = Vec::new();
        for store in stores.read_dir().unwrap() {
            let literals = sources::literals(&store.unwrap().path().join("src"));
            templates.extend(literals.into_iter().map(|literal| (literal.file, literal.text)));
        }
        // The marks themselves are strings of this file.
        templates.retain(|(file, _)| !file.ends_with("sql/src/conditions.rs"));
        for file in sources::files(stores, "sql") {
            let migration = std::fs::read_to_string(&file).unwrap();
            templates.push((file, migration));
        }
        let names = Names::new(Quote::Double);
        for (file, template) in &templates {
            assert_eq!(names.try_render(template, &[]).err(), None, "{}", file.display());
            for argument in template.split("{optional ").skip(1) {
                let word = argument.split(' ').next().unwrap();
                assert_eq!(word.parse::<Condition>().err(), None, "{}", file.display());
            }
        }
        let conditional = templates.iter().filter(|(_, template)| template.contains("--if ")).count();
        assert!(conditional > 50, "only {conditional} templates have a condition");
    }
}
