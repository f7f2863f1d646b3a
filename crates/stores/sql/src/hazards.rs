//! The words for [`Hazard`]s that several databases have, and their findings for `queuebox doctor`.

use queuebox_core::{
    Fault,
    ports::schema::{Finding, Hazard, HazardKind},
};

use crate::findings::{failure, warning};

/// The counter is raised this far beyond the highest waiting number. Applications draw numbers at the same time, and
/// it must never be set back.
pub const SEQUENCE_MARGIN: i64 = 1000;

/// The log line of a worker that has raised the counter.
pub const SEQUENCE_RAISED: &str = "raised the sequence of the outbox, which was below the numbers of waiting messages; \
                                   messages that were inserted since it was reset can overtake them";

/// What was found, and what to do.
pub fn hazard(kind: HazardKind, is_blocking: bool, found: &str, fix: &str) -> Hazard {
    Hazard { kind, detail: found.to_owned(), fix: fix.to_owned(), is_blocking }
}

/// New messages get lower numbers than waiting ones. `statement` raises the counter.
pub fn sequence_behind(sequence: &str, statement: &str) -> Hazard {
    let found = format!(
        "the sequence {sequence} is below the numbers of waiting messages, so new messages overtake them (logical \
         replication and imports copy rows, but no sequences)"
    );
    hazard(HazardKind::SequenceBehind, true, &found, &format!("run as the owner of the tables: {statement}"))
}

/// Messages wait in `other`, but this Relay reads `own`. `field` is the one that selects the schema.
pub fn unserved_outbox(other: &str, own: &str, field: &str, is_blocking: bool) -> Hazard {
    let found = format!("messages wait in {other}, which no worker serves: this Relay reads {own}");
    let fix = format!(
        "insert into {own}, and move the waiting messages there. Or serve {other} with a Relay whose {field} names its schema"
    );
    hazard(HazardKind::OtherTables, is_blocking, &found, &fix)
}

/// The columns of the outbox that decide when a message is due.
pub const TIMES: [&str; 2] = ["scheduled_at", "created_at"];

/// Only the application knows the zone of its values, so there are statements for both cases. `convert` changes local
/// times, and `declare` gives the columns a default in UTC, which shows that they have such times.
pub fn local_times(columns: &[String], convert: &str, declare: &str) -> Hazard {
    let found = format!(
        "the database is not on UTC, and the outbox has no time zone in {}: local times would be read as UTC, so messages \
         would leave hours early or late",
        columns.join(" and ")
    );
    let fix = format!(
        "if they are local times, stop workers and writers, and run this once:\n{convert};\n\
         If your application writes them in UTC, run this instead:\n{declare};"
    );
    hazard(HazardKind::LocalTimes, true, &found, &fix)
}

/// The same for a database whose columns cannot get a zone.
pub fn local_times_without_zones(columns: &[String], update: &str, declare: &str) -> Hazard {
    let mut hazard = local_times(columns, &format!("{update}; {declare}"), declare);
    hazard.fix += "\nFrom then on, your application must write these columns in UTC.";
    hazard
}

/// Fails if a table has local times. A takeover would give a column without a default one that hides this.
pub fn refuse_takeover(local_times: Option<Hazard>) -> Result<(), Fault> {
    local_times.map_or(Ok(()), |hazard| Err(hazard.refusal("takeover")))
}

/// A hazard as `queuebox doctor` prints it.
pub fn finding(hazard: &Hazard) -> Finding {
    let check = match hazard.kind {
        HazardKind::RowsHidden => "policies",
        HazardKind::RowsDeleted => "deleted rows",
        HazardKind::SharedInbox => "shared inbox",
        HazardKind::LocalTimes => "local times",
        HazardKind::DatabaseFull => "connections",
        HazardKind::OtherTables => "other tables",
        HazardKind::SequenceBehind | HazardKind::SequenceUnordered => "sequence",
        HazardKind::TriggerBroken | HazardKind::TriggerUnchecked | HazardKind::TriggerOutdated => "triggers",
        HazardKind::NumbersRounded => "numbers",
    };
    let (found, fix) = (&hazard.detail, &hazard.fix);
    if hazard.is_blocking { failure(check, found.to_owned(), fix) } else { warning(check, found, fix) }
}
