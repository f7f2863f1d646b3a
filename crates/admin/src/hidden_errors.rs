//! Rows as users see them who may not see payloads.
//!
//! A row has only the whole text of its error, and handlers write theirs themselves. So the summary is read from that text:
//! it has the code and the HTTP status, and nothing else passes. Lists, groups, filters and exports all read through
//! [`WithHiddenErrors`], so none of them can show or match the rest.

use std::sync::Arc;

use async_trait::async_trait;
use queuebox_core::{
    Fault, Uuid,
    attempts::FailedAttempt,
    ending::{Ending, NO_SUBSCRIBER, NOT_ROUTED},
    message::{DeadCode, State},
    ports::{
        MessageHistory, Scope,
        cleanup::{Cleanup, CleanupTarget},
        endpoints::Endpoints,
        history::{
            Direction, Edit, Expansion, ExpiredGroup, HistoryCursor, HistoryEntry, HistoryFilter, HistoryRow, Search,
            SearchResult, Select, Selected,
        },
        outbox::DeadOfKey,
        undelivered::{Undelivered, UndeliveredFilter},
        waiting::{WaitingQuery, WaitingRow},
    },
};

use crate::replay::ENDED_TRANSACTION;

/// Stands for a text that is not shown.
pub(crate) const HIDDEN: &str = "hidden by admin.showPayloads";

/// Dead letters whose whole text is made of our own words and the names in their row.
const OWN_WORDS: [DeadCode; 5] =
    [DeadCode::NoRoute, DeadCode::Crashes, DeadCode::Cancelled, DeadCode::Expired, DeadCode::EndpointDisabled];

/// The HTTP status with which an error begins, after its code.
pub(crate) fn http_status(error: &str) -> Option<&str> {
    let error = without_code(error);
    let status = error.strip_prefix("HTTP ")?.get(..3)?;
    error.get(.."HTTP 500".len()).filter(|_| status.bytes().all(|it| it.is_ascii_digit()))
}

fn without_code(error: &str) -> &str {
    DeadCode::of(error).and(error.split_once(": ")).map_or(error, |(_, rest)| rest)
}

fn summary(error: &str) -> String {
    let transform = Some("transform failed").filter(|words| without_code(error).starts_with(words));
    // A replay skips such messages.
    let transaction = Some(ENDED_TRANSACTION).filter(|words| error.contains(words));
    let parts = [DeadCode::of(error).map(DeadCode::as_str), http_status(error), transform, transaction, Some(HIDDEN)];
    Vec::from_iter(parts.into_iter().flatten()).join(": ")
}

/// Replaces the last error of a row by its summary.
pub(crate) fn hide(row: &mut HistoryRow) {
    let Some(error) = &row.last_error else { return };
    let is_our_own = match row.ending() {
        Some(Ending::Dead(Some(code))) => OWN_WORDS.contains(&code),
        Some(Ending::Copied) => true,
        _ => row.is_erased() || [NO_SUBSCRIBER, NOT_ROUTED].contains(&error.as_str()),
    };
    if !is_our_own {
        row.last_error = Some(summary(error));
    }
}

fn hide_in_entry(entry: &mut HistoryEntry) {
    hide(&mut entry.row);
    entry.failed_attempts = entry.failed_attempts.as_deref().map(hide_attempts);
}

/// Does the same for each line of the column `failed_attempts`. Successes, and the remains of cut lines, have no error.
pub(crate) fn hide_attempts(column: &str) -> String {
    let line = |line: &str| match serde_json::from_str::<FailedAttempt>(line) {
        Ok(attempt) => FailedAttempt { error: summary(&attempt.error), ..attempt }.line(),
        Err(_) if serde_json::from_str::<serde_json::Value>(line).is_ok_and(|it| it.is_object()) => format!("{line}\n"),
        Err(_) => "…\n".to_owned(),
    };
    column.lines().map(line).collect()
}

/// A trigger that refuses a change may quote the row too.
fn without_quote(fault: Fault) -> Fault {
    Fault { quote: None, ..fault }
}

pub(crate) struct WithHiddenErrors(pub Arc<dyn MessageHistory>);

