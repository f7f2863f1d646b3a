//! What hides messages or breaks their order although every statement succeeds: an outbox in another database of the
//! server, and a cluster with several writers.
//!
//! The other hazards don't exist here. The servers have no row-level security, the start refuses a view because it has
//! no unique index, and InnoDB keeps `AUTO_INCREMENT` above the rows.

use queuebox_core::ports::{
    schema::{Connections, Hazard, HazardKind},
    vanishing::UnseenInserts,
};
use queuebox_sql::{
    Condition,
    hazards::{hazard, unserved_outbox},
    names::is_schema_name,
    takeover::vanishing::is_watched,
};

use crate::{MysqlStore, db::Args, error::Error, row_reader::RowReader};

/// Other databases in which this user was given a right. An administrator sees those of all applications, and asking
/// the catalog for each of their tables is slow. A grant is a pattern, in which `_` may be escaped.
const GRANTED: &str = "
SELECT DISTINCT REPLACE(p.name, CHAR(92 USING ascii), '')
  FROM (SELECT grantee, table_schema AS name FROM information_schema.schema_privileges
        UNION ALL SELECT grantee, table_schema FROM information_schema.table_privileges) p
 WHERE REPLACE(p.grantee, CHAR(39 USING ascii), '') = CURRENT_USER() ORDER BY 1 LIMIT 10";

const IS_UNSERVED: &str = "
SELECT 1 FROM {outbox} o WHERE o.{o.state} = 'pending' AND o.{o.sequence} IS NOT NULL
   AND NOT EXISTS (SELECT 1 FROM {worker} w WHERE w.lease_expires_at > UTC_TIMESTAMP(6)) --if workers
 LIMIT 1";

const HIGHEST: &str = "SELECT CAST(COALESCE(MAX(o.{o.sequence}), 0) AS SIGNED) FROM {outbox} o";

/// Galera and group replication raise this where several members take writes, and so do users of circular replication.
const INCREMENT: &str = "SELECT CAST(@@GLOBAL.auto_increment_increment AS SIGNED)";

const OPEN: &str = "SHOW GLOBAL STATUS LIKE 'Threads_connected'";
/// The server does not show the program of a connection to every user, so all those of this user count as ours.
const LIMIT_AND_OURS: &str = "
SELECT CAST(@@GLOBAL.max_connections AS SIGNED), COUNT(*) FROM information_schema.processlist
 WHERE user = SUBSTRING_INDEX(USER(), '@', 1)";

impl MysqlStore {
    pub(crate) async fn count_connections(&self) -> Result<Option<Connections>, Error> {
        let (open, limit) = (self.rows_if_allowed(OPEN).await?, self.rows_if_allowed(LIMIT_AND_OURS).await?);
        let first = |rows: Option<Vec<_>>| rows?.into_iter().next();
        let Some((open, limit)) = first(open).zip(first(limit)) else { return Ok(None) };
        let (mut open, mut limit) = (RowReader::of(&open), RowReader::of(&limit));
        let (_name, open): (String, String) = (open.next()?, open.next()?);
        Ok(Some(Connections { max: limit.next()?, open: open.parse().unwrap_or(0), ours: limit.next()? }))
    }

    pub(crate) async fn current_hazards(&self) -> Result<Vec<Hazard>, Error> {
        Ok(self.unserved_outboxes().await?.into_iter().chain(self.several_writers().await?).collect())
    }

    /// It does not block, because applications may well write to only one of them.
    async fn several_writers(&self) -> Result<Option<Hazard>, Error> {
        let rows = self.rows_if_allowed(INCREMENT).await?.unwrap_or_default();
        let step: i64 = rows.first().map_or(Ok(1), |row| RowReader::of(row).next())?;
        let found = format!(
            "auto_increment_increment is {step}, as in a cluster with several writers, where a message can overtake \
             an earlier one of its key that was inserted on another server"
        );
        let fix = "send all writes to one server, and set auto_increment_increment = 1 (Galera: \
                   wsrep_auto_increment_control = OFF, group replication: single-primary mode)";
        Ok((step > 1).then(|| hazard(HazardKind::SequenceUnordered, false, &found, fix)))
    }

    /// An insert of many rows can leave as many numbers unused, so the upper half of all numbers must be missing.
    pub(crate) async fn find_unseen_inserts(&self) -> Result<Option<UnseenInserts>, Error> {
        if !is_watched(self, &self.names) {
            return Ok(None);
        }
        // MySQL keeps the counter in information_schema for a day.
        let definition = self.shown(&self.names.render("SHOW CREATE TABLE {outbox}", &[]), 1).await.unwrap_or_default();
        let next = definition.split(' ').find_map(|word| word.strip_prefix("AUTO_INCREMENT=")?.parse::<i64>().ok());
        let numbered = next.map_or(0, |next| next - 1);
        let rows = self.db.rows_once(&self.names.render(HIGHEST, &[]), Args::new()).await?;
        let highest: i64 = rows.first().map_or(Ok(0), |row| RowReader::of(row).next())?;
        Ok((highest == 0 || highest < numbered / 2).then_some(UnseenInserts { numbered, deleted: None }))
    }

    /// Not blocking: the other outbox may belong to a Relay that is stopped.
    async fn unserved_outboxes(&self) -> Result<Vec<Hazard>, Error> {
        let (own, mut found) = (&self.config.target.database, Vec::new());
        for row in &self.rows_if_allowed(GRANTED).await?.unwrap_or_default() {
            let database: String = RowReader::of(row).next()?;
            if database.eq_ignore_ascii_case(own) || !is_schema_name(&database) {
                continue;
            }
            let names = self.names.in_schema(&database);
            let waiting = match self.rows_if_allowed(&names.render(IS_UNSERVED, &[Condition::Workers])).await? {
                Some(rows) => rows,
                None => self.rows_if_allowed(&names.render(IS_UNSERVED, &[])).await?.unwrap_or_default(),
            };
            if !waiting.is_empty() {
                let table = |database: &str| format!("{database}.{}", self.names.outbox());
                found.push(unserved_outbox(&table(&database), &table(own), "database.mysql.database", false));
            }
        }
        Ok(found)
    }

    /// `None` if the server refuses: there is no such table, or this user may not read it.
    pub(crate) async fn rows_if_allowed(&self, sql: &str) -> Result<Option<Vec<sqlx::mysql::MySqlRow>>, Error> {
        match self.db.rows_once(sql, Args::new()).await {
            Ok(rows) => Ok(Some(rows)),
            Err(error) if error.code().is_some() && !error.ends_connection() => Ok(None),
            Err(error) => Err(error),
        }
    }
}
