//! The statements that all client libraries share. A crate contains only files of its own directory, so `sql` is a copy of
//! `clients/sql`.

use std::time::{Duration, SystemTime};

use crate::{
    InvalidOption,
    database::{ClaimedMessage, Statement, Value},
    time,
};

/// The kind of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names say it")]
pub enum Dialect {
    PostgreSql,
    Sqlite,
    /// MariaDB as well.
    MySql,
}

/// The files of one directory of `sql`.
struct Files {
    claim: &'static str,
    renew: &'static str,
    complete: &'static str,
    retry: &'static str,
    hold: &'static str,
    dead: &'static str,
    block: &'static str,
    release: &'static str,
    postpone: &'static str,
    forfeit: &'static str,
}

macro_rules! files {
    ($directory:literal) => {
        Files {
            claim: include_str!(concat!("../sql/", $directory, "/claim.sql")),
            renew: include_str!(concat!("../sql/", $directory, "/renew.sql")),
            complete: include_str!(concat!("../sql/", $directory, "/complete.sql")),
            retry: include_str!(concat!("../sql/", $directory, "/retry.sql")),
            hold: include_str!(concat!("../sql/", $directory, "/hold.sql")),
            dead: include_str!(concat!("../sql/", $directory, "/dead.sql")),
            block: include_str!(concat!("../sql/", $directory, "/block.sql")),
            release: include_str!(concat!("../sql/", $directory, "/release.sql")),
            postpone: include_str!(concat!("../sql/", $directory, "/postpone.sql")),
            forfeit: include_str!(concat!("../sql/", $directory, "/forfeit.sql")),
        }
    };
}

static POSTGRESQL: Files = files!("postgresql");
static SQLITE: Files = files!("sqlite");
static MYSQL: Files = files!("mysql");

/// What happens to a claimed message.
#[derive(Debug)]
pub(crate) enum Change {
    Renew(Duration),
    Complete,
    Retry { delay: Duration, error: String },
    Hold { delay: Duration, error: String },
    Dead { error: String },
    Block { error: String },
    Release,
    Postpone(Duration),
    Forfeit,
}

