//! Evaluates `--sent` on the rows of the table, before the script changes anything.

use queuebox_core::{
    Fault,
    ports::schema::{Hazard, Takeover},
};

use super::{Filling, Ordinal, OwnColumns, Script, vanishing::demand_staying_rows};
use crate::{
    Dialect, Names,
    portable::{Portable, in_dialect},
    rows::Cells,
};

const IS_OPEN: &str = "{o.state} IN ('pending', 'processing')";

/// A store that can count the rows of a large table.
pub trait Scan: Portable {
    /// Runs `sql` as it stands, for as long as it takes, and [reads](Group::read) its rows.
    fn scan(&self, sql: String) -> impl Future<Output = Result<Vec<Group>, Fault>> + Send;

    /// Finds what can hide rows of the outbox from a scan.
    fn blind_spot(&self) -> impl Future<Output = Result<Option<Hazard>, Fault>> + Send {
        async { Ok(None) }
    }
}

/// The rows that have the same result of `--sent`, and the same kind of state.
#[derive(Debug, Clone, Copy, Default)]
pub struct Group {
    is_published: bool,
    /// Workers would deliver these rows, as far as their state goes.
    is_open: bool,
    rows: i64,
    oldest_seconds: Option<i64>,
}

impl Group {
    /// Decodes one row of a [scan](Scan::scan).
    pub fn read<C: Cells>(cells: &mut C) -> Result<Self, C::Error> {
        Ok(Self {
            is_published: cells.int()? == Some(1),
            is_open: cells.int()? == Some(1),
            rows: cells.bigint()?.unwrap_or_default(),
            oldest_seconds: cells.bigint()?,
        })
    }
}

/// The result of `--sent` for all rows.
#[derive(Debug, Default)]
struct Census {
    /// They match, and have no state or one that is open.
    to_mark: Group,
    /// They match, and their state is final.
    marked: Group,
    /// They don't match, and have no state or one that is open.
    waiting: Group,
    /// They don't match, and their state is final.
    finished: Group,
}

/// Returns an expression that is 1 for a row that matches `--sent`, and otherwise 0.
pub fn is_published(takeover: &Takeover) -> String {
    // The condition is the user's text, not a template. It may end in a comment.
    format!("CASE WHEN (\n    {}\n) THEN 1 ELSE 0 END", takeover.sent)
}

/// Begins the script of a first takeover with what will be sent. `created_at` is the column that gives the age of a row.
///
/// # Errors
/// The condition is invalid, the table cannot be read, or its rows may be deleted at once.
pub async fn begin<S: Scan>(
    store: &S,
    names: &Names,
    takeover: &Takeover,
    has_state: bool,
    created_at: Option<&str>,
) -> Result<Script, Fault> {
    let Census { to_mark, marked, waiting, finished } = count(store, names, takeover, has_state, created_at).await?;
    let published = to_mark.rows + marked.rows;
    let unpublished = waiting.rows + finished.rows;
    if takeover.demands_staying_rows {
        if let (0, Some(Hazard { detail, fix, .. })) = (published + unpublished, store.blind_spot().await?) {
            return Err(Fault::misconfigured("takeover", format!("the table shows no rows: {detail}; {fix}")));
        }
        demand_staying_rows(store, names, published + unpublished).await?;
    }
    let oldest = match waiting.oldest_seconds {
        Some(seconds) => format!(", and the oldest of them is {} old", queuebox_core::age::short_age(seconds)),
        None if waiting.rows > 0 => {
            ", whose age is unknown without a time in database.columnMapping.outbox.createdAt".into()
        }
        None => String::new(),
    };
    let mut script = Script::default();
    script.note(&format!("rows that count as published: {published}"));
    script.note(&format!("rows that will be sent: {}{oldest}", waiting.rows));
    warn_of_hidden_rows(store, &mut script).await?;
    if finished.rows > 0 {
        let (rows, state) = (finished.rows, names.outbox_column("state"));
        script.warn(&format!(
            "{rows} rows don't match --sent, but will not be sent, because their {state:?} is not 'pending'"
        ));
    }
    let is_condition = ![Takeover::ALL, Takeover::NONE].contains(&takeover.sent.as_str());
    let quotes_strings = matches!(S::DIALECT, Dialect::Mysql | Dialect::Sqlite) && takeover.sent.contains('"');
    let hint = if quotes_strings { "; this database can read a name in double quotes as a string" } else { "" };
    if is_condition && published > 0 && unpublished == 0 {
        script.warn(&format!("--sent matches all rows, so none of them will be sent; check the condition{hint}"));
    }
    if is_condition && published == 0 && waiting.rows > 0 {
        script.warn(&format!("--sent matches no row, so all of them will be sent; check the condition{hint}"));
    }
    Ok(script)
}

