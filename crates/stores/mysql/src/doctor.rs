//! What `queuebox doctor` looks at: tables, rights, server, clocks, connections, states and indexes.
//!
//! Nothing here changes a row. A finding that needs somebody says what to do.

use std::collections::HashMap;

use queuebox_core::{
    FaultCode,
    ports::schema::{Finding, Level, Purpose, Schema as _},
};
use queuebox_sql::{
    findings::{self, failure, ok},
    template::fill,
};

use crate::{
    MysqlStore,
    db::Args,
    error::{Error, classify},
    row_reader::RowReader,
};

/// One value a row: a name and its text. Servers have more of them or fewer, so each is looked up.
const VARIABLES: &str = "
SHOW GLOBAL VARIABLES WHERE variable_name IN
       ('version', 'log_bin', 'binlog_format')";

const PARTITIONS: &str =
    "SELECT 1 FROM information_schema.partitions WHERE table_schema = DATABASE() AND table_name = ?";

const CLOCK: &str = "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))";

/// The minutes by which the zone of new sessions is off from UTC, now or in the other half of the year.
pub(crate) const ZONE_OFFSET: &str = "
SELECT COALESCE(MAX(ABS(TIMESTAMPDIFF(MINUTE, t.at, CONVERT_TZ(t.at, '+00:00', @@global.time_zone)))), 0)
  FROM (SELECT UTC_TIMESTAMP() AS at UNION ALL SELECT UTC_TIMESTAMP() + INTERVAL 6 MONTH) t";