impl Dialect {
    fn files(self) -> &'static Files {
        match self {
            Self::PostgreSql => &POSTGRESQL,
            Self::Sqlite => &SQLITE,
            Self::MySql => &MYSQL,
        }
    }

    pub(crate) fn claim(
        self,
        inbox: &str,
        source: &str,
        count: usize,
        lease: Duration,
        uses_take: bool,
    ) -> Vec<Statement> {
        let value = |name: &str| match name {
            "source" => Value::Text(source.to_owned()),
            "batch" => integer(count),
            "lease_ms" => milliseconds(lease),
            _ => integer((3 * count).clamp(50, 500)),
        };
        let text = if uses_take { include_str!("../sql/postgresql/take.sql") } else { self.files().claim };
        let claim = with_table(text, inbox);
        let mut statements: Vec<_> = claim.split(";\n").map(|text| self.parse(text, value)).collect();
        // No driver reads every type as text.
        if let Some(last) = statements.last_mut() {
            last.sql = match self {
                Self::PostgreSql => format!(
                    "WITH claimed AS ({}) SELECT CAST(id AS text) AS id, source, idempotency_key, aggregate_id, event_type, \
                     CAST(payload AS text) AS payload, CAST(headers AS text) AS headers, correlation_id, trace_parent, \
                     to_char(created_at AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.US\"Z\"') AS created_at, \
                     CAST(attempt AS bigint) AS attempt, CAST(crashes AS bigint) AS crashes, \
                     CAST(claim_token AS text) AS claim_token FROM claimed",
                    last.sql
                ),
                Self::MySql => format!(
                    "SELECT CONVERT(id USING utf8mb4) AS id, source, idempotency_key, aggregate_id, event_type, \
                     CONVERT(payload USING utf8mb4) AS payload, CONVERT(headers USING utf8mb4) AS headers, correlation_id, \
                     CONVERT(trace_parent USING utf8mb4) AS trace_parent, \
                     DATE_FORMAT(created_at, '%Y-%m-%dT%H:%i:%s.%fZ') AS created_at, attempt, crashes, \
                     CONVERT(claim_token USING utf8mb4) AS claim_token FROM ({}) claimed",
                    last.sql
                ),
                Self::Sqlite => return statements,
            };
        }
        statements
    }

    /// The statements of SQLite ignore the lease, so it needs none.
    pub(crate) fn regain(self, inbox: &str, message: &ClaimedMessage, lease: Duration) -> Option<Statement> {
        let text = match self {
            Self::PostgreSql => include_str!("../sql/postgresql/regain.sql"),
            Self::MySql => include_str!("../sql/mysql/regain.sql"),
            Self::Sqlite => return None,
        };
        Some(self.parse(&with_table(text, inbox), |name| match name {
            "id" => Value::Text(message.id.clone()),
            "token" => Value::Text(message.claim_token.clone()),
            _ => milliseconds(lease),
        }))
    }

    pub(crate) fn evict(self, inbox: &str, source: &str, lease: Duration) -> Option<Statement> {
        let text = match self {
            Self::PostgreSql => include_str!("../sql/postgresql/evict.sql"),
            Self::MySql => include_str!("../sql/mysql/evict.sql"),
            Self::Sqlite => return None,
        };
        Some(self.parse(&with_table(text, inbox), |name| match name {
            "source" => Value::Text(source.to_owned()),
            _ => milliseconds(lease),
        }))
    }

    pub(crate) fn gone(self, inbox: &str, message: &ClaimedMessage) -> Option<Statement> {
        let text = match self {
            Self::PostgreSql => include_str!("../sql/postgresql/gone.sql"),
            Self::MySql => include_str!("../sql/mysql/gone.sql"),
            Self::Sqlite => return None,
        };
        Some(self.parse(&with_table(text, inbox), |name| match name {
            "id" => Value::Text(message.id.clone()),
            _ => Value::Text(message.claim_token.clone()),
        }))
    }

    pub(crate) fn change(self, inbox: &str, message: &ClaimedMessage, change: &Change) -> Statement {
        let files = self.files();
        let text = match change {
            Change::Renew(_) => files.renew,
            Change::Complete => files.complete,
            Change::Retry { .. } => files.retry,
            Change::Hold { .. } => files.hold,
            Change::Dead { .. } => files.dead,
            Change::Block { .. } => files.block,
            Change::Release => files.release,
            Change::Postpone(_) => files.postpone,
            Change::Forfeit => files.forfeit,
        };
        self.parse(&with_table(text, inbox), |name| match (name, change) {
            ("id", _) => Value::Text(message.id.clone()),
            ("crashes", _) => Value::Integer(message.crashes),
            ("lease_ms", Change::Renew(time))
            | (
                "delay_ms",
                Change::Postpone(time) | Change::Retry { delay: time, .. } | Change::Hold { delay: time, .. },
            ) => milliseconds(*time),
            (
                "error",
                Change::Retry { error, .. }
                | Change::Hold { error, .. }
                | Change::Dead { error }
                | Change::Block { error },
            ) => Value::Text(error.clone()),
            _ => Value::Text(message.claim_token.clone()),
        })
    }
}

impl Dialect {
    /// How the parameter with this number is written, the first being 1.
    pub(crate) fn parameter(self, number: usize) -> String {
        if self == Self::MySql { "?".to_owned() } else { format!("${number}") }
    }

    /// The name of a table in SQL.
    pub(crate) fn table(self, schema: Option<&str>, name: &str) -> Result<String, InvalidOption> {
        let Some(schema) = schema else { return Ok(name.to_owned()) };
        let is_name = schema.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-');
        if !is_name || !(1..=128).contains(&schema.len()) || schema.starts_with('-') {
            let rule = r#"must be 1 to 128 letters, digits, "_" or "-""#;
            return Err(InvalidOption(format!("schema: invalid value {schema:?}: {rule}")));
        }
        let quote = if self == Self::MySql { '`' } else { '"' };
        Ok(format!("{quote}{schema}{quote}.{name}"))
    }

    pub(crate) fn time(self, time: SystemTime) -> String {
        let text = time::format(time);
        if self == Self::MySql { text.replace('T', " ").replace('Z', "") } else { text }
    }

    /// Replaces named parameters by those that drivers understand. Comments are left out.
    fn parse(self, text: &str, value: impl Fn(&str) -> Value) -> Statement {
        let mut sql = String::with_capacity(text.len());
        let mut names: Vec<&str> = Vec::new();
        for line in text.lines().filter(|line| !line.starts_with("--")) {
            let mut rest = line;
            while let Some(colon) = rest.find(':') {
                let behind = &rest[colon + 1..];
                let end = behind.find(|c: char| !(c.is_ascii_lowercase() || c == '_')).unwrap_or(behind.len());
                let name = &behind[..end];
                sql.push_str(&rest[..colon]);
                if name.is_empty() {
                    sql.push(':');
                } else {
                    let known = names.iter().position(|known| *known == name).filter(|_| self != Self::MySql);
                    let place = known.unwrap_or_else(|| {
                        names.push(name);
                        names.len() - 1
                    });
                    sql.push_str(&self.parameter(place + 1));
                }
                rest = &behind[end..];
            }
            sql.push_str(rest);
            sql.push('\n');
        }
        Statement { sql, values: names.into_iter().map(value).collect() }
    }
}

