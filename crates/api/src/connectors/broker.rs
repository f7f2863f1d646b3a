//! Checks that several brokers use.

use queuebox_core::template::{Address, Column, Vocabulary};

use crate::check::Checker;

/// Reports the `problem` of each entry of a comma-separated list.
pub(super) fn servers(checker: &Checker<'_>, at: &str, servers: &str, problem: impl Fn(&str) -> Option<&'static str>) {
    if servers.is_empty() {
        return;
    }
    for server in servers.split(',').map(str::trim) {
        if server.is_empty() {
            checker.error(at, "must not contain empty entries");
        } else if let Some(message) = problem(server) {
            // Never the entry itself: it may hold a password.
            checker.error(at, message);
        }
    }
}

/// `exchange` and `exchangeFrom`, and the like: one of them; the column wins.
pub(super) fn address(
    checker: &Checker<'_>,
    at: &str,
    field: &str,
    template: Option<&String>,
    column: Option<Column>,
) -> Option<Address> {
    let compiled = template.and_then(|text| checker.template(&format!("{at}.{field}"), text, Vocabulary::Address));
    match (column, template) {
        (Some(column), _) => Some(Address::Column(column)),
        (None, Some(_)) => compiled.map(Address::Template),
        (None, None) => {
            checker.error(at, format!("set {field} or {field}From"));
            None
        }
    }
}
