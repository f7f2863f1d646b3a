//! Keeps the anonymous roles of PostgreSQL out of the tables.
//!
//! A REST API on the database runs requests from the internet under such a role, and default privileges often give it
//! every new table. Whatever creates a table closes it. No statement of ours changes the rights on a table that existed before.

use queuebox_core::ports::schema::ANONYMOUS_ROLES;

/// The templates of QueueBox's tables are these words in braces.
pub const TABLES: [&str; 7] = ["outbox", "inbox", "worker", "lane", "pause", "endpoint", "history"];

/// The template that revokes all rights of anonymous roles on those of these tables that exist. It has only one line, so
/// that tools which split a script at the ends of lines keep it whole.
pub fn closing<T: AsRef<str>>(tables: impl IntoIterator<Item = T>) -> Option<String> {
    let tables: Vec<String> = tables.into_iter().map(|table| format!("to_regclass('{}')", table.as_ref())).collect();
    (!tables.is_empty()).then(|| {
        format!(
            "DO $close$ DECLARE held record; BEGIN FOR held IN SELECT DISTINCT c.oid::regclass AS name, \
             coalesce(r.rolname::text, 'public') AS role FROM pg_class c CROSS JOIN LATERAL aclexplode(c.relacl) a \
             LEFT JOIN pg_roles r ON r.oid = a.grantee WHERE c.oid IN ({}) AND a.grantee <> c.relowner \
             AND pg_has_role(c.relowner, 'USAGE') AND coalesce(r.rolname::text, 'public') IN ('{}') \
             LOOP EXECUTE format('REVOKE ALL ON %s FROM %s', held.name, held.role); END LOOP; END $close$",
            tables.join(", "),
            ANONYMOUS_ROLES.join("', '")
        )
    })
}

/// The same for those of QueueBox's own [`TABLES`] that are new. The counter belongs to the outbox.
pub fn closing_own(is_new: impl Fn(&str) -> bool) -> Option<String> {
    let counter = is_new("outbox").then_some("sequence");
    closing(TABLES.into_iter().filter(|table| is_new(table)).chain(counter).map(|name| format!("{{{name}}}")))
}
