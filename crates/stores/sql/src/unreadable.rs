//! Rows that cannot be decoded harm only themselves.
//!
//! Tables of applications allow what QueueBox's own do not: NULL anywhere, and bytes that are not text. There are two cases:
//! - The message has a [`Flaw`]. The row is handed on with the reason, and the engine makes it a dead letter.
//! - Its id or version cannot be read, so no settle could name it. It is [`Broken`], and the store makes it a dead letter.

use queuebox_core::{
    Lane, Uuid,
    message::{DeadCode, Payload, Position, RowVersion, unreadable},
    ports::outbox::FoundRow,
    tables::TEXT_MAX,
};

use crate::lengths::is_cut;

/// A column of text as it came from the database.
pub type Text<'r> = Option<&'r [u8]>;

/// A text for users to look at: bytes that are not UTF-8 become U+FFFD.
pub fn lossy(text: Text<'_>) -> Option<String> {
    text.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// A number of an application, whose column may have 64 bits.
pub fn clamped(number: i64) -> i32 {
    i32::try_from(number).unwrap_or(if number < 0 { i32::MIN } else { i32::MAX })
}

/// An id that is stored as text. Other forms of a UUID would not be found again by the form that QueueBox writes.
pub fn hyphenated(text: Text<'_>) -> Option<Uuid> {
    Uuid::try_parse_ascii(text.filter(|text| text.len() == 36)?).ok()
}

/// The first thing that is wrong with a message.
#[derive(Debug, Default)]
pub struct Flaw(Option<String>);

impl Flaw {
    /// Notes that `column` is not as it should be.
    pub fn note(&mut self, column: &str, what: &str) {
        self.0.get_or_insert_with(|| format!("the {column} {what}"));
    }

    /// A text that may be NULL, and that the statement may have cut.
    pub fn text(&mut self, column: &str, text: Text<'_>) -> Option<String> {
        let text = self.utf8(column, text);
        self.uncut(column, text)
    }

    /// A text of any length that may be NULL.
    pub fn utf8(&mut self, column: &str, text: Text<'_>) -> Option<String> {
        match std::str::from_utf8(text?) {
            Ok(text) => Some(text.to_owned()),
            Err(_) => {
                self.note(&column.replace('_', " "), "is not UTF-8 text");
                lossy(text)
            }
        }
    }

    /// Notes a text that the statement has cut. A message must not be sent with a part of it.
    pub(crate) fn uncut(&mut self, column: &str, text: Option<String>) -> Option<String> {
        if text.as_deref().is_some_and(is_cut) {
            self.note(&column.replace('_', " "), &format!("has more than {TEXT_MAX} characters"));
        }
        text
    }

    /// A text that must be there.
    pub fn required(&mut self, column: &str, text: Text<'_>) -> String {
        let text = self.text(column, text);
        self.not_null(column, text)
    }

    pub(crate) fn not_null(&mut self, column: &str, text: Option<String>) -> String {
        text.unwrap_or_else(|| {
            self.note(column, "is NULL");
            String::new()
        })
    }

    pub(crate) fn into_reason(self) -> Option<String> {
        self.0
    }

    /// A key that is not text or is cut counts as none: its queue could not be asked for, so the row is read by its id.
    pub fn key(&mut self, text: Text<'_>) -> Option<String> {
        let key = std::str::from_utf8(text?).inspect_err(|_| self.note("key", "is not UTF-8 text")).ok()?;
        self.uncut("key", Some(key.to_owned())).filter(|key| !key.is_empty() && !is_cut(key))
    }

    /// The payload (`None` = NULL), unless something is wrong with the other columns.
    pub(crate) fn payload(self, payload: Option<Payload>) -> Payload {
        self.0.map_or_else(|| payload.unwrap_or(Payload::Null), Payload::Unreadable)
    }
}

/// A pending row whose id or version cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// Its id as text.
    pub id: Option<String>,
    /// What is wrong.
    pub reason: String,
}

impl Broken {
    /// A row whose id is `text`, which is not a UUID.
    pub fn id(text: Text<'_>) -> Self {
        let id = lossy(text);
        let reason = match &id {
            Some(id) => format!("the id {id:?} is not a UUID with hyphens"),
            None => "the id is NULL".to_owned(),
        };
        Self { id, reason }
    }

    /// `last_error` of its dead letter.
    pub fn error(&self) -> String {
        DeadCode::Refused.because(&unreadable(&self.reason))
    }
}

/// What every read takes of an outbox row, as it came.
#[derive(Debug)]
pub struct FoundCells<'r> {
    pub id: Result<Uuid, Broken>,
    pub sequence: Option<i64>,
    pub lane: Option<i64>,
    pub topic: Text<'r>,
    pub key: Text<'r>,
    pub destination: Text<'r>,
    pub parent_id: Option<Uuid>,
    pub attempt: Option<i32>,
    pub crashes: Option<i32>,
    pub scheduled_at: Option<i64>,
    pub is_scheduled: Option<bool>,
    pub due_in_us: Option<i64>,
}

impl FoundCells<'_> {
    /// The row, and what is wrong with its message so far.
    pub fn decode(self) -> Result<(FoundRow, Flaw), Broken> {
        let id = self.id?;
        let null = |column: &str| Broken { id: Some(id.to_string()), reason: format!("{column} is NULL") };
        let mut flaw = Flaw::default();
        let row = FoundRow {
            position: Position { sequence: self.sequence.ok_or_else(|| null("sequence"))?, id },
            version: RowVersion {
                attempt: self.attempt.ok_or_else(|| null("attempt"))?,
                scheduled_at: self.scheduled_at.ok_or_else(|| null("scheduled_at"))?,
                claimed: false,
            },
            lane: self.lane.and_then(|lane| Lane::try_from(lane).ok()).unwrap_or_default(),
            topic: flaw.required("topic", self.topic),
            key: flaw.key(self.key),
            destination: flaw.text("destination", self.destination),
            parent_id: self.parent_id,
            crashes: self.crashes.ok_or_else(|| null("crashes"))?,
            is_scheduled: self.is_scheduled.ok_or_else(|| null("created_at"))?,
            due_in_us: self.due_in_us.unwrap_or_default(),
            is_large: false,
        };
        Ok((row, flaw))
    }
}
