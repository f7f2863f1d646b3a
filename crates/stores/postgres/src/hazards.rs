//! What hides messages or breaks their order although every statement succeeds: row-level security, a second outbox,
//! and a counter that was reset.
//!
//! All of it is read from the catalog and needs no setting of a connection, so it works behind a pooler. Workers ask
//! again and again: no statement here waits for a lock, or runs for long.

use std::sync::Arc;

use queuebox_core::ports::{
    schema::{Connections, Finding, Hazard, HazardKind},
    vanishing::UnseenInserts,
};
use queuebox_sql::{
    Condition,
    findings::{ok, warning},
    hazards::{self, SEQUENCE_MARGIN, SEQUENCE_RAISED},
    takeover::vanishing::{POSTGRES_STATISTICS, is_watched},
};
use sqlx::postgres::PgRow;

use crate::{PostgresStore, db::Args, error::Error, row_reader::RowReader};

const LIMITS: &str = "SET LOCAL lock_timeout = '50ms'; SET LOCAL statement_timeout = '3s'";

/// Tables on which policies limit what this role reads, updates or deletes: table, role, the policies for the role, the
/// restrictive ones of them. Only a policy `USING (true)` is known to hide nothing. `$1`: the inbox counts too.
///
/// `row_security = off` would be simpler, but it also fails for a role that has such a policy.
const POLICIES: &str = "
WITH guarded AS (
    SELECT t.oid FROM unnest(ARRAY[to_regclass('{outbox}'), to_regclass('{inbox}')]::oid[]) AS t(oid)
     WHERE row_security_active(t.oid) AND ($1 OR t.oid = to_regclass('{outbox}'))
), applying AS (
    SELECT p.polrelid, quote_ident(p.polname) AS name, p.polcmd::text AS command, p.polpermissive AS permits,
           pg_get_expr(p.polqual, p.polrelid) = 'true' AS is_open
      FROM pg_policy p JOIN guarded g ON g.oid = p.polrelid
     WHERE p.polqual IS NOT NULL
       AND EXISTS (SELECT FROM unnest(p.polroles) AS r(oid) WHERE CASE WHEN r.oid = 0 THEN TRUE ELSE pg_has_role(r.oid, 'USAGE') END)
)
SELECT g.oid::regclass::text, quote_ident(current_user),
       ARRAY(SELECT a.name FROM applying a WHERE a.polrelid = g.oid AND NOT a.is_open ORDER BY 1),
       EXISTS (SELECT FROM applying a WHERE a.polrelid = g.oid AND NOT a.is_open AND NOT a.permits) AS is_restricted
  FROM guarded g
 WHERE EXISTS (SELECT FROM applying a WHERE a.polrelid = g.oid AND NOT a.is_open AND NOT a.permits)
    OR EXISTS (SELECT FROM unnest(ARRAY['r', 'w', 'd']) AS c(command)
                WHERE NOT EXISTS (SELECT FROM applying a
                                   WHERE a.polrelid = g.oid AND a.is_open AND a.permits AND a.command IN ('*', c.command)))
 ORDER BY 1";

/// Tables with the name (`$1`) and the columns (`$2`) of the outbox in other schemas. See [`OtherOutbox`]. A database with a
/// schema for each tenant may have thousands: those in the search path come first, then those that show no worker.
const OTHER_OUTBOXES: &str = "
SELECT n.nspname::text, format('%I.%I', n.nspname, c.relname), format('%I.%I', m.nspname, own.relname),
       n.nspname = ANY (current_schemas(false)) AS is_in_path,
       has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
           AND (w.oid IS NULL OR has_table_privilege(w.oid, 'SELECT'))
           AND (c.relpages < 1000 OR EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indpred IS NOT NULL)),
       w.oid IS NOT NULL,
       coalesce(pg_stat_get_live_tuples(w.oid), 0) > 0 AS shows_workers,
       pg_stat_get_live_tuples(c.oid) > 0 AND pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) = 0
  FROM pg_class own
  JOIN pg_namespace m ON m.oid = own.relnamespace
  JOIN pg_class c ON c.relname = $1::name AND c.oid <> own.oid AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't'
  JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_class w ON w.relname = 'queuebox_worker' AND w.relnamespace = n.oid
 WHERE own.oid = to_regclass('{outbox}') AND own.relkind IN ('r', 'p')
   AND (SELECT count(*) FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attname::text = ANY ($2::text[])) = cardinality($2::text[])
 ORDER BY is_in_path DESC, shows_workers, 1
 LIMIT 10";

