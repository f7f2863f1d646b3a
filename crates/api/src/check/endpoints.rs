//! Rules and defaults of `Destination.spec.http.endpointsFrom`.

use std::{net::IpAddr, time::Duration};

use queuebox_core::{
    retry::RetrySchedule,
    settings::{EndpointsFrom, HeaderPrefix, OnDeadLetter},
    template::{Placeholder, Vocabulary},
};

use super::Checker;
use crate::{
    checked::{Destination, Route},
    connectors::http::{EndpointsFromSpec, HttpDestinationSpec},
    spec::{DestinationSpec, RelaySpec},
};

const AT: &str = "spec.http.endpointsFrom";
/// These three let retries last about three days.
const MAX_ATTEMPTS: i32 = 24;
const FIRST_DELAY: Duration = Duration::from_secs(5);
const LONGEST_DELAY: Duration = Duration::from_secs(6 * 3_600);
const DISABLE_AFTER: Duration = Duration::from_secs(5 * 86_400);
const KEEP_MISSED_FOR: Duration = Duration::from_secs(7 * 86_400);
const FAILING_AFTER: Duration = Duration::from_secs(3_600);
const COLUMNS: [&str; 7] = ["id", "tenant", "url", "secret", "previous_secret", "topics", "disabled_at"];
/// Many receivers share these places, and some of them hang.
pub(super) const MAX_IN_FLIGHT: u32 = 256;

pub(crate) fn check(checker: &Checker<'_>, http: &HttpDestinationSpec) -> Option<EndpointsFrom> {
    let spec = http.endpoints_from.as_ref()?;
    let allow_private_addresses = spec.allow_private_addresses.unwrap_or(false);
    refuse(checker, http.auth.is_some(), "spec.http.auth", "every customer would get these credentials");
    if http.proxy.is_some() && !allow_private_addresses {
        let hint = "let the proxy refuse private addresses, and set endpointsFrom.allowPrivateAddresses";
        checker.error_with_hint("spec.http.proxy", "workers cannot check the address that a proxy connects to", hint);
    }
    let is_name =
        |name: &str| (1..=63).contains(&name.len()) && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    if !spec.table.splitn(2, '.').all(is_name) {
        checker.error(
            &format!("{AT}.table"),
            "must be NAME or SCHEMA.NAME, each with up to 63 letters, digits and underscores",
        );
    }
    match &spec.headers_column {
        Some(name) if !is_name(name) => {
            checker.error(&format!("{AT}.headersColumn"), "must have only letters, digits and underscores")
        }
        Some(name) if COLUMNS.contains(&&*name.to_lowercase()) => {
            checker.error(&format!("{AT}.headersColumn"), format!("the column {name} has another meaning"))
        }
        _ => {}
    }
    let mut blocked_networks = Vec::new();
    for (index, text) in spec.blocked_networks.iter().flatten().enumerate() {
        match text.parse().or_else(|_| text.parse::<IpAddr>().map(Into::into)) {
            Ok(network) => blocked_networks.push(network),
            Err(_) => checker.error(
                &format!("{AT}.blockedNetworks[{index}]"),
                format!("invalid network {text:?}: must be an address or a range, such as 11.0.0.0/8"),
            ),
        }
    }
    if http.proxy.is_some() && !blocked_networks.is_empty() {
        checker.error_with_hint(
            &format!("{AT}.blockedNetworks"),
            "workers cannot check the address that a proxy connects to",
            "let the proxy refuse these networks",
        );
    }
    let at = format!("{AT}.tenant");
    let tenant = checker.template(&at, &spec.tenant, Vocabulary::Address)?;
    if tenant.placeholders().any(|it| *it == Placeholder::MessageId) {
        checker.error(&at, "must not contain the id of the message, because each copy has another one");
    } else if tenant.placeholders().next().is_none() {
        checker.warning(&at, "has no placeholder such as {{ headers.tenant }}, so all messages go to this one tenant");
    }
    let from = EndpointsFrom {
        table: spec.table.clone(),
        tenant,
        allow_private_addresses,
        allow_http: spec.allow_http.unwrap_or(false),
        disable_after: spec.disable_after.map_or(DISABLE_AFTER, |it| it.0),
        keep_missed_for: spec.keep_missed_for.map_or(KEEP_MISSED_FOR, |it| it.0),
        disabled_topic: spec.disabled_topic.clone(),
        failing_topic: spec.failing_topic.clone(),
        recovered_topic: spec.recovered_topic.clone(),
        failing_after: spec.failing_after.map_or(FAILING_AFTER, |it| it.0),
        max_attempts: MAX_ATTEMPTS,
        blocked_networks,
        headers_column: spec.headers_column.clone(),
        is_ordered: spec.ordered.unwrap_or(true),
    };
    check_notices(checker, spec, &from);
    Some(from)
}

/// The topics of the notices, each with its field.
fn notice_topics(from: &EndpointsFrom) -> impl Iterator<Item = (&'static str, &str)> {
    let all = [
        ("disabledTopic", &from.disabled_topic),
        ("failingTopic", &from.failing_topic),
        ("recoveredTopic", &from.recovered_topic),
    ];
    all.into_iter().filter_map(|(field, topic)| Some((field, topic.as_deref()?)))
}

