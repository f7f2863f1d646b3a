//! Brings the tables that all Relays of a schema share up to date. Their names are fixed, so this works for every Relay.
//!
//! Workers need these tables as they are now. So this comes before the numbered migrations, which may build indexes for a
//! long time, and which don't reach tables with names of their own.

use crate::{
    Catalog, Migration, Names,
    tables::changes::{Inspection, compare},
};

/// Returns the templates that add what these tables lack. They are parts of the migrations, which are safe to run again.
///
/// There are none for a database without a table of workers, because whatever creates that table creates all of them.
pub fn updates(catalog: &Catalog, found: &impl Inspection, names: &Names) -> Vec<&'static str> {
    let is_outdated = compare(found, names).iter().any(|change| !change.table().holds_messages());
    if !is_outdated || !found.tables().has("worker") {
        return Vec::new();
    }
    let later = catalog.steps.iter().filter(|file| file.version > catalog.base());
    let statements = later.flat_map(|file| Migration::statements(file.sql)).map(|(_, sql)| sql);
    statements.filter(|sql| changes_shared_table(sql) && !found.tables().has_addition(names, sql)).collect()
}

fn changes_shared_table(template: &str) -> bool {
    ["{worker}", "{pause}", "{endpoint}"].iter().any(|table| template.contains(table))
}
