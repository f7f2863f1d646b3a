//! Scans rows, oldest first, page by page (contract 11, rules 4 to 7).

use std::{
    collections::{BTreeSet, HashSet},
    time::Duration,
};

use queuebox_api::checked::Route;
use queuebox_core::{
    Fault, Uuid,
    message::{DeadCode, State},
    ports::{
        MessageHistory, Scope,
        history::{Direction, HistoryFilter, HistoryRow},
    },
    redact::redact,
};
use queuebox_engine::inbox::intake::WebhookReplay;

use super::{
    BATCH, Effects, Request, RequestError, Verb,
    binding::{Binding, Differences},
    cancelling::{NotStopped, cancel_rows, copies_for, has_failed, outlast_reads},
    is_stopped,
    keys::{Keys, StillHeld},
    matching::Matcher,
    pages::Pages,
    preview::{Identity, Listed, Preview, Recorder, Summary},
    requeue::Requeue,
    routing::{
        Rerouting, can_have_copy, has_stopped_code, is_expired_holder, is_stranded_copy, redirections,
        without_evaluation,
    },
    webhooks::{WebhookCounts, is_refused_webhook},
};

/// Maximum number of ids that a dry run shows.
const SAMPLE: usize = 10;
/// Time within which a worker's statement has usually committed.
const COMMIT_TIME: Duration = Duration::from_secs(1);

/// Who sent the request, for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller(pub String);

/// Receives the number of rows that are done so far, or that a dry run has found.
pub type Progress<'a> = &'a (dyn Fn(u64) + Send + Sync);

/// The result of a dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DryRun {
    /// Number of rows that would be moved or deleted.
    pub matched: u64,
    /// Number of different keys among them. Rows without a key don't count.
    pub keys: u64,
    /// Their first ids.
    pub sample: Vec<Uuid>,
    /// Lets a request take these rows and no others.
    pub preview: Preview,
    /// What is special about some of them.
    pub effects: Effects,
}

/// The result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// What was requested.
    pub verb: Verb,
    /// Number of rows that were moved or deleted.
    pub done: u64,
    /// Of a dry run.
    pub dry_run: Option<DryRun>,
    /// Inbox rows that matched but were not moved, since `includeRejected` was not set.
    pub left_rejected: u64,
    /// Inbox rows that matched but were not moved, since their handler may have saved its writes.
    pub maybe_saved: u64,
    /// The first of them.
    pub maybe_saved_sample: Vec<Uuid>,
    /// Outbox rows that matched but were not moved, since no route leads them to `to` or to the filter's destination.
    pub without_route: u64,
    /// The first values of `destination` and `to` with which a replay would send those.
    pub redirections: BTreeSet<(String, String)>,
    /// [Stopped](DeadCode::STOPPED) messages that matched but were not moved, since neither their code nor their id was named.
    pub skipped: u64,
    /// The keys that those messages hold.
    pub held_keys: Option<StillHeld>,
    /// What became of refused webhooks. Those that are stored now count in `done` too.
    pub webhooks: WebhookCounts,
    /// What a cancellation has left.
    pub not_stopped: NotStopped,
    /// Of a request that confirms a preview.
    pub differences: Differences,
}

