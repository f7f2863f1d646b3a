//! Dead letters that hold a body as it was received. Their aggregate id may be missing, and a batch has several.

use queuebox_core::{
    Fault,
    message::{DeadCode, State},
    ports::{
        Scope,
        history::{Direction, Edit, HistoryFilter, HistoryRow},
    },
};
use queuebox_engine::{
    inbox::intake::{Found, WebhookReplay},
    memory::MemoryLimit,
};

use super::{Eraser, Outcome, PAGE, SAMPLE};

impl Outcome {
    /// Sentences for users about the kept bodies.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if !self.batches.is_empty() {
            remarks.push(format!("Refused batches that lose only the elements of this key: {}.", self.batches.len()));
        }
        if !self.unsearched.is_empty() {
            let ids = Vec::from_iter(self.unsearched.iter().take(SAMPLE).map(ToString::to_string)).join(", ");
            remarks.push(format!(
                "Dead letters of the inbox that may have data of this key, and stay: {}. Their Source reads no aggregate id from \
                 them, or another one, or they are too large for the memory of this process. Correct that and erase again before \
                 you replay, or discard them. The newest: {ids}",
                self.unsearched.len()
            ));
        }
        remarks
    }
}

impl Eraser<'_> {
    pub(super) async fn search_kept_bodies(&mut self, webhooks: &WebhookReplay) -> Result<(), Fault> {
        let filter = HistoryFilter { states: vec![State::Dead], includes_locked: true, ..HistoryFilter::default() };
        let mut after = None;
        loop {
            let rows = self.history.page(Scope::Inbox, &filter, Direction::NewestFirst, after, PAGE).await?;
            for row in &rows {
                if may_hide(row, &self.request.key) {
                    self.search(row, webhooks).await?;
                }
            }
            if rows.len() < PAGE as usize {
                return Ok(());
            }
            after = rows.last().map(|row| row.cursor);
        }
    }

    async fn search(&mut self, row: &HistoryRow, webhooks: &WebhookReplay) -> Result<(), Fault> {
        let entry = self.history.entry(Scope::Inbox, row.id, MemoryLimit::current().payload_max()).await?;
        let Some(entry) = entry.filter(|entry| entry.omitted.is_nothing()) else {
            // It is too large, or locked: SQL Server skips a row that another transaction has locked.
            self.outcome.unsearched.push(row.id);
            return Ok(());
        };
        let body = webhooks.search(entry, &self.request.key).await;
        if body.mentions_key || (body.has_unknown_keys && row.key.is_none()) {
            self.outcome.unsearched.push(row.id);
        }
        match body.found {
            Found::Nothing => return Ok(()),
            Found::All if self.request.is_confirmed => self.write(Scope::Inbox, std::slice::from_ref(row)).await?,
            Found::All => {}
            Found::Part { remaining } => {
                let edit = Edit::Correct { payload: Some(&remaining), headers: None };
                if self.request.is_confirmed && !self.history.edit(Scope::Inbox, row.id, edit).await? {
                    return Err(Fault::transient(
                        "not_erased",
                        format!("message {} has just changed; erase again", row.id),
                    ));
                }
                self.outcome.batches.push(row.id);
            }
        }
        self.outcome.add(Scope::Inbox, row);
        Ok(())
    }
}

/// Whether a dead letter may have content of `key` that its own aggregate id does not show.
fn may_hide(row: &HistoryRow, key: &str) -> bool {
    let has_code = |code: DeadCode| row.last_error.as_deref().is_some_and(|error| code.begins(error));
    match &row.key {
        // A replay reads it by the manifest of today.
        Some(own) => own != key && has_code(DeadCode::RefusedWebhook),
        None => [DeadCode::RefusedWebhook, DeadCode::Rejected, DeadCode::NotJson, DeadCode::BadKey]
            .into_iter()
            .any(has_code),
    }
}
