//! Causes about what a Source has received, or has missed.
//!
//! Senders and brokers bring them about, and a restart would cure none. So they make no worker unhealthy.

use std::time::Duration;

use queuebox_api::{checked, status::CauseKind};
use queuebox_engine::{
    inbox::{
        rejected_webhooks,
        source_activity::{LostWebhooks, SourceActivity},
    },
    source_events::{DoubtfulRepeat, Recent, RefusedWebhook, SourceEvents},
    worker::WorkerState,
};

use super::{Cause, words};
use crate::audience::Audience;

/// A large lag that lasts for less is a burst.
const LAGGING: Duration = Duration::from_secs(30);
/// Senders test a URL with a few requests, when it is set up or once in some days.
const HANDSHAKES_MAX: u64 = 10;
/// This many unusable messages in a row are no single bad ones.
const UNUSABLE_MIN: u64 = 3;

/// The events of all workers together.
pub(crate) fn events_of_relay(source: &checked::Source, state: &WorkerState) -> SourceEvents {
    let mut sum = state.sources.get(&source.name).map(|it| it.events.clone()).unwrap_or_default();
    for (_, events) in state.lease.health.sources_elsewhere.iter().filter(|(name, _)| *name == source.name) {
        sum.add(events, matches!(source.connector, checked::SourceConnector::Kafka(_)));
    }
    sum
}

pub(super) fn causes(source: &checked::Source, state: &WorkerState, audience: Audience) -> Vec<Cause> {
    let (name, events) = (&source.name, &events_of_relay(source, state));
    let activity = &state.sources.get(name).cloned().unwrap_or_default();
    let mut found = Vec::new();
    found.extend(activity.history.lost.map(|lost| given_up(name, lost)));
    found.extend(activity.history.rejected.map(|period| rejected(name, period, is_rejecting(activity))));
    found.extend((events.waiting_webhooks > 0).then(|| waiting(name, events.waiting_webhooks)));
    found.extend(events.gaps.as_ref().map(|gaps| gap(name, gaps)));
    found.extend(events.rereadings.as_ref().map(|rereadings| rereading(name, rereadings)));
    found.extend(events.warning.as_ref().map(|warning| restricted(name, warning)));
    found.extend(activity.unmatched_paths().map(|(field, messages)| unmatched_path(name, field, messages)));
    found.extend(events.refusals.as_ref().map(|refusals| refused(name, refusals, audience)));
    found.extend(events.doubtful_repeats.as_ref().map(|repeats| doubtful_repeats(source, repeats)));
    found.extend(many_handshakes(name, events));
    found.extend(lagging(name, events));
    found.extend(silent(source, activity));
    found.into_iter().map(|cause| cause.about(name).counted()).collect()
}

fn given_up(name: &str, lost: LostWebhooks) -> Cause {
    let what = format!("At least {} of Source {name} not stored", count(lost.count, "webhook"));
    let why = format!("the database did not take them, or inbox.maxBytesInFlight was used up; {}", redeliver(lost));
    Cause::new(CauseKind::WebhooksGivenUp, what, why)
}

/// Whether the Source can use nothing that it gets, whatever the reason is.
pub(crate) fn rejects_all(source: &checked::Source, state: &WorkerState) -> bool {
    let is_lasting = |it: Recent<()>| it.count >= UNUSABLE_MIN && it.last_at.elapsed() < rejected_webhooks::REMEMBERED;
    state.sources.get(&source.name).is_some_and(is_rejecting)
        || events_of_relay(source, state).unusable.is_some_and(is_lasting)
}

/// Whether the Source has rejected every webhook since its last message, and one of them recently.
fn is_rejecting(activity: &SourceActivity) -> bool {
    activity.history.rejects_all().is_some_and(|it| it.last + rejected_webhooks::REMEMBERED > jiff::Timestamp::now())
}

fn rejected(name: &str, period: LostWebhooks, is_rejecting: bool) -> Cause {
    let what = if is_rejecting {
        format!("Source {name} has rejected every webhook since its last message")
    } else {
        format!("Source {name} has rejected webhooks")
    };
    let why = format!(
        "the workers' log has the reason, such as a wrong secret or a failing transform; {}",
        redeliver(period)
    );
    Cause::new(CauseKind::WebhooksRejected, what, why)
}

fn redeliver(LostWebhooks { first, last, .. }: LostWebhooks) -> String {
    // Fractions of seconds are cut off, and the period must still contain the last webhook.
    let end = last.checked_add(Duration::from_secs(1)).unwrap_or(last);
    format!("unless the sender repeats them itself, have it redeliver what it sent from {first:.0} to {end:.0}")
}