impl Outcome {
    /// The response that the contract defines: `{"moved":n}`, `{"discarded":n}` or `{"cancelled":n}`, with more fields after a dry run.
    pub fn to_json(&self) -> serde_json::Value {
        let word = match self.verb {
            Verb::Discard => "discarded",
            Verb::Cancel => "cancelled",
            _ => "moved",
        };
        let mut answer = serde_json::json!({ word: self.done });
        if let (Some(answer), Some(dry_run)) = (answer.as_object_mut(), &self.dry_run) {
            answer.insert("matched".to_owned(), dry_run.matched.into());
            answer.insert("keys".to_owned(), dry_run.keys.into());
            answer.insert("sample".to_owned(), dry_run.sample.iter().map(Uuid::to_string).collect());
            answer.insert("confirm".to_owned(), dry_run.preview.to_string().into());
        }
        if self.differences.not_shown > 0 {
            answer["notShown"] = self.differences.not_shown.into();
        }
        if self.differences.changed_or_gone > 0 {
            answer["changedOrGone"] = self.differences.changed_or_gone.into();
        }
        if let Some(answer) = answer.as_object_mut().filter(|_| self.without_route > 0) {
            answer.insert("withoutRoute".to_owned(), self.without_route.into());
        }
        if let Some(answer) = answer.as_object_mut().filter(|_| self.skipped > 0) {
            answer.insert("skipped".to_owned(), self.skipped.into());
        }
        if self.maybe_saved > 0 {
            answer["maybeSaved"] = self.maybe_saved.into();
        }
        if let Some(held_keys) = &self.held_keys {
            answer["heldKeys"] = serde_json::json!(held_keys);
        }
        if let Some(answer) = answer.as_object_mut().filter(|_| self.webhooks != WebhookCounts::default()) {
            answer.insert("webhooks".to_owned(), serde_json::json!(self.webhooks));
        }
        if let Some(answer) = answer.as_object_mut().filter(|_| self.not_stopped != NotStopped::default()) {
            answer.insert("notStopped".to_owned(), serde_json::json!(self.not_stopped));
        }
        answer
    }
}

/// Moves finished rows back to `pending`, in batches of at most 1,000, each its own transaction. Refused webhooks
/// are received again through `webhooks` instead.
///
/// # Errors
/// No filter, an outdated preview, or the database failed; batches before that are committed. Dropping the future ends the walk between two
/// batches.
pub async fn replay(
    history: &dyn MessageHistory,
    routes: &[Route],
    webhooks: &WebhookReplay,
    table: Scope,
    request: &Request,
    caller: &Caller,
    progress: Progress<'_>,
) -> Result<Outcome, RequestError> {
    let walk = Walk { webhooks: Some(webhooks), ..Walk::new(history, routes, table, request, Verb::Replay) };
    walk.run(caller, progress).await
}

/// Deletes dead rows, as [`replay`] moves them.
///
/// # Errors
/// As of [`replay`].
pub async fn discard(
    history: &dyn MessageHistory,
    routes: &[Route],
    table: Scope,
    request: &Request,
    caller: &Caller,
    progress: Progress<'_>,
) -> Result<Outcome, RequestError> {
    Walk::new(history, routes, table, request, Verb::Discard).run(caller, progress).await
}

/// Makes dead letters of waiting rows, as [`replay`] moves them. When it returns, no attempt of them starts any more.
///
/// # Errors
/// As of [`replay`].
pub async fn cancel_matching(
    history: &dyn MessageHistory,
    routes: &[Route],
    table: Scope,
    request: &Request,
    caller: &Caller,
    progress: Progress<'_>,
) -> Result<Outcome, RequestError> {
    Walk::new(history, routes, table, request, Verb::Cancel).run(caller, progress).await
}

/// The rows of the preview that `request` confirms, if it does. `verb` is that of the preview.
pub(super) async fn shown_rows(
    history: &dyn MessageHistory,
    routes: &[Route],
    table: Scope,
    request: &Request,
    verb: Verb,
) -> Result<Option<Listed>, RequestError> {
    let summary = match &request.confirm {
        None => return Ok(None),
        Some(Preview::Listed(listed)) => return Ok(Some(listed.clone())),
        Some(Preview::Summary(summary)) => *summary,
    };
    let extent = Extent { limit: summary.count, until_us: summary.newest_us, listed_max: usize::MAX };
    let (found, found_summary) = Walk::new(history, routes, table, request, verb).count(extent, &|_| {}).await?;
    match found.preview {
        Preview::Listed(listed) if found_summary == summary => Ok(Some(listed)),
        _ if verb == Verb::Cancel => Err(RequestError::Outdated(
            "Look at a new preview. If workers are delivering these messages, pause their destination first.",
        )),
        _ => Err(RequestError::Outdated("Look at a new preview.")),
    }
}

/// Which of the matching rows a count takes.
#[derive(Clone, Copy)]
struct Extent {
    limit: u64,
    /// Leaves out the rows with a later [time](Identity::since_us).
    until_us: i64,
    listed_max: usize,
}