/// The statement `name` of PostgreSQL.
pub(crate) fn postgresql_name(message: &ClaimedMessage) -> Statement {
    Dialect::PostgreSql.parse(include_str!("../sql/postgresql/name.sql"), |name| match name {
        "id" => Value::Text(message.id.clone()),
        _ => Value::Text(message.claim_token.clone()),
    })
}

/// The statement `kill` of PostgreSQL. It contains its two UUIDs, because [`InboxDatabase::kill`](crate::InboxDatabase::kill)
/// binds no values.
pub(crate) fn postgresql_kill(ClaimedMessage { id, claim_token, .. }: &ClaimedMessage) -> String {
    let text = include_str!("../sql/postgresql/kill.sql");
    text.replace(":id", &format!("'{id}'")).replace(":token", &format!("'{claim_token}'"))
}

/// The statements `name` and `unname` of MySQL. They contain their values, so that they can share a round trip with others.
pub(crate) fn mysql_naming(inbox: &str, source: &str, token: &str) -> [String; 2] {
    let literal = |text: &str| {
        let digits: Vec<_> = text.bytes().map(|byte| format!("{byte:02x}")).collect();
        format!("_utf8mb4 X'{}'", digits.concat())
    };
    let (source, token) = (literal(source), literal(token));
    [include_str!("../sql/mysql/name.sql"), include_str!("../sql/mysql/unname.sql")]
        .map(|text| with_table(text, inbox).replace(":source", &source).replace(":token", &token))
}

/// In the statements the table follows a blank, and no other word begins like it.
fn with_table(text: &str, inbox: &str) -> String {
    text.replace(" inbox", &format!(" {inbox}"))
}

fn integer(number: usize) -> Value {
    Value::Integer(i64::try_from(number).unwrap_or(i64::MAX))
}

fn milliseconds(time: Duration) -> Value {
    Value::Integer(i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, fs, path::Path};

    use super::*;

    fn read(directory: &Path) -> BTreeMap<String, String> {
        let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap());
        entries
            .map(|entry| (entry.file_name().into_string().unwrap(), fs::read_to_string(entry.path()).unwrap()))
            .collect()
    }

    #[test]
    fn the_statements_are_the_shared_ones() {
        let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("sql");
        let shared = own.join("../../sql");
        for dialect in ["postgresql", "sqlite", "mysql"] {
            let files = read(&own.join(dialect));
            assert!(files.contains_key("claim.sql"));
            assert_eq!(files, read(&shared.join(dialect)), "copy clients/sql/{dialect} to clients/rust/sql");
        }
    }

    #[test]
    fn a_schema_is_quoted_or_refused() {
        assert_eq!(Dialect::MySql.table(Some("my-shop"), "inbox").unwrap(), "`my-shop`.inbox");
        assert_eq!(Dialect::PostgreSql.table(Some("Shop"), "inbox").unwrap(), r#""Shop".inbox"#);
        for schema in ["", "a\"b", "a.b", "a:source", "--a"] {
            let error = Dialect::PostgreSql.table(Some(schema), "inbox").unwrap_err();
            assert!(error.to_string().starts_with("schema: invalid value"), "{error}");
        }
    }

    #[test]
    fn named_parameters_become_numbered_ones() {
        let text = "-- :none\nSELECT :a, ':%', :b\n WHERE x = :a";
        for (dialect, sql, values) in [
            (Dialect::PostgreSql, "SELECT $1, ':%', $2\n WHERE x = $1\n", r#"[Text("a"), Text("b")]"#),
            (Dialect::MySql, "SELECT ?, ':%', ?\n WHERE x = ?\n", r#"[Text("a"), Text("b"), Text("a")]"#),
        ] {
            let statement = dialect.parse(text, |name| Value::Text(name.to_owned()));
            assert_eq!(statement.sql, sql);
            assert_eq!(format!("{:?}", statement.values), values);
        }
    }
}
