//! Tells the application that an endpoint keeps failing, has recovered, or is disabled.
//!
//! ```text
//! Early ──► Due ──► Announced ──► Recovered
//!   └─────► Closed
//! ```
//!
//! A worker first changes the stage of the record, if no other one has. Then it reads the stage and does what that asks
//! for, as any worker does after a crash. The ids of the notices follow from the record, so each is inserted once.

use foldhash::HashMap;
use queuebox_core::{
    Class, Fault, Uuid,
    ports::{
        endpoints::{
            Endpoints, FailingEndpoint,
            NoticeStage::{self, Announced, Closed, Due, Early, Recovered},
            NoticeState,
        },
        insert::NewMessage,
    },
};
use serde_json::json;

use super::{Directory, failures::id_of};

/// Its number tells the id of a notice from the others of its record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Notice {
    Disabled = 0,
    Failing = 1,
    Recovered = 2,
}

impl Directory {
    /// The states by `notice_id`. There are none unless failures are announced.
    pub(super) async fn notice_states(
        &self,
        tables: &dyn Endpoints,
        records: &[FailingEndpoint],
    ) -> Result<HashMap<Uuid, NoticeState>, Fault> {
        if !self.settings.announces_failures() {
            return Ok(HashMap::default());
        }
        let destinations: Vec<&str> = records.iter().map(|record| record.destination.as_str()).collect();
        Ok(tables.notice_states(&destinations).await?.into_iter().collect())
    }

    /// Keeps other workers from announcing failures that have ended. Returns the state if that is too late.
    pub(super) async fn close_notices(
        &self,
        tables: &dyn Endpoints,
        record: &FailingEndpoint,
    ) -> Result<Option<NoticeState>, Fault> {
        if self.settings.announces_failures() {
            tables.advance_notice(record, Early, Closed).await?;
        }
        let mut states = self.notice_states(tables, std::slice::from_ref(record)).await?;
        Ok(states.remove(&record.notice_id).filter(|state| state.stage != Closed))
    }

    pub(super) async fn announce_recovery(
        &self,
        tables: &dyn Endpoints,
        record: &FailingEndpoint,
        tenant: &str,
        state: NoticeState,
    ) -> Result<(), Fault> {
        if self.announce_stage(tables, record, Some(tenant), &state).await? == Announced {
            tables.advance_notice(record, Announced, Recovered).await?;
            self.announce_stage(tables, record, Some(tenant), &NoticeState { stage: Recovered, ..state }).await?;
        }
        Ok(())
    }

    /// Inserts the notice that a stage asks for, and returns the stage after that.
    pub(super) async fn announce_stage(
        &self,
        tables: &dyn Endpoints,
        record: &FailingEndpoint,
        tenant: Option<&str>,
        state: &NoticeState,
    ) -> Result<NoticeStage, Fault> {
        let error = state.last_failure.as_ref().map(|it| it.error.as_str());
        match state.stage {
            Due => {
                self.insert_notice(tables, Notice::Failing, record, tenant, error).await?;
                tables.advance_notice(record, Due, Announced).await.map(|()| Announced)
            }
            Recovered => self.insert_notice(tables, Notice::Recovered, record, tenant, error).await.map(|()| Recovered),
            stage => Ok(stage),
        }
    }

    /// Does nothing if the manifest names no topic for this notice.
    pub(super) async fn insert_notice(
        &self,
        tables: &dyn Endpoints,
        notice: Notice,
        record: &FailingEndpoint,
        tenant: Option<&str>,
        error: Option<&str>,
    ) -> Result<(), Fault> {
        let topic = match notice {
            Notice::Disabled => &self.settings.disabled_topic,
            Notice::Failing => &self.settings.failing_topic,
            Notice::Recovered => &self.settings.recovered_topic,
        };
        let Some(topic) = topic else { return Ok(()) };
        let payload = |error: &str| {
            let mut payload = json!({ "destination": self.name, "endpoint": id_of(record), "tenant": tenant });
            if notice == Notice::Disabled {
                payload["reason"] = json!(record.disable_reason);
            }
            // PostgreSQL's JSON cannot hold U+0000.
            payload["lastError"] = error.replace('\0', " ").into();
            payload.to_string()
        };
        let (whole, short) = (payload(error.unwrap_or(&record.first_error)), payload(&record.first_error));
        let id = Uuid::from_u128(record.notice_id.as_u128() ^ notice as u128);
        let message = |key, payload| NewMessage { id, topic, key, payload, headers: "{}", binary: None };
        // The key keeps a recovery behind its failure.
        let key = if self.settings.announces_failures() { record.destination.as_str() } else { "" };
        match tables.announce(message(key, whole.as_str())).await {
            // The table may be unable to hold this key, or the characters of the customer's response.
            Err(fault) if fault.class == Class::Refused => tables.announce(message("", short.as_str())).await,
            result => result,
        }
    }
}
