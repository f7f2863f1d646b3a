//! Writes messages as JSON Lines, oldest first. It holds one large payload at a time, however many there are.

use std::{sync::Arc, vec};

use futures::{Stream, stream};
use queuebox_api::checked::Relay;
use queuebox_core::{
    Uuid,
    message::State,
    ports::{MessageHistory, Scope, history::HistoryRow},
    redact::redact,
    terminal::json_line,
};
use queuebox_engine::memory::MemoryLimit;

use super::{
    Caller, Entry, Identity, Lack, Listed, Request, RequestError, Summary, Verb,
    matching::Matcher,
    pages::Pages,
    routing::Rerouting,
    walk::{add_copies, shown_rows},
};
use crate::read_ahead::ReadAhead;

/// What to export.
pub struct Export {
    /// The database.
    pub history: Arc<dyn MessageHistory>,
    /// Its routes and limits.
    pub relay: Arc<Relay>,
    /// The table.
    pub table: Scope,
    /// Filter and limit.
    pub request: Request,
    /// False where `admin.showPayloads` hides them.
    pub with_payloads: bool,
}

/// One message of an export.
pub struct Line {
    /// The id of the message.
    pub id: Uuid,
    /// Its JSON, with a line break.
    pub text: String,
    /// Why the text has `omitted` instead of some of the content, if it has.
    pub lack: Option<Lack>,
    /// Lets a discard with the same filter take the dead letters up to this line, and no others.
    pub exported: Summary,
}

struct Scan {
    export: Export,
    page: vec::IntoIter<HistoryRow>,
    ahead: ReadAhead,
    /// `None` until the first line is asked for.
    pages: Option<Pages>,
    /// The preview that the request confirms. It is read together with the first line.
    shown: Option<Listed>,
    written: u64,
    exported: Summary,
}

impl Export {
    /// One line for each message that matches. The stream ends after an error.
    pub fn lines(self, caller: &Caller) -> impl Stream<Item = Result<Line, RequestError>> + Send + use<> {
        let table = self.table.as_str();
        tracing::info!(caller = redact(&caller.0), filter = redact(&self.request.given), "export of the {table}");
        let scan = Scan {
            export: self,
            page: Vec::new().into_iter(),
            ahead: ReadAhead::default(),
            pages: None,
            shown: None,
            written: 0,
            exported: Summary::default(),
        };
        stream::try_unfold(scan, |mut scan| async move { Ok(scan.next().await?.map(|line| (line, scan))) })
    }
}

impl Scan {
    async fn next(&mut self) -> Result<Option<Line>, RequestError> {
        let Export { history, relay, table, request, with_payloads } = &self.export;
        let (matcher, states) = (Matcher { filter: &request.filter, routes: &relay.routes }, request.states());
        let pages = match &mut self.pages {
            Some(pages) => pages,
            None => {
                self.shown = shown_rows(history.as_ref(), &relay.routes, *table, request, Verb::Discard).await?;
                let mut filter = matcher.in_database(states.clone());
                add_copies(history.as_ref(), *table, &mut filter.ids).await?;
                self.pages.insert(Pages::new(*table, filter, false))
            }
        };
        let mut rerouting = Rerouting::new(&relay.routes);
        while self.written < request.limit.unwrap_or(u64::MAX) {
            let Some(row) = self.page.next() else {
                let Some(rows) = pages.next(history.as_ref()).await? else { break };
                self.page = rows.into_iter();
                continue;
            };
            let is_shown = self.shown.as_ref().is_none_or(|shown| shown.covers(Identity::Ending, &row));
            if !is_shown || !matcher.matches_list(history.as_ref(), &mut rerouting, &row).await? {
                continue;
            }
            let payload_max = if *with_payloads { MemoryLimit::current().shown_max() } else { 0 };
            if !self.ahead.was_asked_for(row.id) {
                let next = self.page.as_slice().iter().filter(|row| matcher.matches(row)).map(|row| row.id);
                self.ahead =
                    ReadAhead::read(history.as_ref(), *table, [row.id].into_iter().chain(next), payload_max).await;
            }
            // It may have been replayed or deleted since its page was read.
            let entry = if let Some(entry) = self.ahead.take(row.id) {
                Some(Entry::small(entry, !*with_payloads))
            } else if *with_payloads {
                Entry::read(history.as_ref(), *table, row.id, payload_max).await?
            } else {
                Entry::read_without_payload(history.as_ref(), *table, row.id).await?
            };
            let Some(entry) = entry.filter(|entry| states.contains(&entry.entry.row.state)) else { continue };
            let entry = entry.with_max_attempts(relay);
            self.written += 1;
            // An export also has the rows that a replay would send to the destination of its filter. A discard leaves those.
            if entry.entry.row.state == State::Dead && matcher.matches(&entry.entry.row) {
                self.exported.add(Identity::Ending, &entry.entry.row);
            }
            let json = serde_json::to_string(&entry);
            let json = json.map_err(|error| RequestError::Invalid(format!("{}: {error}", row.id)))?;
            return Ok(Some(Line { id: row.id, text: json_line(&json), lack: entry.lack(), exported: self.exported }));
        }
        Ok(None)
    }
}