struct Walk<'a> {
    history: &'a dyn MessageHistory,
    matcher: Matcher<'a>,
    rerouting: Rerouting<'a>,
    table: Scope,
    request: &'a Request,
    verb: Verb,
    states: Vec<State>,
    left_rejected: u64,
    maybe_saved: u64,
    maybe_saved_sample: Vec<Uuid>,
    without_route: u64,
    redirections: BTreeSet<(String, String)>,
    skipped: u64,
    held_keys: Keys,
    /// Only a replay has this.
    webhooks: Option<&'a WebhookReplay>,
    webhook_counts: WebhookCounts,
    not_stopped: NotStopped,
    /// Only a request that confirms a preview has this.
    binding: Option<Binding>,
}

impl<'a> Walk<'a> {
    fn new(
        history: &'a dyn MessageHistory,
        routes: &'a [Route],
        table: Scope,
        request: &'a Request,
        verb: Verb,
    ) -> Self {
        let matcher = Matcher { filter: &request.filter, routes };
        let mut states = request.states();
        // Normalizes whatever the caller put into the filter.
        states.retain(|state| match verb {
            Verb::Discard => *state == State::Dead,
            _ => !matches!(state, State::Pending | State::Processing),
        });
        if verb == Verb::Cancel {
            states = vec![State::Pending, State::Processing, State::Dead];
        }
        Self {
            history,
            matcher,
            rerouting: Rerouting::new(routes),
            table,
            request,
            verb,
            states,
            left_rejected: 0,
            maybe_saved: 0,
            maybe_saved_sample: Vec::new(),
            without_route: 0,
            redirections: BTreeSet::new(),
            skipped: 0,
            held_keys: Keys::default(),
            webhooks: None,
            webhook_counts: WebhookCounts::default(),
            not_stopped: NotStopped::default(),
            binding: None,
        }
    }

    async fn run(mut self, caller: &Caller, progress: Progress<'_>) -> Result<Outcome, RequestError> {
        if !self.request.filter.is_given() && !self.request.all {
            return Err(RequestError::NoFilter(self.verb));
        }
        if let Some(to) = &self.request.to
            && !self.matcher.routes.iter().any(|route| route.destinations.contains(to))
        {
            return Err(RequestError::Invalid(format!("to: no route names the destination {to:?}")));
        }
        let shown = shown_rows(self.history, self.matcher.routes, self.table, self.request, self.verb).await?;
        self.binding = shown.map(|shown| Binding::new(shown, Identity::of(self.verb)));
        let mut journal = Journal { what: self.words(), caller, filter: self.given(), done: 0 };
        let mut dry_run = None;
        if !self.states.is_empty() {
            let result = if self.request.dry_run {
                self.dry_run(progress).await.map(|found| dry_run = Some(found))
            } else {
                self.act(&mut journal.done, caller, progress).await
            };
            result.map_err(|fault| RequestError::Database { done: journal.done, fault: Box::new(fault) })?;
        }
        let WebhookCounts { repeats, filtered, refused, .. } = self.webhook_counts;
        let handled = journal.done + repeats + filtered + refused;
        let differences = self.binding.as_ref().map(|it| it.differences(handled, self.limit())).unwrap_or_default();
        Ok(Outcome {
            verb: self.verb,
            differences,
            done: journal.done,
            dry_run,
            left_rejected: self.left_rejected,
            maybe_saved: self.maybe_saved,
            maybe_saved_sample: self.maybe_saved_sample,
            without_route: self.without_route,
            redirections: self.redirections,
            skipped: self.skipped,
            held_keys: StillHeld::of(self.held_keys),
            webhooks: self.webhook_counts,
            not_stopped: self.not_stopped,
        })
    }

    fn words(&self) -> String {
        let dry = if self.request.dry_run { ", dry run" } else { "" };
        let table = if self.table == Scope::Outbox { "outbox" } else { "inbox" };
        format!("{} of the {table}{dry}", self.verb.noun())
    }

    fn given(&self) -> String {
        let given = &self.request.given;
        if given.is_empty() { format!("{:?}", self.request.filter) } else { given.clone() }
    }

    fn limit(&self) -> u64 {
        self.request.limit.unwrap_or(u64::MAX)
    }

