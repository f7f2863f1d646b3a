//! [The list of tables](queuebox_core::tables), and its comparison with a database.

pub mod changes;

pub use queuebox_core::tables::*;

use crate::template::expand;

/// Fills the placeholders `{mysql A | mariadb B}` of a template.
pub fn for_server(template: &str, is_mariadb: bool) -> String {
    expand(template, &|name, argument| {
        let (of_mysql, of_mariadb) = argument.split_once(" | mariadb ").filter(|_| name == "mysql")?;
        Some(if is_mariadb { of_mariadb } else { of_mysql }.to_owned())
    })
}
