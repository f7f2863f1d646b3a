//! Compares the id of an endpoint as a user writes it with the one in the outbox, which is as the database printed it.

use std::collections::BTreeSet;

use queuebox_core::Uuid;

/// The texts that the outbox may have for this id. SQL Server prints a UUID in upper case, and others in lower case.
pub fn spellings(id: &str) -> BTreeSet<String> {
    let cases = Uuid::try_parse(id).ok().map(|_| [id.to_ascii_lowercase(), id.to_ascii_uppercase()]);
    cases.into_iter().flatten().chain([id.to_owned()]).collect()
}

/// Whether the endpoint of a message passes a filter, which may be unset.
pub fn matches(wanted: Option<&str>, found: Option<&str>) -> bool {
    wanted.is_none_or(|id| found.is_some_and(|found| found.eq_ignore_ascii_case(id) && spellings(id).contains(found)))
}
