//! Findings of `queuebox doctor` that are the same for every server.

use queuebox_core::{
    FaultCode,
    ports::schema::{Finding, Level},
};

use crate::{
    errors::{Driver, Error},
    schema::Note,
};

/// Signature windows are minutes; a clock that is off by more than this will surprise somebody.
const CLOCK_SKEW_MAX_S: f64 = 10.0;

/// Nothing is wrong.
pub fn ok(check: &str, detail: &str) -> Finding {
    Finding { check: check.to_owned(), level: Level::Ok, detail: detail.to_owned(), fix: None }
}

/// QueueBox works, but not as well as it could.
pub fn warning(check: &str, detail: &str, fix: &str) -> Finding {
    Finding { check: check.to_owned(), level: Level::Warning, detail: detail.to_owned(), fix: Some(fix.to_owned()) }
}

/// QueueBox does not work.
pub fn failure(check: &str, detail: String, fix: &str) -> Finding {
    Finding { check: check.to_owned(), level: Level::Error, detail, fix: Some(fix.to_owned()) }
}

/// The check at start passes, with these notes.
pub fn tables(notes: Vec<Note>) -> impl Iterator<Item = Finding> {
    let note = |(detail, fix)| Finding { check: "features".to_owned(), level: Level::Warning, detail, fix };
    [ok("tables", "all required columns and constraints exist")].into_iter().chain(notes.into_iter().map(note))
}

/// The check at start fails.
pub fn unusable_tables<D: Driver>(error: &Error<D>) -> Finding {
    let detail = error.to_string();
    let fix = match error {
        Error::Plan(_) => "run a newer release of QueueBox",
        Error::Misconfigured { code: FaultCode::ForeignTable, .. } => {
            "choose another schema or other table names for QueueBox"
        }
        Error::Misconfigured { code: FaultCode::IncompleteSchema, .. } => {
            "run the statements as the owner of the tables"
        }
        Error::Misconfigured { code: FaultCode::Other("takeover"), .. } => "run \"queuebox takeover\"",
        _ => "run \"queuebox migrate\", or start with database.migrate: Auto",
    };
    failure("tables", detail, fix)
}

/// Whether the server accepts writes.
pub fn writes(read_only: bool) -> Finding {
    if read_only {
        return failure("writes", "the server is read-only".to_owned(), "connect to the primary");
    }
    ok("writes", "the server accepts writes")
}

/// Leases are the database's business alone; the clock of this machine decides about signatures (contract 10.1). `server_s` is the
/// server's time in seconds since 1970.
pub fn clocks(server_s: f64) -> Finding {
    #[allow(clippy::cast_precision_loss, reason = "milliseconds of this century")]
    let here_s = jiff::Timestamp::now().as_millisecond() as f64 / 1000.0;
    let skew_s = (here_s - server_s).abs();
    if skew_s <= CLOCK_SKEW_MAX_S {
        return ok("clocks", "the clocks of this machine and the server agree");
    }
    let detail = format!(
        "the clocks of this machine and the server differ by {skew_s:.0}s; signatures with a time may be rejected"
    );
    warning("clocks", &detail, "synchronize both with NTP")
}

/// The command that prints the grants of a role, as advice.
pub fn print_grants(role: &str) -> String {
    format!("`queuebox migrate {}`", queuebox_core::terminal::shell_option("--print-grants", role))
}

/// For a server whose times have no zone. `offset_min` is how far its own is from UTC. `local` and `utc` are its functions for
/// the present time.
pub fn time_zone(offset_min: i64, local: &str, utc: &str) -> Finding {
    if offset_min == 0 {
        return ok("time zone", "UTC");
    }
    let (hours, minutes) = (offset_min.abs() / 60, offset_min.abs() % 60);
    let detail = format!(
        "the zone of the server is up to {hours}:{minutes:02} hours from UTC, so a message with scheduled_at = {local} is \
         delivered that much too late or too early"
    );
    warning("time zone", &detail, &format!("write times in UTC: use {utc}, and set the zone of your ORM to UTC"))
}

/// How long the oldest transaction has been open; `look` is the view that names it.
pub fn transactions(oldest_s: f64, look: &str) -> Finding {
    if oldest_s <= 300.0 {
        return ok("transactions", "none has been open for more than 5m");
    }
    let detail = format!("a transaction has been open for {oldest_s:.0}s and prevents the cleanup of dead rows");
    warning("transactions", &detail, &format!("find it in {look} and end it"))
}

/// `missing`: the statements that create the indexes which the tables lack.
pub fn indexes(missing: &[String]) -> Finding {
    if missing.is_empty() {
        return ok("indexes", "all are valid");
    }
    let detail = format!("the tables lack {} of them, so large tables are slow", missing.len());
    warning("indexes", &detail, &format!("create the indexes:\n{};", missing.join(";\n")))
}

/// Warns of an outbox with so many partitions that each message costs much more.
pub fn partitions(count: usize) -> Option<Finding> {
    const PARTITIONS_MAX: usize = 16;
    let detail = format!("the outbox has {count} partitions, and each statement of a worker visits all of them");
    let fix = format!("keep at most {PARTITIONS_MAX}: use longer ranges, and drop those in which no message waits");
    (count > PARTITIONS_MAX).then(|| warning("partitions", &detail, &fix))
}

/// Rows that no worker ever reads: table, state and their number.
pub fn states(unknown: &[(String, String, i64)]) -> Finding {
    if unknown.is_empty() {
        return ok("states", "all messages have a known state");
    }
    let named = |(table, state, count): &(String, String, i64)| {
        format!("{count} message(s) in {table} have the unknown state {state:?}")
    };
    let named: Vec<String> = unknown.iter().map(named).collect();
    let detail = format!("{}: QueueBox ignores them", named.join("; "));
    warning("states", &detail, "set the state to 'pending', and do not set the column when you insert messages")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_transaction_is_told() {
        assert_eq!((transactions(299.0, "v").level, transactions(301.0, "v").level), (Level::Ok, Level::Warning));
        assert_eq!(transactions(301.0, "v").fix.as_deref(), Some("find it in v and end it"));
    }

    #[test]
    fn a_clock_that_is_off_is_told() {
        #[allow(clippy::cast_precision_loss)]
        let now = jiff::Timestamp::now().as_second() as f64;
        assert_eq!(clocks(now).level, Level::Ok);
        assert_eq!(clocks(now - 600.0).level, Level::Warning);
        assert_eq!(clocks(now + 600.0).level, Level::Warning);
        assert_eq!(clocks(now + 600.0).fix.as_deref(), Some("synchronize both with NTP"));
    }
}