    async fn act(&mut self, done: &mut u64, caller: &Caller, progress: Progress<'_>) -> Result<(), Fault> {
        self.pass(done, caller, progress).await?;
        if (self.verb, self.table) == (Verb::Cancel, Scope::Outbox) {
            let first = std::mem::take(&mut self.not_stopped);
            // A worker may have made copies of a row between reading and cancelling it. Copies have no copies.
            self.pass(done, caller, progress).await?;
            // The second pass sees neither a row that is copied while it runs, nor those copies.
            self.not_stopped.without_copies = self.not_stopped.without_copies.max(first.without_copies);
            outlast_reads().await;
        }
        Ok(())
    }

    async fn pass(&mut self, done: &mut u64, caller: &Caller, progress: Progress<'_>) -> Result<(), Fault> {
        let (mut pages, limit) = (self.pages().await?, self.limit());
        let mut requeue = Requeue::new(self.history, self.matcher, self.request.to.as_deref());
        // A preview has applied the limit already.
        let done_max = if self.binding.is_some() { u64::MAX } else { limit };
        // The copies that were made since a preview may be on any page.
        let reads_all = self.binding.is_some() && self.verb == Verb::Cancel;
        if let Some(binding) = &mut self.binding {
            binding.begin_pass();
        }
        while let Some(mut rows) = self.next(&mut pages).await? {
            if let Some(binding) = &mut self.binding {
                binding.keep_shown(&mut rows);
            }
            let mut rest = rows.as_slice();
            while !rest.is_empty() && *done < done_max {
                let take = usize::try_from(done_max - *done).unwrap_or(usize::MAX).min(rest.len());
                let (batch, behind) = rest.split_at(take);
                rest = behind;
                let ids: Vec<Uuid> = batch.iter().map(|row| row.id).collect();
                match (self.verb, self.table) {
                    (Verb::Discard, _) => *done += self.history.discard(self.table, &ids).await?.len() as u64,
                    (Verb::Cancel, _) => *done += self.cancel(batch, ids, caller).await?,
                    (_, Scope::Inbox) => self.replay_inbox(batch, done).await?,
                    (_, Scope::Outbox) => requeue.run(batch, &self.rerouting, &self.states, done).await?,
                }
                progress(*done);
            }
            if *done >= limit && !reads_all {
                break;
            }
        }
        Ok(())
    }

    async fn replay_inbox(&mut self, rows: &[HistoryRow], done: &mut u64) -> Result<(), Fault> {
        for run in rows.chunk_by(|one, next| !is_refused_webhook(one) && !is_refused_webhook(next)) {
            *done += match (run, self.webhooks) {
                ([row], Some(webhooks)) if is_refused_webhook(row) => {
                    let includes_rejected = self.request.include_rejected;
                    u64::from(self.webhook_counts.replay(self.history, webhooks, row.id, includes_rejected).await?)
                }
                _ => {
                    let ids: Vec<Uuid> = run.iter().map(|row| row.id).collect();
                    self.history.requeue(Scope::Inbox, &ids, &self.states).await?.len() as u64
                }
            };
        }
        Ok(())
    }

    async fn cancel(&mut self, rows: &[HistoryRow], mut ids: Vec<Uuid>, caller: &Caller) -> Result<u64, Fault> {
        if let Some(destination) = self.matcher.destination() {
            let rows = rows.iter().map(|row| (row, self.rerouting.routed_to(row))).collect();
            ids = copies_for(self.history, destination, rows).await?;
        }
        let cancelled = cancel_rows(self.history, self.table, &ids, self.request.delete, caller).await?;
        Ok(self.binding.as_mut().map_or(cancelled.len() as u64, |binding| binding.count_cancelled(rows, &cancelled)))
    }

    async fn dry_run(&mut self, progress: Progress<'_>) -> Result<DryRun, Fault> {
        let extent = Extent { limit: self.limit(), until_us: i64::MAX, listed_max: self.request.listed_max };
        let began_us = jiff::Timestamp::now().as_microsecond();
        let (found, summary) = self.count(extent, progress).await?;
        let age_us = began_us.abs_diff(summary.newest_us);
        if matches!(found.preview, Preview::Listed(_)) || Duration::from_micros(age_us) > COMMIT_TIME {
            return Ok(found);
        }
        // More rows may be arriving. One that is older than the newest but not yet committed would outdate the summary at once.
        tokio::time::sleep(COMMIT_TIME).await;
        *self = Self::new(self.history, self.matcher.routes, self.table, self.request, self.verb);
        Ok(self.count(Extent { until_us: summary.newest_us, ..extent }, progress).await?.0)
    }

