//! Which database a URL names.

/// The kinds of databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
    SqlServer,
    Sqlite,
}

impl Kind {
    /// `None`: the scheme is unknown.
    pub fn of(url: &str) -> Option<Self> {
        match url.split_once(':')?.0 {
            "postgres" | "postgresql" => Some(Self::Postgres),
            "mysql" | "mariadb" => Some(Self::Mysql),
            "sqlserver" | "mssql" => Some(Self::SqlServer),
            "sqlite" => Some(Self::Sqlite),
            _ => None,
        }
    }
}