/// Needs the right PROCESS, which a worker does without. `trx_started` is in the zone of the server's machine, whatever
/// zone the server or the session has.
const OLDEST_TRANSACTION: &str = "
SELECT COALESCE(MAX(TIMESTAMPDIFF(SECOND, t.trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM'))), 0)
  FROM information_schema.innodb_trx t";

/// Each right by a statement that needs it. None of them is carried out.
const RIGHTS: [(&str, &str); 4] = [
    ("SELECT", "EXPLAIN SELECT 1 FROM {table} WHERE FALSE"),
    ("INSERT", "EXPLAIN INSERT INTO {table} () VALUES ()"),
    ("UPDATE", "EXPLAIN UPDATE {table} SET {column} = {column} WHERE FALSE"),
    ("DELETE", "EXPLAIN DELETE FROM {table} WHERE FALSE"),
];

/// All tables, with a column of each.
const TABLES: [(&str, &str); 5] = [
    ("{outbox}", "{o.state}"),
    ("{inbox}", "{i.state}"),
    ("{worker}", "idle"),
    ("{lane}", "term"),
    ("{pause}", "paused"),
];

/// States by table, read from an index that skips from state to state.
const STATES: &str = "
SELECT 'outbox', s.state, (SELECT COUNT(*) FROM {outbox} o WHERE o.{o.state} = s.state)
  FROM (SELECT DISTINCT {o.state} AS state FROM {outbox}) s WHERE s.state NOT IN ('pending', 'processing', 'sent', 'dead')
UNION ALL
SELECT 'inbox', s.state, (SELECT COUNT(*) FROM {inbox} i WHERE i.{i.state} = s.state)
  FROM (SELECT DISTINCT {i.state} AS state FROM {inbox}) s WHERE s.state NOT IN ('pending', 'processing', 'processed', 'dead')";

impl MysqlStore {
    pub(crate) async fn examine_all(&self) -> Result<Vec<Finding>, Error> {
        // A server that is too old is a finding below.
        self.prepare().await.ok();
        let is_read_only = !self.db.conn().await?.writable().await?;
        let mut findings = self.examine_server(is_read_only).await?;
        let actual = self.read_schema().await?;
        let version = match self.verify(&actual).await {
            Ok(version) => version,
            Err(error) => {
                findings.push(findings::unusable_tables(&error));
                return Ok(findings);
            }
        };
        findings.extend(findings::tables(self.notes(&actual, version).await));
        findings
            .extend(self.has_json_payload(&actual).then(|| queuebox_sql::hazards::finding(&self.rounded_numbers())));
        let partitions = self.db.rows_once(PARTITIONS, Args::new().bind(self.names.outbox())).await?;
        findings.extend(findings::partitions(partitions.len()));
        // It would refuse the statements that show the rights.
        if is_read_only {
            return Ok(findings);
        }
        let rights = self.examine_rights().await?;
        if rights.level == Level::Ok {
            findings.push(self.examine_states().await?);
            findings.push(self.examine_plans().await?);
            findings.extend(self.examine_id_check().await?);
            findings.extend(self.current_hazards().await?.iter().map(queuebox_sql::hazards::finding));
        }
        findings.push(rights);
        Ok(findings)
    }

    async fn examine_server(&self, is_read_only: bool) -> Result<Vec<Finding>, Error> {
        let mut variables = HashMap::new();
        for row in &self.db.rows_once(VARIABLES, Args::new()).await? {
            let mut cells = RowReader::of(row);
            variables.insert(cells.next::<String>()?.to_lowercase(), cells.next::<String>()?);
        }
        let text = |name: &str| variables.get(name).map_or("", String::as_str);
        let mut findings = vec![server(text("version"))];
        findings.push(findings::writes(is_read_only));
        #[allow(clippy::cast_precision_loss, reason = "microseconds of this century")]
        findings.push(findings::clocks(self.number(CLOCK).await? as f64 / 1e6));
        findings.push(findings::time_zone(self.number(ZONE_OFFSET).await?, "NOW()", "UTC_TIMESTAMP(6)"));
        match self.number(OLDEST_TRANSACTION).await {
            #[allow(clippy::cast_precision_loss, reason = "seconds")]
            Ok(oldest_s) => findings.push(findings::transactions(oldest_s as f64, "information_schema.innodb_trx")),
            Err(error) if classify(&error).code == FaultCode::Permission => {
                findings.push(ok("transactions", "not looked at: this user lacks the right PROCESS"));
            }
            Err(error) => return Err(error),
        }
        if self.has_several_writers().await? {
            let detail = "several members of this cluster take writes; messages that are inserted on different members lose their order";
            findings.push(findings::warning(
                "cluster",
                detail,
                "let your application and QueueBox write to the same member",
            ));
        }
        if text("log_bin") == "ON" && text("binlog_format") == "STATEMENT" {
            let detail = "binlog_format is STATEMENT: the server refuses every write at the isolation READ COMMITTED";
            findings.push(failure("binary log", detail.to_owned(), "SET GLOBAL binlog_format = 'ROW'"));
        }
        Ok(findings)
    }

    /// The one number that a statement gives.
    pub(crate) async fn number(&self, sql: &str) -> Result<i64, Error> {
        let rows = self.db.rows_once(sql, Args::new()).await?;
        rows.first().map_or(Ok(0), |row| RowReader::of(row).next())
    }

    async fn examine_rights(&self) -> Result<Finding, Error> {
        let mut lacking = Vec::new();
        for (table, column) in TABLES {
            let table = self.names.render(table, &[]);
            let column = self.names.render(column, &[]);
            for (right, statement) in RIGHTS {
                let statement = fill(statement, &[("table", &table), ("column", &column)]);
                match self.db.rows_once(&statement, Args::new()).await {
                    Err(error) if classify(&error).code == FaultCode::Permission => {
                        lacking.push(format!("{right} on {table}"))
                    }
                    // A column without a default.
                    Err(error) if error.is_of_one_row() => {}
                    done => drop(done?),
                }
            }
        }
        if lacking.is_empty() {
            return Ok(ok("rights", "SELECT, INSERT, UPDATE and DELETE on all tables"));
        }
        let rows = self.db.rows_once("SELECT SUBSTRING_INDEX(CURRENT_USER(), '@', 1)", Args::new()).await?;
        let user: String = rows.first().map_or(Ok(String::new()), |row| RowReader::of(row).next())?;
        let grants = self.grants(&user, Purpose::Worker).join("; ");
        let fix = format!("what {} prints: {grants};", findings::print_grants(&user));
        Ok(failure("rights", format!("this user lacks {}", lacking.join(", ")), &fix))
    }

    /// Rows that nobody will ever read.
    async fn examine_states(&self) -> Result<Finding, Error> {
        let mut unknown = Vec::new();
        for row in &self.db.rows(&self.sql(STATES), Args::new()).await? {
            let mut cells = RowReader::of(row);
            unknown.push((cells.next()?, cells.next()?, cells.next()?));
        }
        Ok(findings::states(&unknown))
    }
}

/// `10.11.6-MariaDB-1`, or `8.4.2`.
fn server(version: &str) -> Finding {
    let mut numbers = version.split(|c: char| !c.is_ascii_digit()).map(|part| part.parse::<u32>().unwrap_or(0));
    let found = [(); 3].map(|()| numbers.next().unwrap_or(0));
    let (name, oldest) = if version.contains("MariaDB") { ("MariaDB", [10, 6, 0]) } else { ("MySQL", [8, 0, 17]) };
    let text = |version: [u32; 3]| version.map(|part| part.to_string()).join(".");
    if found >= oldest {
        return ok("server", &format!("{name} {}", text(found)));
    }
    failure("server", format!("{name} {} is older than {}", text(found), text(oldest)), "upgrade the server")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_server_is_told() {
        for version in
            ["10.6.0-MariaDB", "10.11.19-MariaDB-0+deb12u1", "11.4.2-MariaDB-log", "8.0.17", "8.4.2", "9.0.1-log"]
        {
            assert_eq!(server(version).level, Level::Ok, "{version}");
        }
        for version in ["10.5.25-MariaDB", "8.0.16", "5.7.44-log", ""] {
            assert_eq!(server(version).level, Level::Error, "{version}");
        }
        assert_eq!(server("5.7.44-log").detail, "MySQL 5.7.44 is older than 8.0.17");
    }
}