    async fn count(&mut self, extent: Extent, progress: Progress<'_>) -> Result<(DryRun, Summary), Fault> {
        let (mut pages, identity) = (self.pages().await?, Identity::of(self.verb));
        let (mut found, mut keys) = (DryRun::default(), Keys::default());
        let mut recorder = Recorder::new(self.verb, self.request, extent.listed_max);
        'pages: while let Some(rows) = self.next(&mut pages).await? {
            progress(found.matched);
            for row in rows {
                if found.matched >= extent.limit {
                    break 'pages;
                }
                if (self.verb == Verb::Replay && row.is_copied()) || identity.since_us(&row) > extent.until_us {
                    continue;
                }
                found.matched += 1;
                keys.add(&row);
                found.effects.add(&row, self.matcher.routes);
                found.effects.rerouted += u64::from(self.verb == Verb::Replay && !self.matcher.matches(&row));
                recorder.add(&row);
                if found.sample.len() < SAMPLE {
                    found.sample.push(row.id);
                }
            }
        }
        let summary = recorder.summary();
        Ok((DryRun { keys: keys.count(), preview: recorder.finish(), ..found }, summary))
    }

    async fn pages(&self) -> Result<Pages, Fault> {
        let mut filter = self.matcher.in_database(self.states.clone());
        filter.includes_locked = self.verb == Verb::Cancel;
        if let Some(endpoint) = &mut filter.endpoint {
            // A cancellation counts the messages that it cannot stop.
            endpoint.includes_uncopied = self.verb == Verb::Cancel;
        }
        add_copies(self.history, self.table, &mut filter.ids).await?;
        Ok(Pages::new(self.table, filter, self.verb == Verb::Replay))
    }

    /// The next page of selected rows, or `None` at the end.
    async fn next(&mut self, pages: &mut Pages) -> Result<Option<Vec<HistoryRow>>, Fault> {
        let Some(mut rows) = pages.next(self.history).await? else { return Ok(None) };
        rows.retain(|row| !row.is_erased());
        if self.verb == Verb::Cancel {
            rows.retain(|row| row.state != State::Dead || !is_stopped(row, self.matcher.routes));
        }
        if self.verb == Verb::Replay && self.table == Scope::Outbox {
            rows.retain(|row| self.matcher.matches_columns(row));
            self.rerouting.evaluate(self.history, &rows).await?;
        } else if self.verb == Verb::Cancel && self.matcher.destination().is_some() {
            let is_undecided = |row: &&HistoryRow| without_evaluation(row, self.matcher.routes).is_empty();
            let undecided: Vec<_> =
                rows.iter().filter(is_undecided).filter(|row| self.matcher.matches_columns(row)).cloned().collect();
            self.rerouting.evaluate(self.history, &undecided).await?;
        }
        let mut taken = Vec::new();
        for row in rows {
            if self.verb == Verb::Cancel && self.matcher.may_match_once_copied(&row) {
                self.not_stopped.without_copies += 1;
            }
            match self.why_left(&row) {
                Some(reason) => self.count_left(reason, &row),
                None => taken.push(row),
            }
        }
        Ok(Some(taken))
    }

    /// The first reason for which the request leaves a row as it is.
    fn why_left(&self, row: &HistoryRow) -> Option<LeftBecause> {
        let Self { matcher, request, .. } = self;
        let routed_to = self.rerouting.routed_to(row);
        let follows_routes = self.verb == Verb::Replay && request.to.is_none();
        let matches = match self.verb {
            Verb::Cancel => matcher.matches_waiting(row, routed_to),
            _ if follows_routes => matcher.matches_replay(row, routed_to),
            _ => matcher.matches(row),
        };
        if !matches {
            let has_lost_route = follows_routes && !row.is_copied() && matcher.matches(row);
            return Some(if has_lost_route { LeftBecause::NoRoute } else { LeftBecause::NoMatch });
        }
        if self.verb == Verb::Cancel && has_failed(row) {
            return Some(LeftBecause::Failed);
        }
        if self.verb == Verb::Replay && row.state == State::Dead {
            let is_rejected =
                self.table == Scope::Inbox && matches!(row.code(), Some(DeadCode::NotJson | DeadCode::Rejected));
            if is_rejected && !request.include_rejected {
                return Some(LeftBecause::Rejected);
            }
            let has_ended_transaction = row.last_error.as_deref().is_some_and(|it| it.contains(ENDED_TRANSACTION));
            if has_ended_transaction && row.code() == Some(DeadCode::Handler) && request.filter.ids.is_empty() {
                return Some(LeftBecause::MaybeSaved);
            }
            if has_stopped_code(row) && request.filter.code.is_none() && request.filter.ids.is_empty() {
                return Some(LeftBecause::Stopped);
            }
        }
        let lacks_route = match &request.to {
            Some(to) => !can_have_copy(row, matcher.routes, to),
            None => follows_routes && is_stranded_copy(row, matcher.routes),
        };
        lacks_route.then_some(LeftBecause::NoRoute)
    }

    fn count_left(&mut self, reason: LeftBecause, row: &HistoryRow) {
        match reason {
            LeftBecause::NoMatch => {}
            LeftBecause::NoRoute => {
                self.without_route += 1;
                let room = SAMPLE.saturating_sub(self.redirections.len());
                self.redirections.extend(redirections(row, self.matcher.routes).take(room));
            }
            LeftBecause::Failed => self.not_stopped.dead_letters += 1,
            LeftBecause::Rejected => self.left_rejected += 1,
            LeftBecause::MaybeSaved => {
                self.maybe_saved += 1;
                self.maybe_saved_sample.extend((self.maybe_saved_sample.len() < SAMPLE).then_some(row.id));
            }
            LeftBecause::Stopped => {
                self.skipped += 1;
                if is_expired_holder(row, self.matcher.routes) {
                    self.held_keys.add(row);
                }
            }
        }
    }
}

