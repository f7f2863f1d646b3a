//! Erases the messages of one key from both tables. The admin API, the console and the command line call the same function.
//!
//! Workers and handlers go on meanwhile, so the order matters:
//! 1. The inbox comes first, beginning with the bodies that a replay would make messages of.
//!    What was forwarded until then is found in the outbox afterwards.
//! 2. Waiting messages go before dead letters, and newest first. Otherwise the end of one would release those behind it.
//! 3. Each table is read once more. That finds the copies that a worker made of a message between reading and erasing it.
//!    Copies have no copies.

mod kept;

use std::collections::HashSet;

use queuebox_core::{
    Class, Fault, Uuid,
    message::State,
    ports::{
        MessageHistory, Scope,
        history::{Direction, HistoryFilter, HistoryRow},
    },
    redact::redact,
};
use queuebox_engine::inbox::intake::WebhookReplay;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::replay::{Caller, Identity, Progress, RequestError, Summary, outlast_reads, unknown_field};

/// Rows of a page. No index has the keys of finished rows, so each page may read the whole table.
const PAGE: u32 = 5_000;
/// Rows of a statement.
const BATCH: usize = 500;
/// How often a statement is tried. It may lose a deadlock against a worker.
const TRIES: u32 = 3;
/// Ids that a result shows.
const SAMPLE: usize = 10;

const FIELDS: [&str; 2] = ["key", "confirm"];

/// What to erase.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    key: String,
    is_confirmed: bool,
    /// The preview that the request confirms.
    shown: Option<Summary>,
}

impl Request {
    /// `key` is that of the outbox and the aggregate id of the inbox. Unless `is_confirmed`, the messages are only counted.
    ///
    /// # Errors
    /// No message can have this key.
    pub fn new(key: &str, is_confirmed: bool) -> Result<Self, RequestError> {
        let problem = match key {
            "" => "must not be empty",
            _ if key.contains('\0') => "must not contain the character U+0000",
            _ => return Ok(Self { key: key.to_owned(), is_confirmed, shown: None }),
        };
        Err(RequestError::Invalid(format!("key: {problem}")))
    }

    /// Erases the messages of `key` only if they are still those of a preview. `confirm` is [`Outcome::confirm`] of that.
    ///
    /// # Errors
    /// No message can have this key, or no preview this value.
    pub fn confirming(key: &str, confirm: &str) -> Result<Self, RequestError> {
        let invalid =
            || RequestError::Invalid("confirm: invalid value; use the one that a preview has returned".to_owned());
        Ok(Self { shown: Some(Summary::parse(confirm).ok_or_else(invalid)?), ..Self::new(key, true)? })
    }

    /// Reads the body of a request.
    ///
    /// # Errors
    /// [`RequestError::Invalid`] with the name of the field.
    pub fn parse(fields: &Map<String, Value>) -> Result<Self, RequestError> {
        if let Some(name) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
            return Err(RequestError::Invalid(unknown_field(name, &FIELDS)));
        }
        let [key, confirm] = FIELDS.map(|name| fields.get(name).filter(|value| !value.is_null()));
        let problem = match (key.map(Value::as_str), confirm) {
            (None, _) => "key: required",
            (Some(None), _) => "key: must be a string",
            (Some(Some(key)), None) => return Self::new(key, false),
            (Some(Some(key)), Some(Value::Bool(is_confirmed))) => return Self::new(key, *is_confirmed),
            (Some(Some(key)), Some(Value::String(confirm))) => return Self::confirming(key, confirm),
            (Some(Some(_)), Some(_)) => "confirm: must be true, false, or the value that a preview has returned",
        };
        Err(RequestError::Invalid(problem.to_owned()))
    }
}

/// What was erased, or would be.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// False for a preview.
    pub erased: bool,
    /// Rows of the outbox, with copies.
    pub outbox: u64,
    /// Rows of the inbox.
    pub inbox: u64,
    /// Those of them that were waiting or in progress.
    pub cancelled: u64,
    /// Those that were dead letters.
    pub dead_letters: u64,
    /// Those dead letters that are batches, and keep the elements of other keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub batches: Vec<Uuid>,
    /// Dead letters of the inbox with a body in which no key can be found, or that has this key in another place. They stay.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unsearched: Vec<Uuid>,
    /// Of a preview: lets a request erase these messages, unless the key has others by then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<Summary>,
    /// The newest rows of each table, as they were before.
    #[serde(skip)]
    pub sample: Vec<(Scope, HistoryRow)>,
}

impl Outcome {
    /// Rows of both tables.
    pub fn rows(&self) -> u64 {
        self.outbox + self.inbox
    }

