//! Requests, read from named fields: a JSON body, the parameters of a page, or the options of a command.

use queuebox_api::names::nearest;
use queuebox_core::{
    Uuid,
    message::{Consumption, DeadCode, State},
    pattern::Pattern,
    ports::Scope,
    redact::redact,
};
use serde_json::{Map, Value};

use super::{Cursor, Preview, RequestError, reason::reason};

/// What to do with matching rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Finished rows become `pending`.
    Replay,
    /// Dead rows are deleted.
    Discard,
    /// Waiting rows become dead letters.
    Cancel,
    /// Rows of any state are shown.
    List,
    /// Rows of any state are written with their payloads.
    Export,
    /// Dead rows are counted by their reason.
    Group,
}

impl Verb {
    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::Replay => "replay",
            Self::Discard => "discard",
            Self::Cancel => "cancellation",
            Self::List => "list",
            Self::Export => "export",
            Self::Group => "grouping",
        }
    }
}

/// Selects rows. All conditions must hold (contract 11, rules 2 and 3). An empty list is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// One of these states. Empty = `dead`. States that the verb never touches are removed.
    pub states: Vec<State>,
    /// One of these ids. For replay and discard, the id of an expanded parent selects its children.
    pub ids: Vec<Uuid>,
    /// Outbox: the whole topic. Patterns are allowed.
    pub topic: Option<Pattern>,
    /// Outbox: any of these.
    pub topics: Vec<Pattern>,
    /// Outbox: the destination of the row.
    pub destination: Option<String>,
    /// Outbox: the copies for the endpoint with this id.
    pub endpoint: Option<String>,
    /// Outbox: `key`. Inbox: `aggregateId`.
    pub key: Option<String>,
    /// Inbox.
    pub source: Option<String>,
    /// Inbox: any of these.
    pub sources: Vec<String>,
    /// Inbox.
    pub event_type: Option<String>,
    /// Inbox.
    pub consumption: Option<Consumption>,
    /// The code of the error.
    pub code: Option<DeadCode>,
    /// Rows that failed like another one: what its `last_error` has in common with theirs.
    pub error: Option<String>,
    /// The code of that error, by which the database finds those rows.
    pub code_of_error: Option<DeadCode>,
    /// Rows of a group: its `reason`.
    pub reason: Option<String>,
    /// Later than this, in microseconds since 1970.
    pub created_after_us: Option<i64>,
    /// Earlier than this, in microseconds since 1970.
    pub created_before_us: Option<i64>,
}

impl Filter {
    /// Whether there is a condition in addition to the state.
    pub fn is_given(&self) -> bool {
        Self { states: Vec::new(), ..self.clone() } != Self::default()
    }
}

/// A whole request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// The filter.
    pub filter: Filter,
    /// Maximum number of rows, oldest first. For a page, its length.
    pub limit: Option<u64>,
    /// Whether to only count the rows.
    pub dry_run: bool,
    /// For a dry run: the most rows that its [`Preview`] lists one by one.
    pub listed_max: usize,
    /// The result of a dry run. The request then takes no other rows. An export takes that of a discard.
    pub confirm: Option<Preview>,
    /// For an export: whether it may succeed although it lacks content.
    pub allow_incomplete: bool,
    /// For a replay of the inbox: whether to include rows with a body that was never accepted (contract 11, rule 7).
    pub include_rejected: bool,
    /// For a replay of the outbox: the destination that gets the rows instead of that of the filter.
    pub to: Option<String>,
    /// For a cancellation: whether every waiting row is meant.
    pub all: bool,
    /// For a cancellation: whether the rows are deleted too.
    pub delete: bool,
    /// For a page: where to continue.
    pub cursor: Option<Cursor>,
    /// The fields as received, for the log.
    pub(super) given: String,
}

const OUTBOX_FILTERS: [&str; 12] = [
    "state",
    "ids",
    "topic",
    "topics",
    "destination",
    "endpoint",
    "key",
    "code",
    "error",
    "reason",
    "createdAfter",
    "createdBefore",
];
const INBOX_FILTERS: [&str; 12] = [
    "state",
    "ids",
    "source",
    "sources",
    "eventType",
    "aggregateId",
    "consumption",
    "code",
    "error",
    "reason",
    "createdAfter",
    "createdBefore",
];

