//! The SQL in which databases differ, as far as tests need it. The store suite and the tests of the whole program share it.

use std::fmt::Debug;

/// How one database writes what others write otherwise.
pub trait Dialect: Debug + Send + Sync {
    /// The database's now and `us` microseconds (may be negative), in the type of `scheduled_at`.
    fn now_plus(&self, us: i64) -> String;

    /// Whole microseconds from now until the time `expression`, as an integer.
    fn us_until(&self, expression: &str) -> String;

    /// `expression` as text.
    fn text(&self, expression: &str) -> String;

    /// The parameter with this number, from 1 on.
    fn parameter(&self, number: usize) -> String;

    /// These bytes as a value of a binary column.
    fn bytes(&self, bytes: &[u8]) -> String {
        format!("X'{}'", hex(bytes))
    }

    /// The name of a table or column in quotes.
    fn quoted(&self, name: &str) -> String {
        format!("\"{name}\"")
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// PostgreSQL.
#[derive(Debug)]
pub struct PostgresDialect;

impl Dialect for PostgresDialect {
    fn bytes(&self, bytes: &[u8]) -> String {
        format!("decode('{}', 'hex')", hex(bytes))
    }

    fn now_plus(&self, us: i64) -> String {
        format!("(now() + {us} * interval '1 microsecond')")
    }

    fn us_until(&self, expression: &str) -> String {
        format!("(extract(epoch from {expression} - clock_timestamp()) * 1000000)::bigint")
    }

    fn text(&self, expression: &str) -> String {
        format!("({expression})::text")
    }

    fn parameter(&self, number: usize) -> String {
        format!("${number}")
    }
}

/// MySQL and MariaDB. The parameters of a statement have no numbers.
#[derive(Debug)]
pub struct MysqlDialect;

impl Dialect for MysqlDialect {
    fn now_plus(&self, us: i64) -> String {
        format!("(UTC_TIMESTAMP(6) + INTERVAL {us} MICROSECOND)")
    }

    fn us_until(&self, expression: &str) -> String {
        format!("TIMESTAMPDIFF(MICROSECOND, UTC_TIMESTAMP(6), {expression})")
    }

    fn text(&self, expression: &str) -> String {
        format!("CAST({expression} AS CHAR)")
    }

    fn parameter(&self, _number: usize) -> String {
        "?".to_owned()
    }

    fn quoted(&self, name: &str) -> String {
        format!("`{name}`")
    }
}

/// SQL Server.
#[derive(Debug)]
pub struct SqlServerDialect;

impl SqlServerDialect {
    /// The statement with `N` in front of each text. Without it a text loses what the code page of the database lacks.
    pub fn with_unicode_texts(sql: &str) -> String {
        let mut all = String::with_capacity(sql.len() + 16);
        let (mut in_text, mut in_comment, mut before) = (false, false, ' ');
        for c in sql.chars() {
            in_comment = if in_comment { c != '\n' } else { !in_text && (before, c) == ('-', '-') };
            let is_quote = c == '\'' && !in_comment;
            // A doubled quote ends a text and begins the next one without a gap.
            if is_quote && !in_text && before != '\'' && before != 'N' {
                all.push('N');
            }
            in_text ^= is_quote;
            all.push(c);
            before = c;
        }
        all
    }
}

impl Dialect for SqlServerDialect {
    fn bytes(&self, bytes: &[u8]) -> String {
        format!("0x{}", hex(bytes))
    }

    fn now_plus(&self, us: i64) -> String {
        // The number of DATEADD is an INT.
        let (seconds, rest) = (us.div_euclid(1_000_000), us.rem_euclid(1_000_000));
        format!("DATEADD(MICROSECOND, {rest}, DATEADD(SECOND, {seconds}, SYSUTCDATETIME()))")
    }

    fn us_until(&self, expression: &str) -> String {
        format!("DATEDIFF_BIG(MICROSECOND, SYSUTCDATETIME(), {expression})")
    }

    fn text(&self, expression: &str) -> String {
        format!("CONVERT(NVARCHAR(MAX), {expression})")
    }

    fn parameter(&self, number: usize) -> String {
        format!("@P{number}")
    }

    fn quoted(&self, name: &str) -> String {
        format!("[{name}]")
    }
}

/// SQLite, where times are text with six digits behind the second.
#[derive(Debug)]
pub struct SqliteDialect;

impl Dialect for SqliteDialect {
    fn now_plus(&self, us: i64) -> String {
        // SQLite reckons in milliseconds.
        let (ms, rest) = (us.div_euclid(1_000), us.rem_euclid(1_000));
        let (sign, seconds, part) = (if ms < 0 { "-" } else { "" }, ms.abs() / 1_000, ms.abs() % 1_000);
        format!("(strftime('%Y-%m-%dT%H:%M:%f', 'now', '{sign}{seconds}.{part:03} seconds') || '{rest:03}Z')")
    }

    fn us_until(&self, expression: &str) -> String {
        format!(
            "((CAST(strftime('%s', substr({expression}, 1, 19)) AS INTEGER) * 1000000 + CAST(substr({expression}, 21, 6) AS INTEGER))
              - CAST(round((julianday('now') - 2440587.5) * 86400000.0) AS INTEGER) * 1000)"
        )
    }

    fn text(&self, expression: &str) -> String {
        format!("CAST({expression} AS TEXT)")
    }

    fn parameter(&self, number: usize) -> String {
        format!("?{number}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_for_sql_server_are_unicode() {
        let sql = "INSERT INTO t (a, b, c) VALUES ('é', '', 'it''s'), (N'x', '''', 'N')";
        let expected = "INSERT INTO t (a, b, c) VALUES (N'é', N'', N'it''s'), (N'x', N'''', N'N')";
        assert_eq!(SqlServerDialect::with_unicode_texts(sql), expected);
    }
}
