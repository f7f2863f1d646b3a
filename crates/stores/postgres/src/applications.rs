//! The applications of a database: who can use the tables, and whether they can commit in two phases.

use queuebox_core::{
    FaultCode,
    ports::schema::{ANONYMOUS_ROLES, Finding},
};
use queuebox_sql::{
    Dialect,
    anonymous::TABLES,
    endpoints::table_name,
    findings::{ok, warning},
};

use crate::{
    PostgresStore,
    config::WakeUp,
    db::{Args, Mode},
    error::Error,
    row_reader::RowReader,
};

/// The roles of `$1` that can read or write one of the tables `$2`, each with these tables. Row-level security keeps a role
/// out unless a policy names it.
const ANONYMOUS_USERS: &str = "
WITH anonymous AS MATERIALIZED (
    SELECT a.name, coalesce(r.oid, 0) AS oid FROM unnest($1::text[]) AS a(name) LEFT JOIN pg_roles r ON r.rolname = a.name::name
     WHERE a.name = 'public' OR r.oid IS NOT NULL AND r.rolname <> current_user
), rights(name, command) AS (VALUES ('SELECT', 'r'), ('INSERT', 'a'), ('UPDATE', 'w'), ('DELETE', 'd'))
SELECT a.name, string_agg(DISTINCT c.oid::regclass::text, ', ')
  FROM anonymous a, rights g, pg_class c
 WHERE c.oid IN (SELECT to_regclass(t.name)::oid FROM unnest($2::text[]) AS t(name))
   AND has_schema_privilege(a.name::name, c.relnamespace, 'USAGE')
   AND CASE g.name WHEN 'DELETE' THEN has_table_privilege(a.name::name, c.oid, g.name)
                   ELSE has_any_column_privilege(a.name::name, c.oid, g.name) END
   AND (NOT c.relrowsecurity OR EXISTS (
           SELECT FROM pg_policy p WHERE p.polrelid = c.oid AND p.polpermissive AND p.polcmd::text IN ('*', g.command)
              AND p.polroles && ARRAY[0, a.oid]::oid[]))
 GROUP BY a.name ORDER BY a.name";

/// The statements that take from the roles `$1` what the owner of the tables `$2` can't revoke: rights that another role has
/// granted, and memberships that bring rights.
const INDIRECT_RIGHTS: &str = "
WITH held AS (
    SELECT c.oid, c.relowner, a.grantee, a.grantor
      FROM pg_class c,
           LATERAL (SELECT coalesce(c.relacl, acldefault('r', c.relowner))
                    UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = c.oid AND attacl IS NOT NULL) AS l(acl),
           aclexplode(l.acl) AS a
     WHERE c.oid IN (SELECT to_regclass(t.name)::oid FROM unnest($2::text[]) AS t(name))
), holders AS (
    SELECT oid FROM pg_roles
     WHERE oid IN (SELECT grantee FROM held) OR rolname IN ('pg_read_all_data', 'pg_write_all_data')
)
SELECT format('SET ROLE %s; REVOKE ALL ON %s FROM %s; RESET ROLE;', h.grantor::regrole, h.oid::regclass,
              coalesce(r.rolname::text, 'public'))
  FROM held h LEFT JOIN pg_roles r ON r.oid = h.grantee
 WHERE h.grantor <> h.relowner AND coalesce(r.rolname::text, 'public') = ANY ($1::text[])
 UNION
SELECT format('REVOKE %s FROM %s;', m.roleid::regrole, r.rolname)
  FROM pg_auth_members m JOIN pg_roles r ON r.oid = m.member
 WHERE r.rolname::text = ANY ($1::text[]) AND m.roleid::regrole::text <> ALL ($1::text[])
   AND EXISTS (SELECT FROM holders h WHERE pg_has_role(m.roleid, h.oid, 'USAGE'))
 ORDER BY 1";

/// The roles that own the outbox or were allowed to change it.
const WRITERS: &str = "
SELECT DISTINCT a.grantee::regrole::text
  FROM pg_class c CROSS JOIN LATERAL aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) AS a
 WHERE c.oid = to_regclass('{outbox}') AND a.grantee <> 0 AND a.privilege_type IN ('INSERT', 'UPDATE', 'DELETE') ORDER BY 1";