const IS_UNSERVED: &str = "
SELECT EXISTS (SELECT FROM {outbox} o WHERE o.{o.state} = 'pending')
   AND NOT EXISTS (SELECT FROM {worker} w WHERE w.lease_expires_at > clock_timestamp()) --if workers
";

/// The counter behind the column `$1`, by its default or as an identity, if this role may read it. See [`Counter`]. It is
/// read after the snapshot of the rows was taken, so a healthy one is never below them. Pending rows below it are not read:
/// they may be millions, and `max` reads them all if it was planned for an empty table.
const COUNTER: &str = "
SELECT s.seqrelid::regclass::text, has_sequence_privilege(s.seqrelid, 'SELECT'), has_sequence_privilege(s.seqrelid, 'UPDATE'),
       greatest((SELECT o.{o.sequence} FROM {outbox} o
                  WHERE o.{o.state} = 'pending' AND o.{o.sequence} >= (SELECT coalesce(pg_sequence_last_value(s.seqrelid), s.seqmin))
                  ORDER BY o.{o.sequence} DESC LIMIT 1),
                (SELECT max(o.{o.sequence}) FROM {outbox} o WHERE o.{o.state} = 'processing' AND o.{o.lease_expires_at} > '-infinity'))::bigint,
       pg_sequence_last_value(s.seqrelid) + s.seqincrement, s.seqstart, s.seqcache
  FROM pg_attribute a
 CROSS JOIN LATERAL (
       SELECT p.refobjid FROM pg_attrdef d
         JOIN pg_depend p ON p.classid = 'pg_attrdef'::regclass AND p.objid = d.oid AND p.refclassid = 'pg_class'::regclass
        WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum AND pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%::regclass)'
       UNION ALL
       SELECT p.objid FROM pg_depend p
        WHERE p.refclassid = 'pg_class'::regclass AND p.refobjid = a.attrelid AND p.refobjsubid = a.attnum
          AND p.classid = 'pg_class'::regclass AND p.deptype = 'i') AS used(oid)
  JOIN pg_sequence s ON s.seqrelid = used.oid
 WHERE a.attrelid = to_regclass('{outbox}') AND a.attname = $1::name AND s.seqincrement > 0
   AND has_sequence_privilege(s.seqrelid, 'SELECT, USAGE')";

/// Follows the [`POSTGRES_STATISTICS`]. No index has all numbers, so a large table is read only if those look suspicious.
const UNSEEN_INSERTS: &str = "
SELECT n.numbered, s.deleted::bigint
  FROM s, coalesce(pg_sequence_last_value(pg_get_serial_sequence('{outbox}', $1)), 0) AS n(numbered)
 WHERE CASE WHEN s.bytes < 16000000 OR s.deleted > s.inserted / 2 AND s.updated < s.inserted / 2
            THEN NOT EXISTS (SELECT FROM {outbox} o WHERE o.{o.sequence} > n.numbered - 20) END";

/// One worker at a time, and only while the counter `$1` is still behind `$2`.
const RAISE: &str = "
SELECT setval($1::text::regclass, $2::bigint + $3::bigint)
  FROM pg_advisory_xact_lock(hashtextextended('queuebox sequence ' || $1::text, 0))
 WHERE nextval($1::text::regclass) <= $2::bigint";

