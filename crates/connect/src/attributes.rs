//! The headers of a message, for brokers that take them as attributes.

use std::borrow::Cow;

use queuebox_core::{OmittedHeaders, headers, ports::Delivery, standard_headers::Protocol};

/// Returns the destination's `fixed` headers, the row's, then the standard ones. A later one replaces an earlier one of the
/// same name. Empty ones are left out: AWS refuses them, and they count as missing elsewhere too.
pub fn message_attributes(
    protocol: Protocol,
    fixed: &[(String, String)],
    omitted: &OmittedHeaders,
    delivery: &Delivery,
) -> Vec<(String, String)> {
    let given = fixed.iter().chain(omitted.filter(&delivery.headers)).filter(|(name, _)| !headers::is_hop_by_hop(name));
    let given = given.map(|(name, value)| (name.as_str(), Cow::from(value)));
    let content_type = delivery.format.content_type().map(|content_type| ("content-type", content_type.into()));
    // Without a value, a standard header still removes an earlier one of its name.
    let standard = protocol.headers().map(|it| (it.name, (it.value)(delivery).map(Cow::from).unwrap_or_default()));
    let added = content_type.into_iter().chain(standard).filter(|(name, _)| !omitted.contains(name));
    let filled = headers::merge(given.chain(added)).into_iter().filter(|(_, value)| !value.is_empty());
    filled.map(|(name, value)| (name.to_owned(), value.into_owned())).collect()
}
