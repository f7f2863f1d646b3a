//! Names the differences between the two forecasts for a message.

use std::collections::BTreeSet;

use queuebox_api::{
    checked::{Destination, DestinationConnector, Relay},
    connectors::http::HttpUrl,
};
use queuebox_core::{redact::redact, routing::Router};
use queuebox_engine::outbox::preview::{Forecast, Stop};
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::{Comparison, headers};

/// What would change for a message, with the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A route would drop it, or it would have no subscriber.
    Dropped,
    /// It would fail before it is sent.
    Fails,
    /// It would have other destinations.
    Destination,
    /// It would have another tenant.
    Tenant,
    /// It would go to another URL, server, queue or endpoint of the same destination.
    Address,
    /// Its signature would be added, removed or of another form.
    Signing,
    /// It would have headers with other names.
    Headers,
    /// It would have another body.
    Body,
    /// It would be sent to a destination at which it was dropped or has failed.
    Sent,
}

impl Kind {
    /// The word in the output.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Dropped => "dropped",
            Self::Fails => "fails",
            Self::Destination => "destination",
            Self::Tenant => "tenant",
            Self::Address => "address",
            Self::Signing => "signing",
            Self::Headers => "headers",
            Self::Body => "body",
            Self::Sent => "sent",
        }
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// One difference.
#[derive(Debug, Serialize)]
pub struct Change {
    /// What differs.
    #[serde(rename = "change")]
    pub kind: Kind,
    /// The destinations or the code that it is about.
    pub detail: String,
    /// Only if payloads are shown.
    #[serde(flatten)]
    pub values: Option<Values>,
}

/// The two sides of a difference.
#[derive(Debug, Serialize)]
pub struct Values {
    /// With the old manifests.
    pub before: String,
    /// With the new manifests.
    pub after: String,
}

impl Change {
    /// Changes that have this in common are counted together.
    pub(super) fn identity(&self) -> (Kind, &str) {
        (self.kind, &self.detail)
    }
}

impl Comparison {
    pub(super) fn changes(&self, before: &[Forecast], after: &[Forecast]) -> Vec<Change> {
        let mut changes = Vec::new();
        let [from, to] = [before, after].map(|all| joined(all.iter().filter_map(|it| self.name_of(it))));
        if from != to && after.iter().any(|it| it.destination.is_some()) {
            changes.push(self.change(Kind::Destination, &format!("{from} -> {to}"), || [from, to]));
        }
        for new in after {
            let old = before.iter().find(|old| self.name_of(old) == self.name_of(new));
            let is_new = |stop: &&Stop| old.is_none_or(|old| old.stops.iter().all(|known| known.code != stop.code));
            for stop in new.stops.iter().filter(is_new) {
                let detail = match &new.destination {
                    Some(name) => format!("{name}: {}", stop.code),
                    None if stop.is_dropped => stop.reason.clone(),
                    None => stop.code.clone(),
                };
                let kind = if stop.is_dropped { Kind::Dropped } else { Kind::Fails };
                changes.push(self.change(kind, &detail, || [joined(before.iter().map(summary)), redact(&stop.reason)]));
            }
            if let Some((old, name)) = old.zip(new.destination.as_ref()) {
                changes.extend(self.changes_at(name, old, new));
            }
        }
        changes.sort_by(|a, b| a.identity().cmp(&b.identity()));
        changes.dedup_by(|a, b| a.identity() == b.identity());
        changes
    }

    /// The differences at a destination that both versions choose.
    fn changes_at(&self, name: &str, old: &Forecast, new: &Forecast) -> Vec<Change> {
        let mut changes = Vec::new();
        if let Some((from, to)) = old.tenant.clone().zip(new.tenant.clone()).filter(|(from, to)| from != to) {
            changes.push(self.change(Kind::Tenant, name, || [from, to]));
        }
        let Some(after) = new.sent.first() else { return changes };
        let Some(before) = old.sent.first() else {
            changes.push(self.change(Kind::Sent, name, || [old, new].map(summary)));
            return changes;
        };
        let (from, to) = (addresses(&self.old.relay, old), addresses(&self.new.relay, new));
        if from != to {
            changes.push(self.change(Kind::Address, name, || [redact(&from), redact(&to)]));
        }
        changes.extend(self.changes_of_headers(name, old, new));
        let varies_anyway = old.varying_transforms.is_some()
            && old.varying_transforms == new.varying_transforms
            && self.has_same_envelope(old, new);
        if !varies_anyway && !is_same_body(&before.body, &after.body) {
            changes.push(
                self.change(Kind::Body, name, || {
                    [before, after].map(|it| String::from_utf8_lossy(&it.body).into_owned())
                }),
            );
        }
        changes
    }

