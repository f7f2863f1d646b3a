//! Settings of a stream or its durable with which a source runs, but not as its manifest suggests.

use async_nats::jetstream::{
    consumer,
    stream::{self, RetentionPolicy},
};
use queuebox_core::settings::{Readers, nats::SourceSettings};

use super::durable::{KEEP_THE_DURABLE, filters, has_all_subjects, overlap};

/// What keeps messages from the source now.
pub(super) fn restrictions(
    settings: &SourceSettings,
    stream: &stream::Config,
    durable: Option<&consumer::Info>,
) -> Vec<String> {
    let (name, mut warnings) = (&settings.durable, Vec::new());
    if let Some(filter) = &settings.filter_subject
        && matches_nothing(filter, stream)
    {
        warnings.push(format!(
            "nats.filterSubject \"{filter}\" matches no subject of stream \"{}\", which takes {}",
            stream.name,
            stream.subjects.join(", ")
        ));
    }
    let Some(durable) = durable else { return warnings };
    // A durable keeps its filter when `filterSubject` is removed from the manifest.
    if settings.filter_subject.is_none() && !has_all_subjects(&durable.config, stream) {
        warnings.push(format!(
            "durable \"{name}\" delivers only {}, but the manifest has no filter; set nats.filterSubject, or edit the \
             durable to remove its filter ({KEEP_THE_DURABLE})",
            filters(&durable.config).join(", ")
        ));
    }
    if durable.paused
        && let Some(until) = durable.config.pause_until
        && let Ok(until) = jiff::Timestamp::from_second(until.unix_timestamp())
    {
        warnings.push(format!("durable \"{name}\" is paused until {until} (pause_until), and delivers nothing"));
    }
    warnings
}

/// Mirrors, sources and transforms store other subjects than those that the stream lists.
fn matches_nothing(filter: &str, stream: &stream::Config) -> bool {
    let has_sources = stream.sources.as_ref().is_some_and(|sources| !sources.is_empty());
    let lists_all = stream.mirror.is_none() && !has_sources && stream.subject_transform.is_none();
    lists_all && !stream.subjects.iter().any(|subject| overlap(subject, filter))
}

/// What does harm only when the workers stop, or when a second one starts.
pub(super) fn risks(
    settings: &SourceSettings,
    stream: &stream::Config,
    durable: Option<&consumer::Info>,
) -> Vec<String> {
    let (name, mut warnings) = (&settings.durable, Vec::new());
    let threshold = match durable {
        Some(durable) => durable.config.inactive_threshold,
        None => stream.consumer_limits.as_ref().map(|limits| limits.inactive_threshold).unwrap_or_default(),
    };
    let harm = match stream.retention {
        RetentionPolicy::Limits => Some(KEEP_THE_DURABLE),
        RetentionPolicy::Interest => Some("the stream then keeps no messages for it"),
        // It keeps exactly the unread messages.
        RetentionPolicy::WorkQueue => None,
    };
    if let Some(harm) = harm.filter(|_| !threshold.is_zero()) {
        warnings.push(format!(
            "the server deletes durable \"{name}\" after {threshold:?} without a worker, and {harm}; remove \
             inactive_threshold from the stream's consumer_limits and from the durable"
        ));
    }
    if settings.readers == Readers::All && durable.is_some_and(|durable| durable.config.max_waiting == 1) {
        warnings.push(format!(
            "durable \"{name}\" refuses a second worker, because its max_waiting is 1; set nats.readers: One"
        ));
    }
    warnings
}
