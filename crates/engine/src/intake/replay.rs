//! Receives a [refused webhook](super::refused) again, with the manifest as it is now.

use std::{collections::HashMap, sync::Arc};

use queuebox_core::{
    headers,
    message::Consumption,
    ports::{Admission, Inbox, Received, history::HistoryEntry, source::Refusal},
    settings::RepeatRule,
};

use super::{AdmissionLimits, Admissions, IntakeParts, Mode, SourceConfig, SourceIntake, refused::body_of};
use crate::ids::Ids;

/// The HTTP Sources of a Relay, for replays. It needs no running worker.
#[derive(Default)]
pub struct WebhookReplay {
    sources: HashMap<String, (SourceConfig, Arc<dyn Inbox>)>,
}

impl WebhookReplay {
    /// For these Sources, which store their messages in `inbox`.
    pub fn new(sources: Vec<SourceConfig>, inbox: Arc<dyn Inbox>) -> Self {
        Self { sources: sources.into_iter().map(|source| (source.name.clone(), (source, inbox.clone()))).collect() }
    }

    /// Receives the request that a dead letter holds, and leaves the dead letter as it is.
    ///
    /// JSON that the database cannot hold is taken if its receiver gets it unchanged. With `includes_rejected`, it is also
    /// taken where a pull handler gets it in another form, or a transform reads it with replaced characters.
    pub async fn receive(&self, dead_letter: HistoryEntry, includes_rejected: bool) -> Admission {
        let name = dead_letter.row.source.unwrap_or_default();
        let Some((config, inbox)) = self.sources.get(&name) else {
            let reason = format!("the manifests have no HTTP Source {name:?}");
            return Admission::Refused { kind: Refusal::BadAttribute, reason };
        };
        let request = Received {
            body: body_of(&dead_letter.payload.into()),
            headers: headers::parse(&dead_letter.headers).unwrap_or_default(),
            // With this key, a replay that is interrupted and repeated stores the message once.
            message_id: (config.settings.repeat_rule == RepeatRule::Redelivery).then(|| dead_letter.row.id.to_string()),
            ..Received::default()
        };
        let parts = IntakeParts {
            admissions: Admissions::start(inbox.clone(), AdmissionLimits::default(), Arc::default(), None),
            ids: Arc::new(Ids::from_environment()),
            observer: Arc::new(()),
            tracer: None,
            outages: Default::default(),
            stop: Default::default(),
        };
        let arrives_unchanged = config.settings.consumption == Consumption::Push && config.transform.is_none();
        let mode = Mode::Replaying { takes_unstorable: arrives_unchanged || includes_rejected };
        let intake = SourceIntake::in_mode(config.clone(), parts, mode);
        Box::pin(intake.store_request(&request, intake.receipt())).await
    }
}