    fn add(&mut self, table: Scope, row: &HistoryRow) {
        let rows = if table == Scope::Outbox { &mut self.outbox } else { &mut self.inbox };
        if *rows < SAMPLE as u64 {
            self.sample.push((table, row.clone()));
        }
        *rows += 1;
        if let Some(summary) = &mut self.confirm {
            summary.add(Identity::Id, row);
        }
        self.cancelled += u64::from(matches!(row.state, State::Pending | State::Processing));
        self.dead_letters += u64::from(row.state == State::Dead);
    }
}

/// Erases the messages of a key in batches, each its own transaction, or only counts them. Once they are erased and
/// it has returned, no attempt of them starts any more.
///
/// # Errors
/// The preview is outdated, or the database failed; batches before that are committed. Dropping the future ends the work too.
pub async fn erase(
    history: &dyn MessageHistory,
    webhooks: &WebhookReplay,
    request: &Request,
    caller: &Caller,
    progress: Progress<'_>,
) -> Result<Outcome, RequestError> {
    // To erase only the messages that were shown would leave personal data behind.
    if request.shown.is_some() {
        let preview = run(history, webhooks, &Request::new(&request.key, false)?, caller, &|_| {}).await?;
        if preview.confirm != request.shown {
            return Err(RequestError::Outdated("Look at a new preview."));
        }
    }
    run(history, webhooks, request, caller, progress).await
}

async fn run(
    history: &dyn MessageHistory,
    webhooks: &WebhookReplay,
    request: &Request,
    caller: &Caller,
    progress: Progress<'_>,
) -> Result<Outcome, RequestError> {
    let (inbox, outbox) = ((Scope::Inbox, &[][..]), (Scope::Outbox, &[][..]));
    let waiting = (Scope::Outbox, &[State::Pending, State::Processing][..]);
    let passes = if request.is_confirmed { vec![inbox, inbox, waiting, outbox, outbox] } else { vec![inbox, outbox] };
    let confirm = (!request.is_confirmed).then(Summary::default);
    let outcome = Outcome { erased: request.is_confirmed, confirm, ..Outcome::default() };
    let caller = redact(&caller.0);
    let mut eraser =
        Eraser { history, request, caller, progress, outcome, written: HashSet::new(), is_complete: false };
    let passed = async {
        eraser.search_kept_bodies(webhooks).await?;
        for (table, states) in passes {
            eraser.pass(table, states).await?;
        }
        Ok(())
    }
    .await;
    let done = if request.is_confirmed { eraser.outcome.rows() } else { 0 };
    passed.map_err(|fault| RequestError::Database { done, fault: Box::new(fault) })?;
    eraser.is_complete = true;
    if request.is_confirmed {
        outlast_reads().await;
    }
    Ok(eraser.outcome.clone())
}

struct Eraser<'a> {
    history: &'a dyn MessageHistory,
    request: &'a Request,
    caller: String,
    progress: Progress<'a>,
    outcome: Outcome,
    written: HashSet<(Scope, Uuid)>,
    is_complete: bool,
}

impl Eraser<'_> {
    async fn pass(&mut self, table: Scope, states: &[State]) -> Result<(), Fault> {
        let key = Some(self.request.key.clone());
        let filter = HistoryFilter { states: states.to_vec(), key, includes_locked: true, ..HistoryFilter::default() };
        let mut after = None;
        loop {
            let mut rows = self.history.page(table, &filter, Direction::NewestFirst, after, PAGE).await?;
            let is_last = rows.len() < PAGE as usize;
            after = rows.last().map(|row| row.cursor);
            // Some collations ignore case, or blanks at the end.
            rows.retain(|row| row.key == filter.key && !row.is_erased());
            for batch in rows.chunks(BATCH) {
                if self.request.is_confirmed {
                    self.write(table, batch).await?;
                }
                batch.iter().for_each(|row| self.outcome.add(table, row));
                (self.progress)(self.outcome.rows());
            }
            if is_last {
                return Ok(());
            }
        }
    }

    async fn write(&mut self, table: Scope, rows: &[HistoryRow]) -> Result<(), Fault> {
        let ids: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
        let kept = ids.iter().find(|id| self.written.contains(&(table, **id)));
        let mut tried = 1;
        while let Err(fault) = self.history.erase(table, &ids, &self.caller).await {
            if fault.class != Class::Transient || tried == TRIES {
                return Err(fault);
            }
            tried += 1;
        }
        if let Some(id) = kept {
            let detail =
                format!("message {id} is still there; look for a trigger or policy, or an id that is not a UUID");
            return Err(Fault::misconfigured("not_erased", detail));
        }
        self.written.extend(ids.into_iter().map(|id| (table, id)));
        Ok(())
    }
}

/// Logs what was done and for whom, also if the request failed or was cancelled.
impl Drop for Eraser<'_> {
    fn drop(&mut self) {
        let Outcome { erased, outbox, inbox, cancelled, .. } = self.outcome;
        if erased {
            let (caller, key, complete) = (&self.caller, &self.request.key, self.is_complete);
            tracing::info!(caller, key, outbox, inbox, cancelled, complete, "messages erased");
        }
    }
}