fn waiting(name: &str, webhooks: u64) -> Cause {
    let what = format!("{} of Source {name} waiting in memory", count(webhooks, "webhook"));
    Cause::new(
        CauseKind::WebhooksWaiting,
        what,
        "they are stored when the inbox takes them; a restart or a reload before that loses them",
    )
}

fn gap(name: &str, gaps: &Recent<String>) -> Cause {
    let why = format!("{}; have the sender publish the missing messages again", gaps.last);
    Cause::new(CauseKind::SourceGap, summary(name, gaps, "gap"), why)
}

fn rereading(name: &str, rereadings: &Recent<String>) -> Cause {
    let what = format!("Source {name} started again at the oldest message {} ago", words(rereadings.last_at.elapsed()));
    let why = format!(
        "{}. Messages that the inbox no longer has are stored and handled again. To skip them, pause the Source, and \
         move its place at the broker",
        rereadings.last
    );
    Cause::new(CauseKind::SourceRereading, what, why)
}

fn restricted(name: &str, warning: &str) -> Cause {
    Cause::new(CauseKind::SourceRestricted, format!("Source {name} does not get all messages"), warning)
}

fn unmatched_path(name: &str, field: &str, messages: u64) -> Cause {
    let why = format!(
        "it has found no value in any of {messages} messages; compare it with a body, and correct or remove it"
    );
    Cause::new(CauseKind::PathNeverMatches, format!("spec.{field} of Source {name} never matches"), why)
}

fn refused(name: &str, refusals: &Recent<RefusedWebhook>, audience: Audience) -> Cause {
    let cure = if refusals.last.is_kept {
        format!(
            "It was kept as a dead letter. Unless you have replayed it since, correct the manifest, then run \
             `queuebox dead-letters replay --table inbox --source {name}`"
        )
    } else {
        "It is not kept: correct the manifest or the sender, then have it redelivered".to_owned()
    };
    let why = format!("{}. {cure}", audience.read(&refusals.last.reason).trim_end_matches('.'));
    Cause::new(CauseKind::WebhooksRefused, summary(name, refusals, "refused webhook"), why)
}

fn doubtful_repeats(source: &checked::Source, repeats: &Recent<DoubtfulRepeat>) -> Cause {
    let name = &source.name;
    let header = match (&source.connector, &source.idempotency_key.header) {
        (checked::SourceConnector::Http(_), _) | (_, None) => String::new(),
        (_, Some(header)) => {
            format!(". The header {header} comes before any path, unless you set spec.ignoreIdempotencyKeyHeader")
        }
    };
    let DoubtfulRepeat { id, difference } = &repeats.last;
    let why = format!(
        "{difference} (message {id}). If these are different events, choose a key that differs for each, or set \
         spec.idempotencyKeyFrom to None, and send the kept ones with `queuebox dead-letters replay --table inbox \
         --source {name} --code doubtful_repeat`. If they are repeats, set spec.trustIdempotencyKey to true{header}"
    );
    Cause::new(CauseKind::DoubtfulRepeats, summary(name, repeats, "doubtful repeat"), why)
}

fn many_handshakes(name: &str, events: &SourceEvents) -> Option<Cause> {
    let handshakes = events.handshakes.as_ref().filter(|it| it.count > HANDSHAKES_MAX)?;
    let why = "they were not stored; if they are events, narrow the rules in spec.http.handshakes, and have them \
               redelivered";
    Some(Cause::new(CauseKind::ManyHandshakes, summary(name, handshakes, "handshake"), why))
}

fn lagging(name: &str, events: &SourceEvents) -> Option<Cause> {
    let lasted = events.lagging_since?.elapsed();
    let what = format!("Source {name} behind its broker for {}", words(lasted));
    let why = format!(
        "{} messages wait there; if that number grows, look at the load of the database and the workers",
        events.lag?
    );
    (lasted >= LAGGING).then(|| Cause::new(CauseKind::SourceLagging, what, why))
}

fn silent(source: &checked::Source, activity: &SourceActivity) -> Option<Cause> {
    let max = source.max_silence.filter(|max| !source.paused && activity.silence() > *max)?;
    let what = format!("Source {} silent for {}", source.name, words(activity.silence()));
    let why = format!("spec.maxSilence is {}; check that the sender still sends, and to this address", words(max));
    Some(Cause::new(CauseKind::SourceSilent, what, why))
}

fn summary<T>(name: &str, recent: &Recent<T>, noun: &str) -> String {
    format!("{} of Source {name}, the last one {} ago", count(recent.count, noun), words(recent.last_at.elapsed()))
}

fn count(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}