/// Other roles' sessions show no `backend_type`. Those of the server itself lack a database or a user.
const CONNECTIONS: &str = "
SELECT current_setting('max_connections')::bigint - current_setting('superuser_reserved_connections')::bigint
           - coalesce(current_setting('reserved_connections', true)::bigint, 0),
       count(*), count(*) FILTER (WHERE application_name LIKE 'queuebox%')
  FROM pg_stat_activity WHERE datid IS NOT NULL AND usesysid IS NOT NULL";

const SCHEMA_FIELD: &str = "database.postgres.schema";

/// An outbox in another schema.
struct OtherOutbox {
    /// Its name with the schema, quoted where necessary.
    name: String,
    /// The same of this Relay's outbox.
    own: String,
    /// A statement without a schema can mean either of the two.
    is_ambiguous: bool,
    /// Messages wait in it, and it has no worker.
    is_unserved: bool,
}

impl OtherOutbox {
    /// Any other one may belong to a Relay that is stopped, which is no fault of this one.
    fn hazard(&self) -> Option<Hazard> {
        self.is_unserved.then(|| hazards::unserved_outbox(&self.name, &self.own, SCHEMA_FIELD, self.is_ambiguous))
    }
}

/// A counter whose next number is not above those of all waiting messages.
struct Counter {
    /// Quoted where necessary.
    name: String,
    may_set: bool,
    /// The highest number of a waiting message.
    highest: i64,
}

/// The answers to [`POLICIES`], [`OTHER_OUTBOXES`] and [`COUNTER`].
struct Catalog {
    policies: Vec<PgRow>,
    other_outboxes: Vec<PgRow>,
    /// It reads the outbox too, so it may run out of time.
    counter: Result<Vec<PgRow>, Error>,
}

impl Catalog {
    /// It does not block: messages flow, and those without a key or from one session are not affected.
    fn cached_counter(&self) -> Result<Option<Hazard>, Error> {
        let Some(row) = self.counter.as_ref().ok().and_then(|rows| rows.first()) else { return Ok(None) };
        let (name, cache): (String, i64) = (RowReader::of(row).next()?, RowReader::at(row, 6).next()?);
        let found = format!(
            "each session takes {cache} numbers of the sequence {name} in advance, so a message can overtake an \
             earlier one of its key"
        );
        let fix = format!("run as the owner of the tables: ALTER SEQUENCE {name} CACHE 1");
        Ok((cache > 1).then(|| hazards::hazard(HazardKind::SequenceUnordered, false, &found, &fix)))
    }
}

impl PostgresStore {
    /// The hazards for a worker. It raises a counter that is behind, if its role may.
    pub(crate) async fn current_hazards(&self) -> Result<Vec<Hazard>, Error> {
        self.look_for_inbox_triggers().await?;
        let catalog = self.catalog().await?;
        let mut found = Self::hidden_rows(&catalog.policies)?;
        found.extend(self.other_outboxes(&catalog.other_outboxes).await?.iter().filter_map(OtherOutbox::hazard));
        found.extend(catalog.cached_counter()?);
        let counter = match self.counter_behind(catalog.counter).await {
            Err(error) if has_run_out_of_time(&error) => None,
            counter => counter?,
        };
        if let Some(counter) = counter
            && !(counter.may_set && self.raise(&counter).await.is_ok())
        {
            found.push(self.sequence_hazard(&counter));
        }
        Ok(found)
    }

    pub(crate) async fn find_unseen_inserts(&self) -> Result<Option<UnseenInserts>, Error> {
        if !is_watched(self, &self.names) {
            return Ok(None);
        }
        let query = self.names.render(&format!("WITH s AS ({POSTGRES_STATISTICS}) {UNSEEN_INSERTS}"), &[]);
        let rows = self.glance(&query.into(), Args::new().bind(self.names.outbox_column("sequence"))).await?;
        let Some(mut cells) = rows.first().map(RowReader::of) else { return Ok(None) };
        Ok(Some(UnseenInserts { numbered: cells.next()?, deleted: Some(cells.next()?) }))
    }