fn check_notices(checker: &Checker<'_>, spec: &EndpointsFromSpec, from: &EndpointsFrom) {
    for (index, (field, topic)) in notice_topics(from).enumerate() {
        if topic.contains("{{") || topic.contains(char::is_control) {
            checker.error(&format!("{AT}.{field}"), "must not contain placeholders or control characters");
        } else if let Some((other, _)) = notice_topics(from).take(index).find(|(_, it)| *it == topic) {
            checker.error(
                &format!("{AT}.{field}"),
                format!("must differ from {other}, because only the topic tells notices apart"),
            );
        }
    }
    if spec.failing_after.is_some() && !from.announces_failures() {
        checker.warning(&format!("{AT}.failingAfter"), "has no effect without failingTopic or recoveredTopic");
    } else if from.announces_failures() && from.failing_after >= from.disable_after {
        checker.warning(
            &format!("{AT}.failingAfter"),
            "is not shorter than disableAfter, so endpoints are disabled first",
        );
    }
}

fn refuse(checker: &Checker<'_>, is_set: bool, at: &str, reason: &str) {
    if is_set {
        checker.error(at, format!("unsupported with endpointsFrom: {reason}"));
    }
}

pub(super) fn is_set(spec: &DestinationSpec) -> bool {
    spec.connector.http.as_ref().is_some_and(|http| http.endpoints_from.is_some())
}

/// Whether the endpoints get their messages in any order.
pub(super) fn is_unordered(spec: &DestinationSpec) -> bool {
    spec.connector.http.as_ref().and_then(|http| http.endpoints_from.as_ref()?.ordered) == Some(false)
}

/// Refuses the settings outside of `http` that do not combine with endpoints.
pub(super) fn check_destination(checker: &Checker<'_>, spec: &DestinationSpec) {
    let Some(http) = &spec.connector.http else { return };
    let Some(from) = &http.endpoints_from else { return };
    if from.ordered == Some(false) && spec.on_dead_letter == Some(OnDeadLetter::HoldKey) {
        checker.error("spec.onDeadLetter", "HoldKey keeps the order of a key, but endpointsFrom.ordered is false");
    }
    // With `signing`, a header that it sets gets a warning, as at other Destinations.
    let signed = http.signing.is_none().then_some(HeaderPrefix::Webhook.headers());
    refuse(checker, spec.batch.is_some(), "spec.batch", "each request has one message");
    refuse(checker, spec.fairness.is_some(), "spec.fairness", "each endpoint is a group already");
    for name in [&spec.headers, &spec.header_templates].into_iter().flatten().flat_map(|headers| headers.keys()) {
        let is_taken = signed.into_iter().flatten().chain(["host"]).any(|it| it.eq_ignore_ascii_case(name));
        refuse(checker, is_taken, "spec", &format!("the header {name} depends on the endpoint"));
    }
}

/// The back-off where the Destination sets none. What the Relay sets explicitly wins over the defaults of endpoints.
pub(super) fn schedule(spec: &DestinationSpec, relay: &RelaySpec, of_relay: RetrySchedule) -> RetrySchedule {
    let (own, shared) =
        (spec.backoff.unwrap_or_default(), relay.outbox.as_ref().and_then(|it| it.backoff).unwrap_or_default());
    let max = own.max.or(shared.max).map_or(LONGEST_DELAY, |it| it.0);
    RetrySchedule { initial: shared.initial.map_or(FIRST_DELAY.min(max), |it| it.0), max, ..of_relay }
}

/// Applies the settings of the Relay.
pub(super) fn finish(checker: &Checker<'_>, from: &mut EndpointsFrom, spec: &DestinationSpec, relay: &RelaySpec) {
    let own = spec.connector.http.as_ref().and_then(|http| http.endpoints_from.as_ref()?.max_attempts);
    from.max_attempts = own.or_else(|| relay.outbox.as_ref()?.max_attempts).unwrap_or(MAX_ATTEMPTS);
    if from.allow_private_addresses
        && relay.http.as_ref().is_some_and(|http| http.block_private_addresses == Some(true))
    {
        checker.error(
            &format!("{AT}.allowPrivateAddresses"),
            "must not be set while the Relay sets http.blockPrivateAddresses",
        );
    }
}

/// Warns if a notice about an endpoint would not reach the application.
pub(super) fn check_routes(checker: &Checker<'_>, routes: &[Route], destinations: &[Destination]) {
    let with_endpoints = destinations.iter().filter_map(|it| Some((it, it.endpoints()?)));
    for (destination, (field, topic)) in
        with_endpoints.flat_map(|(it, from)| notice_topics(from).map(move |topic| (it, topic)))
    {
        let route = routes.iter().find(|route| route.topics.iter().any(|pattern| pattern.matches(topic)));
        if route.is_none_or(|route| route.when.is_none() && route.destinations == [destination.name.as_str()]) {
            let name = &destination.name;
            checker.warning(
                "spec.routes",
                format!("no route sends {topic:?}, the {field} of Destination {name}, to your application"),
            );
        }
    }
}