/// All client libraries store these words in `last_error`, also those of earlier releases.
pub(crate) const ENDED_TRANSACTION: &str = "ended the worker's transaction";

enum LeftBecause {
    NoMatch,
    /// A worker would make a dead letter of the row, because its topic has no route to the requested destination.
    NoRoute,
    /// A cancellation has met a dead letter.
    Failed,
    /// The body was never accepted, and the request does not include such rows (contract 11, rule 7).
    Rejected,
    /// Its handler has committed by itself, so another attempt may take effect twice.
    MaybeSaved,
    /// The message was stopped on purpose, and the replay names neither its code nor its id.
    Stopped,
}

/// Adds the copies of the messages among `ids` (rule 6). A parent may be deleted before its children are.
pub(super) async fn add_copies(history: &dyn MessageHistory, table: Scope, ids: &mut Vec<Uuid>) -> Result<(), Fault> {
    if table == Scope::Inbox {
        return Ok(());
    }
    let mut perhaps: HashSet<Uuid> = ids.iter().copied().collect();
    for some in ids.chunks(BATCH as usize) {
        let filter = HistoryFilter { ids: some.to_vec(), ..HistoryFilter::default() };
        for row in history.page(table, &filter, Direction::OldestFirst, None, BATCH).await? {
            if !may_be_parent(&row) {
                perhaps.remove(&row.id);
            }
        }
    }
    for id in perhaps {
        ids.extend(super::entry::children(history, id).await?.into_iter().map(|row| row.id));
    }
    Ok(())
}

/// Expansion makes a parent `sent`. Only a child for a destination with endpoints can have children.
fn may_be_parent(row: &HistoryRow) -> bool {
    row.is_copied() || (row.state == State::Sent && row.destination.is_none() && row.parent_id.is_none())
}

/// Logs at the end what was done and for whom, also if the request failed or was cancelled (rule 5).
struct Journal<'a> {
    what: String,
    caller: &'a Caller,
    filter: String,
    done: u64,
}

impl Drop for Journal<'_> {
    fn drop(&mut self) {
        tracing::info!(
            caller = redact(&self.caller.0),
            filter = redact(&self.filter),
            rows = self.done,
            "{}: {} rows.",
            self.what,
            self.done
        );
    }
}
