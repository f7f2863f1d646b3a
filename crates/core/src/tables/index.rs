//! An index of the list.

use super::Dialect;

/// An index of `outbox` or `inbox`. Workers run without any of them, but large tables are slow then.
#[derive(Debug)]
pub struct Index {
    /// The name in the migrations.
    pub name: &'static str,
    /// The search that the index serves.
    pub purpose: Purpose,
    /// The definitions of the databases that have the index, those of each database by ascending version.
    pub forms: &'static [IndexForm],
}

/// The search that an index serves. PostgreSQL's store recognizes by it an index that has another name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Workers or commands search by one column.
    Workers {
        /// The column that the index begins with.
        column: &'static str,
        /// The state of the rows that are searched, unless all are.
        state: Option<&'static str>,
    },
    /// Pull clients search the messages of one source.
    PullClients {
        /// The column or function that follows `source` in the index.
        after_source: &'static str,
        /// The state of the rows that are searched.
        state: &'static str,
    },
}

/// The definition of an index in one database, from one version on.
#[derive(Debug)]
pub struct IndexForm {
    /// The database that has this form.
    pub dialect: Dialect,
    /// The version of the migration that builds this form. Migrations before the base version count as the base version.
    pub since: u32,
    /// What follows the name of the table in `CREATE INDEX`.
    pub sql: &'static str,
}

pub(super) const fn postgres(since: u32, sql: &'static str) -> IndexForm {
    IndexForm { dialect: Dialect::Postgres, since, sql }
}

pub(super) const fn mysql(since: u32, sql: &'static str) -> IndexForm {
    IndexForm { dialect: Dialect::Mysql, since, sql }
}

pub(super) const fn sqlite(since: u32, sql: &'static str) -> IndexForm {
    IndexForm { dialect: Dialect::Sqlite, since, sql }
}

pub(super) const fn sqlserver(since: u32, sql: &'static str) -> IndexForm {
    IndexForm { dialect: Dialect::SqlServer, since, sql }
}

impl Index {
    /// Returns the first version at which a database has the index, or `None` if it never does.
    pub fn since(&self, dialect: Dialect) -> Option<u32> {
        self.forms.iter().find(|form| form.dialect == dialect).map(|form| form.since)
    }

    /// Returns the definition of the index at `version`, or `None` if the database lacks the index then.
    pub fn definition(&self, dialect: Dialect, version: u32) -> Option<&'static str> {
        self.forms.iter().rfind(|form| form.dialect == dialect && form.since <= version).map(|form| form.sql)
    }
}
