//! Refuses a webhook whose expressions have ended workers several times.
//!
//! Nothing shows that a webhook comes again, and a mark for each one would double the writes. But filling the memory
//! takes far longer than a write. So a body is marked when the process begins to grow during its expressions, and the
//! mark is removed after them. A mark that is still there shows a crash, and each further try is counted beforehand.
//!
//! Workers share the marks of a source. One that overwrites them by accident only delays the count.

use std::{pin::pin, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::{
    SourceIntake,
    crashes::{CRASHES_MAX, MARK_LASTS_US, too_many_crashes},
};
use crate::{inbox::attributes::digest, memory::GROWS};

/// Marks of other workers are read this often, while webhooks come.
const READ_EVERY: Duration = Duration::from_secs(1);

/// Time limit for the database. If it fails, nothing is counted.
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// This many fit into the position of a source.
const MARKS_MAX: usize = 6;

/// A body during whose expressions workers have ended.
#[derive(Debug, Clone)]
struct Mark {
    /// The end of its digest.
    body: String,
    crashes: u32,
    at_us: i64,
}

impl Mark {
    fn parse(text: &str) -> Option<Self> {
        let [body, crashes, at_us] = *text.split(':').collect::<Vec<_>>() else { return None };
        Some(Self { body: body.to_owned(), crashes: crashes.parse().ok()?, at_us: at_us.parse().ok()? })
    }

    fn text(&self) -> String {
        format!("{}:{}:{}", self.body, self.crashes, self.at_us)
    }
}

/// What a source knows of its marks.
#[derive(Debug, Default)]
pub(super) struct WebhookMarks {
    known: Mutex<Vec<Mark>>,
    read_at: Mutex<Option<Instant>>,
    /// Held from reading the marks until they are saved.
    changing: tokio::sync::Mutex<()>,
    /// Marked bodies take turns, so that a try in progress is not counted as a crash.
    turn: tokio::sync::Mutex<()>,
}

fn short_digest(body: &[u8]) -> String {
    let mut digest = digest(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body));
    digest.split_off(digest.len() - 16)
}

fn crashes_of(marks: &[Mark], body: &str) -> u32 {
    marks.iter().find(|mark| mark.body == body).map_or(0, |mark| mark.crashes)
}

impl SourceIntake {
    /// Runs `preparing`, which evaluates the expressions for a webhook, unless `body` has crashed too many workers.
    /// The error says so.
    pub(super) async fn unless_crashing<T>(
        &self,
        body: &[u8],
        preparing: impl Future<Output = T>,
    ) -> Result<T, String> {
        if !self.evaluates {
            return Ok(preparing.await);
        }
        if let Some(marked) = Box::pin(self.marked(body)).await {
            let _turn = self.webhook_marks.turn.lock().await;
            let crashes = self.change_mark(&marked, |crashes| CRASHES_MAX.min(crashes + 1)).await;
            if crashes >= CRASHES_MAX {
                return Err(too_many_crashes(crashes));
            }
            let prepared = preparing.await;
            self.change_mark(&marked, |_| 0).await;
            return Ok(prepared);
        }
        let grows = CancellationToken::new();
        let mut preparing = pin!(GROWS.scope(grows.clone(), preparing));
        tokio::select! {
            biased;
            () = grows.cancelled() => {}
            prepared = &mut preparing => return Ok(prepared),
        }
        let marked = short_digest(body);
        let (_, prepared) = tokio::join!(self.change_mark(&marked, |crashes| crashes.max(1)), preparing);
        self.change_mark(&marked, |_| 0).await;
        Ok(prepared)
    }

    /// The short digest of `body`, if it has a mark.
    async fn marked(&self, body: &[u8]) -> Option<String> {
        let is_due = {
            let mut read_at = self.webhook_marks.read_at.lock();
            read_at.take_if(|at| at.elapsed() >= READ_EVERY);
            let is_due = read_at.is_none();
            read_at.get_or_insert_with(Instant::now);
            is_due
        };
        if is_due && let Ok(Some(marks)) = timeout(ANSWER_MAX, self.read_marks()).await {
            *self.webhook_marks.known.lock() = marks;
        }
        let known = self.webhook_marks.known.lock().clone();
        (!known.is_empty()).then(|| short_digest(body)).filter(|body| crashes_of(&known, body) > 0)
    }

    async fn read_marks(&self) -> Option<Vec<Mark>> {
        let saved = self.parts.admissions.inbox().record(self.record_of_marks()).await.ok()?.unwrap_or_default();
        let is_recent = |mark: &Mark| self.parts.ids.now_us().saturating_sub(mark.at_us) < MARK_LASTS_US;
        Some(saved.split(' ').filter_map(Mark::parse).filter(is_recent).collect())
    }

    /// Saves the crashes that count if the process ends now, and returns those so far.
    async fn change_mark(&self, body: &str, change: impl FnOnce(u32) -> u32) -> u32 {
        let changing = async {
            let _changing = self.webhook_marks.changing.lock().await;
            let mut marks = self.read_marks().await?;
            let before = crashes_of(&marks, body);
            let crashes = change(before);
            if crashes != before {
                marks.retain(|mark| mark.body != body);
                let mark = Mark { body: body.to_owned(), crashes, at_us: self.parts.ids.now_us() };
                marks.extend((crashes > 0).then_some(mark));
                marks.drain(..marks.len().saturating_sub(MARKS_MAX));
                self.save_mark(&marks.iter().map(Mark::text).collect::<Vec<_>>().join(" ")).await;
            }
            Some(before)
        };
        timeout(ANSWER_MAX, Box::pin(changing)).await.ok().flatten().unwrap_or(0)
    }
}