#[async_trait]
impl MessageHistory for WithHiddenErrors {
    async fn page(
        &self,
        table: Scope,
        filter: &HistoryFilter,
        direction: Direction,
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<HistoryRow>, Fault> {
        let mut rows = self.0.page(table, filter, direction, after, limit).await?;
        rows.iter_mut().for_each(hide);
        Ok(rows)
    }

    async fn waiting_rows(&self, query: WaitingQuery<'_>) -> Result<Vec<WaitingRow>, Fault> {
        let mut rows = self.0.waiting_rows(query).await?;
        rows.iter_mut().for_each(|it| hide(&mut it.row));
        Ok(rows)
    }

    async fn entry(&self, table: Scope, id: Uuid, payload_max: u64) -> Result<Option<HistoryEntry>, Fault> {
        let mut entry = self.0.entry(table, id, payload_max).await?;
        entry.iter_mut().for_each(hide_in_entry);
        Ok(entry)
    }

    async fn small_entries(&self, table: Scope, ids: &[Uuid], payload_max: u64) -> Result<Vec<HistoryEntry>, Fault> {
        let mut entries = self.0.small_entries(table, ids, payload_max).await?;
        entries.iter_mut().for_each(hide_in_entry);
        Ok(entries)
    }

    async fn newest(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Fault> {
        let mut rows = self.0.newest(table, states, after, limit).await?;
        rows.iter_mut().for_each(|(_, row)| hide(row));
        Ok(rows)
    }

    async fn search(&self, table: Scope, search: &Search) -> Result<SearchResult, Fault> {
        let mut found = self.0.search(table, &Search { in_payloads: false, ..search.clone() }).await?;
        found.rows.iter_mut().for_each(hide);
        Ok(found)
    }

    async fn edit(&self, table: Scope, id: Uuid, edit: Edit<'_>) -> Result<bool, Fault> {
        self.0.edit(table, id, edit).await.map_err(without_quote)
    }

    async fn select(&self, table: Scope, select: &Select) -> Result<Selected, Fault> {
        self.0.select(table, select).await
    }

    fn endpoints(&self) -> Result<Box<dyn Endpoints + '_>, Fault> {
        self.0.endpoints()
    }

    async fn first_dead_letters(&self, keys: &[&str]) -> Result<Vec<DeadOfKey>, Fault> {
        self.0.first_dead_letters(keys).await
    }

    async fn requeue(&self, table: Scope, ids: &[Uuid], states: &[State]) -> Result<Vec<Uuid>, Fault> {
        self.0.requeue(table, ids, states).await
    }

    async fn set_destinations(&self, ids: &[Uuid], to: Option<&str>) -> Result<(), Fault> {
        self.0.set_destinations(ids, to).await
    }

    async fn expand(&self, rows: &[Expansion]) -> Result<Vec<Uuid>, Fault> {
        self.0.expand(rows).await
    }

    async fn discard(&self, table: Scope, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
        self.0.discard(table, ids).await
    }

    async fn erase(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<(), Fault> {
        self.0.erase(table, ids, caller).await
    }

    async fn cancel(&self, table: Scope, ids: &[Uuid], caller: &str) -> Result<Vec<Uuid>, Fault> {
        self.0.cancel(table, ids, caller).await
    }

    async fn count_failed(&self, table: Scope, bound: u64) -> Result<Vec<(String, u64)>, Fault> {
        self.0.count_failed(table, bound).await
    }

    async fn count_expired(&self, bound: u64) -> Result<Vec<ExpiredGroup>, Fault> {
        self.0.count_expired(bound).await
    }

    async fn undelivered(&self, table: Scope, filter: &UndeliveredFilter) -> Result<Vec<Undelivered>, Fault> {
        self.0.undelivered(table, filter).await
    }

    fn cleanup(&self, target: CleanupTarget) -> Box<dyn Cleanup + '_> {
        self.0.cleanup(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_has_the_code_and_the_status_and_nothing_else() {
        for (error, start) in [
            ("attempts: HTTP 422 Unprocessable Entity: IBAN", "attempts: HTTP 422: "),
            ("HTTP 500", "HTTP 500: "),
            ("HTTP IBAN", ""),
            ("transform failed: D3030: IBAN", "transform failed: "),
            ("IBAN: HTTP 500", ""),
            ("handler: IBAN ended the worker's transaction", "handler: ended the worker's transaction: "),
        ] {
            assert_eq!(summary(error), format!("{start}{HIDDEN}"));
        }
    }

    #[test]
    fn attempts_keep_their_successes_and_their_gaps() {
        let failure = FailedAttempt { at_us: 1, duration_ms: 2, status: Some(500), error: "HTTP 500: IBAN".to_owned() };
        let success = queuebox_core::attempts::success_line(3, 4, 200);
        let hidden = FailedAttempt { error: format!("HTTP 500: {HIDDEN}"), ..failure.clone() };
        assert_eq!(
            hide_attempts(&format!("{}: IBAN\"}}\n{success}", failure.line())),
            format!("{}…\n{success}", hidden.line())
        );
    }
}
