//! Receives a [refused webhook](super::refused) again, with the manifest as it is now.

use std::{collections::HashMap, sync::Arc};

use queuebox_core::{
    headers,
    message::Consumption,
    ports::{Admission, Inbox, Received, history::HistoryEntry, source::Refusal},
    settings::RepeatRule,
};

use super::{
    AdmissionLimits, Admissions, Found, IntakeParts, KeptBody, Mode, SourceConfig, SourceIntake, refused::body_of,
};
use crate::ids::Ids;

/// The HTTP Sources of a Relay, for replays. It needs no running worker.
#[derive(Default, Clone)]
pub struct WebhookReplay {
    sources: HashMap<String, (SourceConfig, Arc<dyn Inbox>)>,
    /// Replaces the reason of each refusal, which may quote the body.
    stand_in: Option<&'static str>,
}

impl WebhookReplay {
    /// For these Sources, which store their messages in `inbox`.
    pub fn new(sources: Vec<SourceConfig>, inbox: Arc<dyn Inbox>) -> Self {
        let sources = sources.into_iter().map(|source| (source.name.clone(), (source, inbox.clone()))).collect();
        Self { sources, stand_in: None }
    }

    /// The same for users who may not see payloads. They get `stand_in` instead of the reason of a refusal.
    #[must_use]
    pub fn hiding_reasons(&self, stand_in: &'static str) -> Self {
        Self { stand_in: Some(stand_in), ..self.clone() }
    }

    /// Receives the request that a dead letter holds, and leaves the dead letter as it is.
    ///
    /// JSON that the database cannot hold is taken if its receiver gets it unchanged. With `includes_rejected`, it is also
    /// taken where a pull handler gets it in another form, or a transform reads it with replaced characters.
    pub async fn receive(&self, dead_letter: HistoryEntry, includes_rejected: bool) -> Admission {
        let Some(intake) = self.intake_for(&dead_letter, includes_rejected) else {
            let reason = format!("the manifests have no HTTP Source {:?}", dead_letter.row.source.unwrap_or_default());
            return Admission::Refused { kind: Refusal::BadAttribute, reason };
        };
        let request = request_of(&intake.config, dead_letter);
        match (Box::pin(intake.store_request(&request, intake.receipt())).await, self.stand_in) {
            (Admission::Refused { kind, .. }, Some(reason)) => Admission::Refused { kind, reason: reason.to_owned() },
            (admission, _) => admission,
        }
    }

    /// Looks for the messages of an aggregate in the body that a dead letter holds, as a replay would read them.
    pub async fn search(&self, dead_letter: HistoryEntry, aggregate_id: &str) -> KeptBody {
        let Some(intake) = self.intake_for(&dead_letter, true) else {
            return KeptBody { found: Found::Nothing, has_unknown_keys: true, mentions_key: false };
        };
        Box::pin(intake.search(request_of(&intake.config, dead_letter), aggregate_id)).await
    }

    fn intake_for(&self, dead_letter: &HistoryEntry, includes_rejected: bool) -> Option<SourceIntake> {
        let (config, inbox) = self.sources.get(dead_letter.row.source.as_ref()?)?;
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
        Some(SourceIntake::in_mode(config.clone(), parts, mode))
    }
}

fn request_of(config: &SourceConfig, dead_letter: HistoryEntry) -> Received {
    Received {
        body: body_of(&dead_letter.payload.into()),
        headers: headers::parse(&dead_letter.headers).unwrap_or_default(),
        // With this key, a replay that is interrupted and repeated stores the message once.
        message_id: (config.settings.repeat_rule == RepeatRule::Redelivery).then(|| dead_letter.row.id.to_string()),
        ..Received::default()
    }
}
