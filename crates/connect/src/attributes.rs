//! The headers of a message, for brokers that take them as attributes.

use queuebox_core::{OmittedHeaders, headers, ports::Delivery};

/// Returns the destination's `fixed` headers, the row's, then the standard ones. A later one replaces an earlier one of the
/// same name. Empty ones are left out: AWS refuses them, and they count as missing elsewhere too.
pub fn message_attributes(
    fixed: &[(String, String)],
    omitted: &OmittedHeaders,
    delivery: &Delivery,
) -> Vec<(String, String)> {
    let (id, attempt) = (delivery.id.to_string(), delivery.attempt.to_string());
    let standard = [
        ("x-message-id", id.as_str()),
        ("x-topic", &delivery.topic),
        ("x-attempt", &attempt),
        ("x-message-key", delivery.key.as_deref().unwrap_or_default()),
    ];
    let given =
        fixed.iter().chain(omitted.filter(&delivery.headers)).map(|(name, value)| (name.as_str(), value.as_str()));
    let given = given.filter(|(name, _)| !headers::is_hop_by_hop(name));
    let content_type = delivery.format.content_type().map(|content_type| ("content-type", content_type));
    let added = content_type.into_iter().chain(standard).filter(|(name, _)| !omitted.contains(name));
    let filled = headers::merge(given.chain(added)).into_iter().filter(|(_, value)| !value.is_empty());
    filled.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