    /// The differences in the signatures, and in the names of the other headers.
    fn changes_of_headers(&self, name: &str, old: &Forecast, new: &Forecast) -> Vec<Change> {
        let mut changes = Vec::new();
        let Some((before, after)) = destination_of(&self.old.relay, old).zip(destination_of(&self.new.relay, new))
        else {
            return changes;
        };
        let signatures = [before, after].map(headers::signatures);
        if signatures[0] != signatures[1] {
            let [from, to] = signatures.map(|it| joined(it.headers().into_iter()));
            let detail =
                if from == to { format!("{name}: another form of {to}") } else { format!("{name}: {from} -> {to}") };
            changes.push(self.change(Kind::Signing, &detail, || [from, to]));
        }
        let [from, to] = [headers::names(before, old), headers::names(after, new)].map(|it| joined(it.into_iter()));
        if from != to {
            changes.push(self.change(Kind::Headers, name, || [from, to]));
        }
        changes
    }

    /// Whether both versions wrap the result of the transforms in the same way.
    fn has_same_envelope(&self, old: &Forecast, new: &Forecast) -> bool {
        let [before, after] = [destination_of(&self.old.relay, old), destination_of(&self.new.relay, new)].map(|it| {
            it.map(|it| {
                (it.shared_body().map(|batch| (batch.format, batch.element)), &it.batch_transform, &it.cloud_events)
            })
        });
        before == after
    }

    fn change(&self, kind: Kind, detail: &str, values: impl FnOnce() -> [String; 2]) -> Change {
        let values = self.shows_payloads.then(values).map(|[before, after]| Values { before, after });
        Change { kind, detail: detail.to_owned(), values }
    }

    /// The name of a destination in the new manifests, so that a rename with `formerNames` is no change.
    fn name_of<'a>(&'a self, forecast: &'a Forecast) -> Option<&'a str> {
        forecast.destination.as_deref().map(|name| self.new.relay.routes.current_name(name))
    }
}

fn joined(texts: impl Iterator<Item = impl Into<String>>) -> String {
    let sorted: BTreeSet<String> = texts.map(Into::into).collect();
    if sorted.is_empty() { "(none)".to_owned() } else { Vec::from_iter(sorted).join(", ") }
}

fn destination_of<'a>(relay: &'a Relay, forecast: &Forecast) -> Option<&'a Destination> {
    relay.destinations.iter().find(|it| Some(&it.name) == forecast.destination.as_ref())
}

fn summary(forecast: &Forecast) -> String {
    match &forecast.destination {
        Some(name) if !forecast.sent.is_empty() => format!("sent to {name}"),
        _ => joined(forecast.stops.iter().map(|stop| redact(&stop.reason))),
    }
}

/// The connector's addresses, and what only the manifest says: the server, or where the URL comes from.
fn addresses(relay: &Relay, forecast: &Forecast) -> String {
    let addresses = joined(forecast.sent.iter().map(|outgoing| outgoing.address.trim()));
    match destination_of(relay, forecast).map(|it| &it.connector) {
        Some(DestinationConnector::Http(http)) if matches!(http.url, HttpUrl::Fixed(_) | HttpUrl::Template { .. }) => {
            addresses
        }
        Some(connector) => format!("{} {}: {addresses}", connector.kind(), connector.endpoint()),
        None => addresses,
    }
}

/// White space and the order of fields do not count in JSON.
fn is_same_body(before: &[u8], after: &[u8]) -> bool {
    let parse = serde_json::from_slice::<Value>;
    before == after || parse(before).is_ok_and(|before| parse(after).is_ok_and(|after| before == after))
}
