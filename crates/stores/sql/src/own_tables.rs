//! `queuebox migrate` for a Relay whose tables have names of their own.
//!
//! A schema has one history, which belongs to the tables with the default names. So other tables are created from the same
//! files without a record. Later migrations leave them alone, because they cannot be told from an application's. Only the
//! [shared tables](crate::shared_tables) are brought up to date.

use queuebox_core::{
    FaultCode,
    ports::schema::{MigrateOptions, Migrated},
};

use crate::{Catalog, Migration, Names, errors::Misconfigured, migrations::refuse_renamed};

/// Whether the tables have names of their own.
///
/// # Errors
/// There is a baseline for such tables.
pub fn are_wanted(names: &Names, options: MigrateOptions) -> Result<bool, Misconfigured> {
    if options.baseline.is_some() {
        refuse_renamed(names)?;
    }
    Ok(!names.renamed().is_empty())
}

/// The templates that create both tables; none if both exist. `has` looks for `outbox` and `inbox`.
///
/// # Errors
/// Only one of them exists. Or columns are mapped, which only the table of an application needs.
pub fn creation(
    catalog: &Catalog,
    names: &Names,
    has: impl Fn(&str) -> bool,
) -> Result<Vec<&'static str>, Misconfigured> {
    let detail = match (has("outbox"), has("inbox")) {
        (true, true) => return Ok(Vec::new()),
        (false, false) => {
            if names.renamed().iter().any(|key| key.starts_with("columnMapping")) {
                refuse_renamed(names)?;
            }
            return Ok(files(catalog).flat_map(|file| Migration::statements(file.sql)).map(|(_, sql)| sql).collect());
        }
        (true, false) => format!(
            "table {:?} exists already; run \"queuebox takeover\" to use it, or set database.outboxTableName to a new name",
            names.outbox()
        ),
        (false, true) => format!(
            "table {:?} exists already, and each Relay needs an inbox of its own; set database.inboxTableName to a new name",
            names.inbox()
        ),
    };
    Err(Misconfigured { code: FaultCode::Other("names"), detail })
}

/// The result for tables that have passed the check with this version.
pub fn migrated(catalog: &Catalog, are_new: bool, version: u32) -> Migrated {
    let applied = files(catalog).filter(|_| are_new).map(|file| format!("{} {}", file.version, file.name)).collect();
    Migrated { from: (!are_new).then_some(version), to: version, applied, adopted: None }
}

fn files(catalog: &Catalog) -> impl Iterator<Item = &Migration> {
    std::iter::once(&catalog.fresh).chain(catalog.steps.iter().filter(|file| file.version > catalog.base()))
}
