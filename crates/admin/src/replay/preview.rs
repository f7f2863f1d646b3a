//! Says which messages a preview has shown, so that its confirmation takes no others.
//!
//! A [`Preview`] travels with the confirmation as text, so any process can check it, and none stores anything. Each message
//! has a mark, which is a digest of its [`Identity`]. The preview has these marks in one of two forms:
//!
//! | Form | Size | If a message that was shown has changed or is gone |
//! |---|---|---|
//! | [`Listed`] | 11 characters for each message | The others are taken |
//! | [`Summary`] | Some 35 characters | Nothing is taken, because the others can't be recognized |

use std::fmt;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use queuebox_core::{Uuid, ports::history::HistoryRow};
use sha2::{Digest as _, Sha256};

use super::{Request, Verb};

/// What must be equal for a row to count as the one that was shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Identity {
    /// Its id. A waiting message is the same one after another attempt.
    Id,
    /// Its id and how it has ended. A dead letter that was replayed and has died again may have another payload.
    Ending,
}

impl Identity {
    pub fn of(verb: Verb) -> Self {
        if verb == Verb::Cancel { Self::Id } else { Self::Ending }
    }

    fn mark(self, row: &HistoryRow) -> u64 {
        match self {
            Self::Id => mark_of_id(row.id),
            Self::Ending => {
                let digest = Sha256::new()
                    .chain_update(row.id.as_bytes())
                    .chain_update(row.state.as_str())
                    .chain_update(row.scheduled_at_us.to_be_bytes())
                    .chain_update(row.finished_at_us.unwrap_or_default().to_be_bytes())
                    .chain_update(row.last_error.as_deref().unwrap_or_default());
                number(&digest.finalize())
            }
        }
    }

    /// Since when the row has had this identity, in microseconds since 1970.
    pub fn since_us(self, row: &HistoryRow) -> i64 {
        match self {
            Self::Id => row.created_at_us,
            Self::Ending => row.finished_at_us.unwrap_or(row.created_at_us),
        }
    }
}

fn mark_of_id(id: Uuid) -> u64 {
    number(&Sha256::digest(id.as_bytes()))
}

/// Reads the first eight bytes.
fn number(bytes: &[u8]) -> u64 {
    bytes.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// The messages that a dry run has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Preview {
    /// Each of them.
    Listed(Listed),
    /// All of them together.
    Summary(Summary),
}

impl Preview {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Summary::parse(text).map(Self::Summary).or_else(|| Listed::parse(text).map(Self::Listed))
    }

    pub(super) fn count(&self) -> u64 {
        match self {
            Self::Listed(listed) => listed.count(),
            Self::Summary(summary) => summary.count,
        }
    }
}

impl Default for Preview {
    fn default() -> Self {
        Self::Summary(Summary::default())
    }
}

impl fmt::Display for Preview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listed(listed) => listed.fmt(f),
            Self::Summary(summary) => summary.fmt(f),
        }
    }
}

/// The marks of messages, sorted. As text it is `COUNT.MARKS`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listed(Vec<u64>);

impl Listed {
    pub(crate) fn of<'a>(identity: Identity, rows: impl IntoIterator<Item = &'a HistoryRow>) -> Self {
        Self::of_marks(rows.into_iter().map(|row| identity.mark(row)).collect())
    }

    fn of_marks(mut marks: Vec<u64>) -> Self {
        marks.sort_unstable();
        Self(marks)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (count, marks) = text.split_once('.')?;
        let bytes = BASE64.decode(marks).ok()?;
        let is_whole = count.parse::<usize>().ok()?.checked_mul(8)? == bytes.len();
        is_whole.then(|| Self::of_marks(bytes.chunks(8).map(number).collect()))
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Whether the row was shown, or is a copy of a waiting message that was.
    pub(crate) fn covers(&self, identity: Identity, row: &HistoryRow) -> bool {
        self.has(identity.mark(row)) || (identity == Identity::Id && self.shown_original(row).is_some())
    }

    /// The waiting message that was shown, if a worker has since replaced it by copies such as this row.
    pub(crate) fn shown_original(&self, row: &HistoryRow) -> Option<Uuid> {
        row.parent_id.filter(|parent| self.has(mark_of_id(*parent)))
    }

    fn has(&self, mark: u64) -> bool {
        self.0.binary_search(&mark).is_ok()
    }
}

impl fmt::Display for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes: Vec<u8> = self.0.iter().flat_map(|mark| mark.to_be_bytes()).collect();
        write!(f, "{}.{}", self.0.len(), BASE64.encode(bytes))
    }
}

/// Finds the same messages again: they are the first `count` that match and are not newer than `newest_us`. The sum of
/// their marks proves it. As text it is `COUNT.NEWEST.SUM`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of messages.
    pub count: u64,
    /// The latest of their [times](Identity::since_us).
    pub(super) newest_us: i64,
    sum: u64,
}

impl Summary {
    /// The sum begins with a mark of the action, so that the preview of a replay confirms no discard. A discard has no
    /// mark, because an export stands for its preview too.
    fn of_action(verb: Verb, request: &Request) -> Self {
        let action = format!("{} {:?} {}", verb.noun(), request.to, request.delete);
        let sum = if verb == Verb::Discard { 0 } else { number(&Sha256::digest(action)) };
        Self { sum, ..Self::default() }
    }

    pub(crate) fn add(&mut self, identity: Identity, row: &HistoryRow) {
        self.count += 1;
        self.newest_us = self.newest_us.max(identity.since_us(row));
        self.sum = self.sum.wrapping_add(identity.mark(row));
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (count, rest) = text.split_once('.')?;
        let (newest_us, sum) = rest.split_once('.').filter(|(_, sum)| sum.len() == 16)?;
        Some(Self {
            count: count.parse().ok()?,
            newest_us: i64::from_str_radix(newest_us, 16).ok()?,
            sum: u64::from_str_radix(sum, 16).ok()?,
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:x}.{:016x}", self.count, self.newest_us, self.sum)
    }
}

impl serde::Serialize for Summary {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Makes the preview of the rows that it is given.
pub(super) struct Recorder {
    identity: Identity,
    listed_max: usize,
    marks: Vec<u64>,
    summary: Summary,
}

impl Recorder {
    /// The preview of more than `listed_max` rows is a summary.
    pub fn new(verb: Verb, request: &Request, listed_max: usize) -> Self {
        Self { identity: Identity::of(verb), listed_max, marks: Vec::new(), summary: Summary::of_action(verb, request) }
    }

    pub fn add(&mut self, row: &HistoryRow) {
        self.summary.add(self.identity, row);
        if self.marks.len() < self.listed_max {
            self.marks.push(self.identity.mark(row));
        }
    }

    pub fn summary(&self) -> Summary {
        self.summary
    }

    pub fn finish(self) -> Preview {
        if self.marks.len() as u64 == self.summary.count {
            Preview::Listed(Listed::of_marks(self.marks))
        } else {
            Preview::Summary(self.summary)
        }
    }
}