    pub(crate) async fn count_connections(&self) -> Result<Option<Connections>, Error> {
        let rows = self.db.rows(&self.sql(CONNECTIONS), Args::new()).await?;
        let Some(mut cells) = rows.first().map(RowReader::of) else { return Ok(None) };
        Ok(Some(Connections { max: cells.next()?, open: cells.next()?, ours: cells.next()? }))
    }

    async fn raise(&self, counter: &Counter) -> Result<(), Error> {
        // If the outbox was distributed since the start, the highest number is from the range of another node.
        self.refuse_distributed(&self.names).await?;
        let args = Args::new().bind(counter.name.as_str()).bind(counter.highest).bind(SEQUENCE_MARGIN);
        if !self.glance(&RAISE.into(), args).await?.is_empty() {
            tracing::warn!(sequence = counter.name, highest = counter.highest, "{SEQUENCE_RAISED}");
        }
        Ok(())
    }

    /// The same for `queuebox doctor`, which changes nothing. It also names other outboxes in which nothing waits.
    pub(crate) async fn examine_hazards(&self) -> Result<Vec<Finding>, Error> {
        let catalog = self.catalog().await?;
        let mut findings: Vec<Finding> = Self::hidden_rows(&catalog.policies)?.iter().map(hazards::finding).collect();
        for other in self.other_outboxes(&catalog.other_outboxes).await? {
            let OtherOutbox { name, own, .. } = &other;
            findings.push(match other.hazard() {
                Some(hazard) => hazards::finding(&hazard),
                None if other.is_ambiguous => warning(
                    "other tables",
                    &format!("{name} is in the search path too, and this Relay reads only {own}"),
                    &format!("set {SCHEMA_FIELD}, and name that schema in your application"),
                ),
                None => ok("other tables", &format!("{name} exists too, and this Relay reads only {own}")),
            });
        }
        findings.extend(catalog.cached_counter()?.as_ref().map(hazards::finding));
        match self.counter_behind(catalog.counter).await {
            Ok(counter) => findings.extend(counter.map(|counter| hazards::finding(&self.sequence_hazard(&counter)))),
            Err(error) if has_run_out_of_time(&error) => {
                findings.push(ok("sequence", "not checked: the outbox is locked, or too large for its indexes"));
            }
            Err(error) => return Err(error),
        }
        Ok(findings)
    }

    /// One transaction within [`LIMITS`], since idle workers ask too.
    async fn catalog(&self) -> Result<Catalog, Error> {
        let columns = ["topic", "payload", "state", "sequence"].map(|column| self.names.outbox_column(column));
        let outbox = Args::new().bind(self.names.outbox()).bind(columns.to_vec());
        let mut tx = self.db.begin().await?;
        let catalog = async {
            tx.batch(LIMITS).await?;
            let policies = tx.rows(&self.sql(POLICIES), Args::new().bind(true)).await?;
            let other_outboxes = tx.rows(&self.sql(OTHER_OUTBOXES), outbox).await?;
            let counter = tx.rows(&self.sql(COUNTER), Args::new().bind(self.names.outbox_column("sequence"))).await;
            Ok(Catalog { policies, other_outboxes, counter })
        }
        .await;
        tx.rollback().await;
        self.db.keep_warm(tx);
        catalog
    }

    /// Finds policies that can hide rows of the outbox from this role.
    pub(crate) async fn hidden_outbox_rows(&self) -> Result<Option<Hazard>, Error> {
        Ok(Self::hidden_rows(&self.db.rows(&self.sql(POLICIES), Args::new().bind(false)).await?)?.pop())
    }

    fn hidden_rows(policies: &[PgRow]) -> Result<Vec<Hazard>, Error> {
        let mut found = Vec::new();
        for row in policies {
            let mut cells = RowReader::of(row);
            let (table, role): (String, String) = (cells.next()?, cells.next()?);
            let (policies, is_restricted): (Vec<String>, bool) = (cells.next()?, cells.next()?);
            let why = if policies.is_empty() {
                "no policy lets it read, update and delete all rows".to_owned()
            } else {
                format!("policy {}", policies.join(", "))
            };
            let bypass = format!("ALTER ROLE {role} BYPASSRLS");
            let fix = if is_restricted {
                format!("limit the restrictive policies to other roles, or run: {bypass}")
            } else {
                format!("run: CREATE POLICY queuebox_worker ON {table} TO {role} USING (true), or: {bypass}")
            };
            let what = format!("row-level security on {table} can hide messages from the role {role} ({why})");
            found.push(hazards::hazard(HazardKind::RowsHidden, true, &what, &fix));
        }
        Ok(found)
    }

