//! A piece of SQL for each database, and the definitions that several columns have.

use super::Dialect;

/// How each database writes one thing. The text is empty for a database that does not have it.
#[derive(Debug, Clone, Copy)]
pub struct Definitions {
    /// The text for PostgreSQL.
    pub postgres: &'static str,
    /// The text for MySQL and MariaDB.
    pub mysql: &'static str,
    /// The text for SQLite.
    pub sqlite: &'static str,
    /// The text for SQL Server.
    pub sqlserver: &'static str,
}

impl Definitions {
    /// No database has the thing.
    pub const NONE: Self = Self::everywhere("");

    /// All databases write the thing in the same way.
    pub const fn everywhere(sql: &'static str) -> Self {
        Self { postgres: sql, mysql: sql, sqlite: sql, sqlserver: sql }
    }

    /// Returns the text for a database, if that database has the thing.
    pub fn of(&self, dialect: Dialect) -> Option<&'static str> {
        let sql = match dialect {
            Dialect::Postgres => self.postgres,
            Dialect::Mysql => self.mysql,
            Dialect::Sqlite => self.sqlite,
            Dialect::SqlServer => self.sqlserver,
        };
        Some(sql).filter(|sql| !sql.is_empty())
    }
}

/// MySQL compares the texts of such a table by their bytes.
pub(super) const MYSQL_OPTIONS: &str = "ENGINE = InnoDB ROW_FORMAT = DYNAMIC DEFAULT CHARACTER SET utf8mb4 \
    COLLATE {mysql utf8mb4_0900_bin | mariadb utf8mb4_nopad_bin}";

pub(super) const TEXT: Definitions =
    Definitions { postgres: "VARCHAR(255)", mysql: "VARCHAR(255)", sqlite: "TEXT", sqlserver: "NVARCHAR(255)" };

pub(super) const REQUIRED_TEXT: Definitions = Definitions {
    postgres: "VARCHAR(255) NOT NULL",
    mysql: "VARCHAR(255) NOT NULL",
    sqlite: "TEXT NOT NULL",
    sqlserver: "NVARCHAR(255) NOT NULL",
};

/// Rows are looked up by such a text, so it is compared by its bytes.
pub(super) const EXACT_TEXT: Definitions =
    Definitions { sqlserver: "NVARCHAR(255) COLLATE Latin1_General_100_BIN2", ..TEXT };

pub(super) const REQUIRED_EXACT_TEXT: Definitions =
    Definitions { sqlserver: "NVARCHAR(255) COLLATE Latin1_General_100_BIN2 NOT NULL", ..REQUIRED_TEXT };

pub(super) const LONG_TEXT: Definitions =
    Definitions { postgres: "TEXT", mysql: "MEDIUMTEXT", sqlite: "TEXT", sqlserver: "NVARCHAR(MAX)" };

pub(super) const BYTES: Definitions =
    Definitions { postgres: "BYTEA", mysql: "LONGBLOB", sqlite: "BLOB", sqlserver: "VARBINARY(MAX)" };

pub(super) const TIME: Definitions =
    Definitions { postgres: "TIMESTAMPTZ", mysql: "DATETIME(6)", sqlite: "TEXT", sqlserver: "DATETIME2" };

pub(super) const REQUIRED_TIME: Definitions = Definitions {
    postgres: "TIMESTAMPTZ NOT NULL",
    mysql: "DATETIME(6) NOT NULL",
    sqlite: "TEXT NOT NULL",
    sqlserver: "DATETIME2 NOT NULL",
};

pub(super) const TIME_OF_INSERT: Definitions = Definitions {
    postgres: "TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP",
    mysql: "DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))",
    sqlite: "TEXT NOT NULL DEFAULT '1970-01-01T00:00:00.000000Z'",
    sqlserver: "DATETIME2 NOT NULL DEFAULT SYSUTCDATETIME()",
};

pub(super) const UUID: Definitions = Definitions {
    postgres: "UUID",
    mysql: "CHAR(36) CHARACTER SET ascii COLLATE ascii_general_ci",
    sqlite: "TEXT",
    sqlserver: "UNIQUEIDENTIFIER",
};

pub(super) const COUNTER: Definitions = Definitions {
    postgres: "INTEGER NOT NULL DEFAULT 0",
    mysql: "INT NOT NULL DEFAULT 0",
    sqlite: "INTEGER NOT NULL DEFAULT 0",
    sqlserver: "INT NOT NULL DEFAULT 0",
};

pub(super) const PAYLOAD: Definitions = Definitions {
    postgres: "JSONB NOT NULL",
    mysql: "JSON NOT NULL",
    sqlite: "TEXT NOT NULL DEFAULT ''",
    sqlserver: "NVARCHAR(MAX) NOT NULL",
};

pub(super) const HEADERS: Definitions = Definitions {
    postgres: "JSONB NOT NULL DEFAULT '{}'",
    mysql: "JSON NOT NULL DEFAULT (JSON_OBJECT())",
    sqlite: "TEXT NOT NULL DEFAULT '{}'",
    sqlserver: "NVARCHAR(MAX) NOT NULL DEFAULT N'{}'",
};

pub(super) const STATE: Definitions = Definitions {
    postgres: "VARCHAR(50) NOT NULL DEFAULT 'pending'",
    mysql: "VARCHAR(50) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT 'pending'",
    sqlite: "TEXT NOT NULL DEFAULT 'pending'",
    sqlserver: "NVARCHAR(50) NOT NULL DEFAULT N'pending'",
};

pub(super) const TRACE_PARENT: Definitions = Definitions {
    postgres: "VARCHAR(64)",
    mysql: "VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin",
    sqlite: "TEXT",
    sqlserver: "NVARCHAR(64)",
};