/// Whether the server allows two-phase commits, and the outbox has the trigger that makes them fail.
const PREPARES: &str = "
SELECT current_setting('max_prepared_transactions')::integer > 0,
       EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = to_regclass('{outbox}') AND g.tgname = 'queuebox_wake' AND g.tgenabled <> 'D')";

/// What goes wrong if the server allows prepared transactions and workers listen, in the words of the application's error.
pub(crate) const PREPARE_FAILS: &str = "max_prepared_transactions is above 0, but an insert into the outbox that wakes a worker \
     makes a two-phase commit fail with \"cannot PREPARE a transaction that has executed LISTEN, UNLISTEN, or NOTIFY\"";
/// The way out.
pub(crate) const POLL_INSTEAD: &str = "if your application commits in two phases (XA), set wakeUp.mode to Polling";

impl PostgresStore {
    pub(crate) async fn examine_applications(&self) -> Result<Vec<Finding>, Error> {
        let rows = self.db.rows(&self.sql(WRITERS), Args::new()).await?;
        let roles = rows.iter().map(|row| RowReader::of(row).next()).collect::<Result<Vec<String>, Error>>()?;
        let mut findings = vec![ok("writers", &format!("these roles can write the outbox: {}", roles.join(", ")))];
        findings.extend(self.examine_two_phase_commits().await?);
        Ok(findings)
    }

    pub(crate) async fn refuse_anonymous_roles(&self, endpoint_tables: &[&str]) -> Result<(), Error> {
        let allowed = &self.config.allowed_anonymous_roles;
        // Every role has the rights of `public`.
        let is_allowed = |role: &&str| allowed.iter().any(|it| it == role || it == "public");
        let roles: Vec<&str> = ANONYMOUS_ROLES.into_iter().filter(|role| !is_allowed(role)).collect();
        let templates = TABLES.map(|table| format!("{{{table}}}")).into_iter();
        let templates = templates.chain(endpoint_tables.iter().map(|name| table_name(Dialect::Postgres, name)));
        let tables: Vec<String> = templates.map(|it| self.names.render(&it, &[]).trim().to_owned()).collect();
        let (mut found, mut statements) = (Vec::new(), Vec::new());
        for row in &self.db.rows(&ANONYMOUS_USERS.into(), Args::new().bind(roles).bind(tables.clone())).await? {
            let mut cells = RowReader::of(row);
            let (role, tables): (String, String) = (cells.next()?, cells.next()?);
            statements.push(format!("REVOKE ALL ON {tables} FROM {role};"));
            found.push(role);
        }
        if found.is_empty() {
            return Ok(());
        }
        for row in &self.db.rows(&INDIRECT_RIGHTS.into(), Args::new().bind(found.clone()).bind(tables)).await? {
            statements.push(RowReader::of(row).next()?);
        }
        let named = [allowed.as_slice(), &found].concat().join(", ");
        let detail = format!(
            "anonymous roles can read or write messages or secrets: {}. If that is meant, add \"allowedAnonymousRoles: \
             [{named}]\" to Relay.spec.database.postgres. Otherwise give your applications and workers rights of their own \
             (\"queuebox migrate --print-grants\"), and run this as an administrator:\n{}",
            found.join(", "),
            statements.join("\n")
        );
        Err(Error::Misconfigured { code: FaultCode::Other("open_tables"), detail })
    }

    pub(crate) async fn examine_two_phase_commits(&self) -> Result<Option<Finding>, Error> {
        let rows = self.db.rows(&self.sql(PREPARES), Args::new()).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let mut cells = RowReader::of(row);
        let (is_allowed, has_trigger): (bool, bool) = (cells.next()?, cells.next()?);
        let listens = match self.config.wake_up {
            WakeUp::Polling => false,
            WakeUp::Auto(None) => self.db.mode().await? == Mode::Direct,
            WakeUp::Auto(Some(_)) => true,
        };
        Ok(is_allowed.then(|| {
            if !(has_trigger && listens) {
                return ok("two-phase commits", "possible, because workers poll");
            }
            warning("two-phase commits", PREPARE_FAILS, POLL_INSTEAD)
        }))
    }
}