    async fn other_outboxes(&self, rows: &[PgRow]) -> Result<Vec<OtherOutbox>, Error> {
        let mut others = Vec::new();
        for row in rows {
            let mut cells = RowReader::of(row);
            let (schema, name, own): (String, String, String) = (cells.next()?, cells.next()?, cells.next()?);
            let (is_in_path, is_readable, has_workers): (bool, bool, bool) =
                (cells.next()?, cells.next()?, cells.next()?);
            // The server's statistics need no right on the tables.
            let (shows_workers, is_only_filled): (bool, bool) = (cells.next()?, cells.next()?);
            let read = if is_readable { self.is_unserved(&schema, has_workers).await? } else { None };
            let is_unserved = read.unwrap_or(is_only_filled && !shows_workers);
            let is_ambiguous = is_in_path && self.names.schema().is_none();
            others.push(OtherOutbox { name, own, is_ambiguous, is_unserved });
        }
        Ok(others)
    }

    /// `None` if the server refuses: the table is not this Relay's, so it may be locked, or have other types.
    async fn is_unserved(&self, schema: &str, has_workers: bool) -> Result<Option<bool>, Error> {
        let sql =
            self.names.in_schema(schema).render(IS_UNSERVED, if has_workers { &[Condition::Workers] } else { &[] });
        match self.glance(&sql.into(), Args::new()).await {
            Ok(rows) => rows.first().map(|row| RowReader::of(row).next()).transpose(),
            Err(error) if error.code().is_some() && !error.ends_connection() => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn counter_behind(&self, answer: Result<Vec<PgRow>, Error>) -> Result<Option<Counter>, Error> {
        let rows = answer?;
        let Some(row) = rows.first() else { return Ok(None) };
        let mut cells = RowReader::of(row);
        let (name, may_select, may_set): (String, bool, bool) = (cells.next()?, cells.next()?, cells.next()?);
        let (highest, next, start): (Option<i64>, Option<i64>, i64) = (cells.next()?, cells.next()?, cells.next()?);
        let Some(highest) = highest else { return Ok(None) };
        let next = match next {
            Some(next) => next,
            // No number was drawn since it was created or restarted. Only the counter itself says where.
            None if may_select => {
                let rows = self.glance(&format!("SELECT last_value FROM {name}").into(), Args::new()).await?;
                rows.first().map_or(Ok(start), |row| RowReader::of(row).next())?
            }
            None => start,
        };
        Ok((next <= highest).then_some(Counter { name, may_set, highest }))
    }

    fn sequence_hazard(&self, counter: &Counter) -> Hazard {
        let highest = self.names.render("max({o.sequence})) FROM {outbox}", &[]);
        let name = counter.name.replace('\'', "''");
        hazards::sequence_behind(
            &counter.name,
            &format!("SELECT setval('{name}', {SEQUENCE_MARGIN} + {}", highest.trim()),
        )
    }

    /// Runs one statement within [`LIMITS`].
    pub(crate) async fn glance(&self, sql: &Arc<str>, args: Args) -> Result<Vec<PgRow>, Error> {
        let mut tx = self.db.begin().await?;
        let rows = async {
            tx.batch(LIMITS).await?;
            tx.rows(sql, args).await
        }
        .await;
        // A counter keeps its value all the same.
        tx.rollback().await;
        self.db.keep_warm(tx);
        rows
    }
}

fn has_run_out_of_time(error: &Error) -> bool {
    matches!(error.code().as_deref(), Some("55P03" | "57014"))
}