/// Says which columns order the waiting rows, and warns if they leave the order open.
///
/// # Errors
/// The table cannot be read.
pub async fn explain_order<S: Scan>(
    store: &S,
    script: &mut Script,
    names: &Names,
    takeover: &Takeover,
    own: &OwnColumns<'_>,
    order: &[String],
) -> Result<(), Fault> {
    const WAY_OUT: &str = "name a column with --order-by, or let your old program deliver them first";
    if takeover.sent == Takeover::ALL {
        return Ok(());
    }
    let sequence = names.outbox_column("sequence");
    if own.find(sequence).is_some() {
        script.note(&format!("waiting rows are ordered by {sequence}"));
        return Ok(());
    }
    if order.is_empty() {
        script.warn(&format!("no column orders the waiting rows, so they may be sent in any order; {WAY_OUT}"));
        return Ok(());
    }
    script.note(&format!("waiting rows are ordered by {}", order.join(", then ")));
    if order.iter().any(|name| own.find(name) == Some(Ordinal::Counter)) {
        return Ok(());
    }
    let is_open = if own.find(names.outbox_column("state")).is_some() { IS_OPEN } else { Takeover::ALL };
    let columns: Vec<String> = order.iter().map(|name| names.quoted(name)).collect();
    let sql = format!(
        "SELECT 0, 1, COUNT(*), {} FROM (SELECT COUNT(*) OVER (PARTITION BY {}) AS peers {} {} = 0) r WHERE r.peers > 1",
        no_age(S::DIALECT),
        columns.join(", "),
        names.render(&format!("FROM {{outbox}} WHERE {is_open} AND"), &[]),
        is_published(takeover)
    );
    if let Some(ties) = store.scan(sql).await?.first().filter(|ties| ties.rows > 0) {
        script.warn(&format!(
            "{} waiting rows have the same {} as another, so they may be sent in any order; {WAY_OUT}",
            ties.rows,
            order.join(" and ")
        ));
    }
    Ok(())
}

/// Returns the last cell of a [`Group`] that has no age.
fn no_age(dialect: Dialect) -> &'static str {
    if dialect == Dialect::Postgres { "NULL::bigint" } else { "NULL" }
}

/// Returns the script for a table that workers may have used. It has the `statements` that add what is missing.
///
/// # Errors
/// Waiting rows match `--sent`. Only the user knows whether another program has published them since the takeover.
/// Or an option differs from those of the takeover.
pub async fn complete<S: Scan>(
    store: &S,
    names: &Names,
    takeover: &Takeover,
    filling: &Filling,
    statements: Vec<String>,
) -> Result<String, Fault> {
    filling.demand_options(takeover, names).map_err(|detail| Fault::misconfigured("takeover", detail))?;
    let mut script = Script::default();
    if takeover.order_by.is_some() {
        script
            .warn("--order-by has no effect, because the table is taken over already, and its rows have their numbers");
    }
    if takeover.sent != Takeover::NONE {
        let Census { to_mark, finished, .. } = count(store, names, takeover, true, None).await?;
        if to_mark.rows > 0 {
            // Retention counts from `updated_at`, and these rows age from this switch.
            let marks = in_dialect::<S>("{o.state} = 'sent', {o.updated_at} = {now}");
            let update = names.render(&format!("UPDATE {{outbox}} SET {marks} WHERE {IS_OPEN} AND"), &[]);
            let detail = format!(
                "table {:?} is taken over already, and {} of its waiting rows match --sent; to let QueueBox deliver them, \
                 use --sent none. If your old program has published them, stop the workers and run:\n{} {} = 1;",
                names.outbox(),
                to_mark.rows,
                update.trim(),
                is_published(takeover)
            );
            return Err(Fault::misconfigured("takeover", detail));
        }
        warn_of_hidden_rows(store, &mut script).await?;
        if finished.rows > 0 {
            script.note(&format!(
                "the table is taken over already, and {} rows that don't match --sent are finished; \
                 to send one again, use \"queuebox dead-letters replay --state sent --id ID\"",
                finished.rows
            ));
        }
    }
    script.section("What the tables lack. Their rows stay as they are.", statements);
    Ok(script.text())
}

async fn warn_of_hidden_rows(store: &impl Scan, script: &mut Script) -> Result<(), Fault> {
    let mut hazard = store.blind_spot().await?;
    if let Some(hazard) = &mut hazard {
        hazard.detail.insert_str(0, "the counts of rows may be too low: ");
    }
    script.hazard(hazard);
    Ok(())
}

async fn count<S: Scan>(
    store: &S,
    names: &Names,
    takeover: &Takeover,
    has_state: bool,
    created_at: Option<&str>,
) -> Result<Census, Fault> {
    let oldest = match (created_at, S::DIALECT) {
        (None, _) => no_age(S::DIALECT),
        (_, Dialect::Postgres) => {
            "(extract(epoch FROM now()) - extract(epoch FROM MIN(r.created) FILTER (WHERE isfinite(r.created))))::bigint"
        }
        (_, Dialect::Mysql) => "TIMESTAMPDIFF(SECOND, MIN(r.created), UTC_TIMESTAMP())",
        (_, Dialect::Sqlite) => "unixepoch() - unixepoch(MIN(r.created), 'auto')",
        (_, Dialect::SqlServer) => "DATEDIFF_BIG(SECOND, MIN(r.created), SYSUTCDATETIME())",
    };
    let created = created_at.map(|name| format!(", {} AS created", names.quoted(name))).unwrap_or_default();
    let is_open = if has_state { IS_OPEN } else { Takeover::ALL };
    let rest = names.render(&format!("CASE WHEN {is_open} THEN 1 ELSE 0 END AS is_open{created} FROM {{outbox}}"), &[]);
    let sql = format!(
        "SELECT r.is_published, r.is_open, COUNT(*), {oldest} FROM (SELECT {} AS is_published, {rest}) r \
         GROUP BY r.is_published, r.is_open",
        is_published(takeover)
    );
    let groups =
        store.scan(sql).await.map_err(|fault| fault.reworded(|text| format!("cannot evaluate --sent: {text}")))?;
    let mut census = Census::default();
    for group in groups {
        match (group.is_published, group.is_open) {
            (true, true) => census.to_mark = group,
            (true, false) => census.marked = group,
            (false, true) => census.waiting = group,
            (false, false) => census.finished = group,
        }
    }
    Ok(census)
}