impl Request {
    /// Names that [`Request::parse`] knows.
    pub fn fields(table: Scope, verb: Verb) -> Vec<&'static str> {
        let filters: &[&str] = if table == Scope::Outbox { &OUTBOX_FILTERS } else { &INBOX_FILTERS };
        let more: &[&str] = match (verb, table) {
            (Verb::List, _) => &["limit", "cursor"],
            (Verb::Group, _) => &["limit"],
            (Verb::Export, _) => &["limit", "confirm", "allowIncomplete"],
            (Verb::Replay, Scope::Inbox) => &["limit", "dryRun", "confirm", "includeRejected"],
            (Verb::Replay, Scope::Outbox) => &["limit", "dryRun", "confirm", "to"],
            (Verb::Cancel, _) => &["limit", "dryRun", "confirm", "all", "delete"],
            (Verb::Discard, _) => &["limit", "dryRun", "confirm"],
        };
        [filters, more].concat()
    }

    /// Reads a request. Null is the same as an absent field, except in `confirm`: a script whose dry run has failed sends
    /// that, and would take all messages.
    ///
    /// # Errors
    /// [`RequestError::Invalid`] with the name of the field, for an unknown one with the nearest known one. That there is a
    /// filter at all is checked when the request is carried out.
    pub fn parse(table: Scope, verb: Verb, fields: &Map<String, Value>) -> Result<Self, RequestError> {
        let known = Self::fields(table, verb);
        // A preview may be far too long for the log, and the text of an error may quote a payload.
        let mut logged = fields.clone();
        logged.remove("confirm");
        logged.entry("error").and_modify(|error| *error = "…".into());
        let mut request = Self { given: Value::Object(logged).to_string(), ..Self::default() };
        for (name, value) in fields {
            if !known.contains(&name.as_str()) {
                return Err(RequestError::Invalid(unknown_field(name, &known)));
            }
            if !value.is_null() || name == "confirm" {
                request
                    .set(table, verb, name, value)
                    .map_err(|problem| RequestError::Invalid(format!("{name}: {problem}")))?;
            }
        }
        // Otherwise one destination would get all copies of a message.
        if request.to.is_some() && request.filter.destination.is_none() {
            return Err(RequestError::Invalid(
                "to: requires destination, the one that the messages have now".to_owned(),
            ));
        }
        if request.all && request.filter.is_given() {
            return Err(RequestError::Invalid("all: must not be set together with a filter".to_owned()));
        }
        if request.dry_run && request.confirm.is_some() {
            return Err(RequestError::Invalid("confirm: must not be set together with dryRun".to_owned()));
        }
        if request.confirm.as_ref().zip(request.limit).is_some_and(|(shown, limit)| shown.count() > limit) {
            return Err(RequestError::Invalid("limit: must be that of the dry run which confirm is from".to_owned()));
        }
        Ok(request)
    }

    fn set(&mut self, table: Scope, verb: Verb, name: &str, value: &Value) -> Result<(), String> {
        let filter = &mut self.filter;
        match name {
            "state" => filter.states = states(table, verb, value)?,
            "ids" => filter.ids = list(value, id)?,
            "topic" => filter.topic = Some(pattern(text(value)?)?),
            "topics" => filter.topics = list(value, pattern)?,
            "destination" if text(value)?.contains('/') => {
                return Err(
                    "must be only the name of a Destination; set endpoint to select one of its endpoints".to_owned()
                );
            }
            "destination" => filter.destination = Some(text(value)?.to_owned()),
            "endpoint" => filter.endpoint = Some(text(value)?.to_owned()),
            "key" | "aggregateId" => filter.key = Some(text(value)?.to_owned()),
            "source" => filter.source = Some(text(value)?.to_owned()),
            "sources" => filter.sources = list(value, |source| Ok(source.to_owned()))?,
            "eventType" => filter.event_type = Some(text(value)?.to_owned()),
            "consumption" => filter.consumption = Some(consumption(text(value)?)?),
            "code" => filter.code = Some(code(text(value)?)?),
            "error" => {
                let error = text(value)?;
                (filter.error, filter.code_of_error) = (Some(reason(&redact(error))), DeadCode::of(error));
            }
            "reason" => filter.reason = Some(group_reason(text(value)?)?),
            "createdAfter" => filter.created_after_us = Some(time_us(text(value)?)?),
            "createdBefore" => filter.created_before_us = Some(time_us(text(value)?)?),
            "limit" => self.limit = Some(limit(verb, value)?),
            "to" => self.to = Some(text(value)?.to_owned()),
            "dryRun" => self.dry_run = yes_or_no(value)?,
            "confirm" => {
                let preview = Preview::parse(text(value)?);
                self.confirm = Some(preview.ok_or("invalid value; use the one that a dry run has returned")?);
            }
            "allowIncomplete" => self.allow_incomplete = yes_or_no(value)?,
            "all" => self.all = yes_or_no(value)?,
            "delete" => self.delete = yes_or_no(value)?,
            "includeRejected" => self.include_rejected = yes_or_no(value)?,
            "cursor" => {
                let cursor = Cursor::parse(table, text(value)?);
                self.cursor = Some(cursor.ok_or("invalid cursor for this table; use the value of `next` of a page")?);
            }
            _ => return Err("unknown field".to_owned()),
        }
        Ok(())
    }

    /// The states to ask for.
    pub(super) fn states(&self) -> Vec<State> {
        if self.filter.states.is_empty() { vec![State::Dead] } else { self.filter.states.clone() }
    }
}

