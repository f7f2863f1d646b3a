//! What `queuebox doctor` says about the applications of a database: who can write the tables, and whether they can
//! commit in two phases.

use queuebox_core::ports::schema::Finding;
use queuebox_sql::findings::{ANONYMOUS, ok, warning};

use crate::{
    PostgresStore,
    config::WakeUp,
    db::{Args, Mode},
    error::Error,
    row_reader::RowReader,
};

/// The roles of `$1` that can write one of the tables, each with these tables. Row-level security keeps a role out unless a
/// policy names it.
const ANONYMOUS_WRITERS: &str = "
WITH anonymous AS MATERIALIZED (
    SELECT a.name, coalesce(r.oid, 0) AS oid FROM unnest($1::text[]) AS a(name) LEFT JOIN pg_roles r ON r.rolname = a.name::name
     WHERE a.name = 'public' OR r.oid IS NOT NULL AND r.rolname <> current_user
)
SELECT a.name, string_agg(c.oid::regclass::text, ', ' ORDER BY c.relname)
  FROM anonymous a, pg_class c
 WHERE c.oid = ANY (ARRAY[to_regclass('{outbox}'), to_regclass('{inbox}'), to_regclass('{worker}'), to_regclass('{lane}'),
                          to_regclass('{pause}'), to_regclass('{endpoint}'), to_regclass('{history}')]::oid[])
   AND has_schema_privilege(a.name::name, c.relnamespace, 'USAGE')
   AND (has_any_column_privilege(a.name::name, c.oid, 'INSERT, UPDATE') OR has_table_privilege(a.name::name, c.oid, 'DELETE'))
   AND (NOT c.relrowsecurity OR EXISTS (
           SELECT FROM pg_policy p WHERE p.polrelid = c.oid AND p.polpermissive AND p.polcmd <> 'r' AND p.polroles && ARRAY[0, a.oid]::oid[]))
 GROUP BY a.name ORDER BY a.name";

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
        let mut findings = self.examine_writers().await?;
        findings.extend(self.examine_two_phase_commits().await?);
        Ok(findings)
    }

    async fn examine_writers(&self) -> Result<Vec<Finding>, Error> {
        let mut findings = Vec::new();
        for row in &self.db.rows(&self.sql(ANONYMOUS_WRITERS), Args::new().bind(ANONYMOUS.to_vec())).await? {
            let mut cells = RowReader::of(row);
            let (role, tables): (String, String) = (cells.next()?, cells.next()?);
            let who = if role == "public" { "every role".to_owned() } else { format!("the anonymous role {role}") };
            findings.push(warning(
                "writers",
                &format!("{who} can write {tables}, and so send or delete messages"),
                &format!("run as the owner of the tables: REVOKE ALL ON {tables} FROM {role}"),
            ));
        }
        if findings.is_empty() {
            let rows = self.db.rows(&self.sql(WRITERS), Args::new()).await?;
            let roles = rows.iter().map(|row| RowReader::of(row).next()).collect::<Result<Vec<String>, Error>>()?;
            findings.push(ok("writers", &format!("these roles can write the outbox: {}", roles.join(", "))));
        }
        Ok(findings)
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
