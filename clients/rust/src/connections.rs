//! The worker's own statements must not inherit what the application has set for its connections to PostgreSQL.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::{BoxError, InboxDatabase, Statement, Value, naming::sqlstates};

/// The errors for the name of a prepared statement.
const MISSING_OR_DUPLICATE: [&str; 2] = ["26000", "42P05"];

/// What a worker knows about its connections. It asks before its first claim, and after a failed one.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    are_known: AtomicBool,
    are_strict: AtomicBool,
    are_pooled: AtomicBool,
    has_advised: AtomicBool,
}

impl Connections {
    pub(crate) async fn inspect(&self, database: &impl InboxDatabase) -> Result<(), BoxError> {
        if !self.are_known.load(Relaxed) {
            self.are_strict.fetch_or(database.has_strict_default().await?, Relaxed);
            self.are_pooled.store(database.is_behind_pooler().await, Relaxed);
            self.are_known.store(true, Relaxed);
        }
        Ok(())
    }

    pub(crate) fn ask_again(&self) {
        self.are_known.store(false, Relaxed);
    }

    /// Adapts a statement that is a transaction of its own.
    pub(crate) fn alone(&self, statement: Statement) -> Statement {
        if !self.are_strict.load(Relaxed) {
            return self.unnamed(statement);
        }
        // The commands of one text share a transaction.
        let sql = format!("SET TRANSACTION ISOLATION LEVEL READ COMMITTED;\n{}", with_literals(&statement));
        Statement { sql, values: Vec::new() }
    }

    pub(crate) fn are_pooled(&self) -> bool {
        self.are_pooled.load(Relaxed)
    }

    /// Keeps a statement from being prepared behind a pooler, where its name could belong to another statement.
    pub(crate) fn unnamed(&self, statement: Statement) -> Statement {
        if self.are_pooled() { Statement { sql: with_literals(&statement), values: Vec::new() } } else { statement }
    }

    /// Names the driver's setting, at the first error that it would have prevented.
    pub(crate) fn advise(&self, source: &str, error: &BoxError) {
        let is_about_name = sqlstates(&**error).any(|code| MISSING_OR_DUPLICATE.contains(&code.as_str()));
        if is_about_name && !self.has_advised.swap(true, Relaxed) {
            let advice = "set statement_cache_capacity(0) in the PgConnectOptions";
            tracing::warn!(
                source,
                "a prepared statement is missing or exists already, as happens behind a pooler: {advice}"
            );
        }
    }
}

/// Writes the values into the text.
fn with_literals(Statement { sql, values }: &Statement) -> String {
    let mut parts = sql.split('$');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = &part[..part.len() - rest.len()];
        let literal = match number.parse::<usize>().ok().and_then(|number| values.get(number.checked_sub(1)?)) {
            // This form means the same with each value of standard_conforming_strings.
            Some(Value::Text(value)) => format!("E'{}'", value.replace('\\', r"\\").replace('\'', "''")),
            Some(Value::Integer(value)) => value.to_string(),
            None => format!("${number}"),
        };
        text.push_str(&literal);
        text.push_str(rest);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_become_literals() {
        let values = vec![Value::Text(r"it's \ $2".into()), Value::Integer(7)];
        let statement = Statement { sql: "SELECT $1, $2, $1 ~ 'x$'".into(), values };
        assert_eq!(with_literals(&statement), r"SELECT E'it''s \\ $2', 7, E'it''s \\ $2' ~ 'x$'");
    }
}
