//! The databases that QueueBox supports.

/// The database that a statement is written for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
    /// SQL Server.
    SqlServer,
    /// SQLite.
    Sqlite,
}

impl Dialect {
    /// Returns how the database quotes names.
    pub fn quote(self) -> Quote {
        match self {
            Self::Postgres | Self::Sqlite => Quote::Double,
            Self::Mysql => Quote::Backtick,
            Self::SqlServer => Quote::Bracket,
        }
    }
}

/// How a database quotes a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quote {
    /// `"name"`: PostgreSQL, SQLite.
    Double,
    /// `` `name` ``: MySQL, MariaDB.
    Backtick,
    /// `[name]`: SQL Server.
    Bracket,
}

impl Quote {
    /// Quotes `name`, which needs no escaping because it was checked.
    pub fn apply(self, name: &str) -> String {
        match self {
            Self::Double => format!("\"{name}\""),
            Self::Backtick => format!("`{name}`"),
            Self::Bracket => format!("[{name}]"),
        }
    }
}