/// The error for an unknown field.
pub(crate) fn unknown_field(name: &str, known: &[&str]) -> String {
    match nearest(name, known.iter().copied()) {
        Some(near) => format!("unknown field {name:?}; did you mean {near:?}?"),
        None => format!("unknown field {name:?}: must be one of {}", known.join(", ")),
    }
}

fn text(value: &Value) -> Result<&str, String> {
    match value {
        Value::String(text) if !text.is_empty() => Ok(text),
        Value::String(_) => Err("must not be empty; remove it instead".to_owned()),
        _ => Err("must be a string".to_owned()),
    }
}

/// A list of strings. An empty one is refused: it could mean no row as well as every row.
fn list<T>(value: &Value, each: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    match value {
        Value::Array(items) if !items.is_empty() => items.iter().map(|item| each(text(item)?)).collect(),
        Value::Array(_) => Err("must not be empty; remove it instead".to_owned()),
        _ => Err("must be a list".to_owned()),
    }
}

/// One state or several. States that the verb never touches are allowed, but ignored.
fn states(table: Scope, verb: Verb, value: &Value) -> Result<Vec<State>, String> {
    let finished = if table == Scope::Outbox { State::Sent } else { State::Processed };
    let words = ["pending", "processing", finished.as_str(), "dead"];
    let state = |word: &str| {
        let known = State::parse(word).filter(|_| words.contains(&word));
        known.ok_or_else(|| format!("unsupported value {word:?}: must be one of {}", words.join(", ")))
    };
    let mut named = match value {
        Value::String(word) => vec![state(word)?],
        several => list(several, state)?,
    };
    let touched: &[State] = match verb {
        Verb::List | Verb::Export => return Ok(named),
        Verb::Group if named == [State::Dead] => return Ok(named),
        Verb::Group => return Err("only dead rows are grouped".to_owned()),
        Verb::Cancel => return Err("only waiting rows are cancelled; remove it".to_owned()),
        Verb::Replay => &[finished, State::Dead],
        Verb::Discard => &[State::Dead],
    };
    if verb == Verb::Discard && named.iter().any(|state| !touched.contains(state)) {
        return Err("only dead rows can be discarded".to_owned());
    }
    named.retain(|state| touched.contains(state));
    if named.is_empty() {
        return Err(format!("pending and processing rows are never moved; use dead or {}", finished.as_str()));
    }
    Ok(named)
}

fn id(text: &str) -> Result<Uuid, String> {
    Uuid::parse_str(text).map_err(|_| format!("invalid UUID {text:?}"))
}

fn pattern(text: &str) -> Result<Pattern, String> {
    Pattern::parse(text).map_err(|error| format!("{text:?}: {error}"))
}

fn consumption(word: &str) -> Result<Consumption, String> {
    match word {
        "push" => Ok(Consumption::Push),
        "pull" => Ok(Consumption::Pull),
        _ => Err(format!("unsupported value {word:?}: must be one of push, pull")),
    }
}

fn code(word: &str) -> Result<DeadCode, String> {
    let known = DeadCode::ALL.map(DeadCode::as_str);
    DeadCode::ALL.into_iter().find(|code| code.as_str() == word).ok_or_else(|| match nearest(word, known) {
        Some(near) => format!("unsupported value {word:?}; did you mean {near:?}?"),
        None => format!("unsupported value {word:?}: must be one of {}", known.join(", ")),
    })
}

fn group_reason(text: &str) -> Result<String, String> {
    let is_valid = text.len() == 16 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_valid
        .then(|| text.to_ascii_lowercase())
        .ok_or_else(|| format!("invalid value {text:?}; use the reason of a group"))
}

fn time_us(text: &str) -> Result<i64, String> {
    let time: jiff::Timestamp = text
        .parse()
        .map_err(|_| format!("invalid time {text:?}; use ISO 8601 with an offset, such as 2026-01-31T08:00:00Z"))?;
    Ok(time.as_microsecond())
}

fn limit(verb: Verb, value: &Value) -> Result<u64, String> {
    let max = if verb == Verb::List { 1_000 } else { u64::MAX };
    let limit = value.as_u64().filter(|limit| (1..=max).contains(limit));
    limit.ok_or_else(|| match verb {
        Verb::List => "must be a whole number from 1 to 1000".to_owned(),
        _ => "must be a whole number above 0".to_owned(),
    })
}

fn yes_or_no(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| "must be true or false".to_owned())
}
