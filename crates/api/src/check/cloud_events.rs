//! Rules of `Destination.spec.cloudEvents`, and of the `headers` that it reads.

use queuebox_core::{
    cloud_events::{attribute, problem},
    settings::{CloudEventsMode, HttpMethod},
    template::Vocabulary,
};

use super::Checker;
use crate::{checked::CloudEvents, spec::DestinationSpec};

pub(super) fn check(checker: &Checker<'_>, destination: &DestinationSpec) -> Option<CloudEvents> {
    let spec = destination.cloud_events.as_ref()?;
    let is_of_uri = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/?#[]@!$&'()*+,;=%".contains(&byte);
    if spec.source.as_ref().is_some_and(|source| !source.bytes().all(is_of_uri)) {
        checker.error(
            "spec.cloudEvents.source",
            "must be a URI or a path, such as /shop; percent-encode other characters",
        );
    }
    if destination.connector.http.as_ref().is_some_and(|http| http.method == Some(HttpMethod::Get)) {
        checker.error("spec.cloudEvents", "requires a body, and GET sends none; change http.method");
    }
    let properties = destination.connector.rabbitmq.as_ref().and_then(|it| it.properties.as_ref());
    if properties.is_some_and(|it| it.content_type.is_some()) {
        checker.error_with_hint(
            "spec.rabbitmq.properties.contentType",
            "cloudEvents sets this property",
            "name the type of the payload as Content-Type in spec.headers",
        );
    }
    let mut data_content_type = "application/json".to_owned();
    let mut attributes = Vec::new();
    for (header, value) in destination.headers.iter().flatten() {
        let at = format!("spec.headers.{header}");
        if header.eq_ignore_ascii_case("content-type") {
            if !is_json_data(value) {
                checker.error(&at, "with cloudEvents this is the type of the payload: use application/json, or a type that ends in +json");
            }
            data_content_type.clone_from(value);
        } else if let Some((name, value)) = attribute(header, value) {
            if matches!(&*name, "id" | "time" | "specversion" | "datacontenttype") {
                checker.error(&at, "cloudEvents sets this attribute; remove it");
            } else if let Some(problem) = problem(&name, &value) {
                checker.error(&at, format!("invalid CloudEvents attribute: {problem}"));
            }
            attributes.push((name, value.into_owned()));
        }
    }
    let event_type = spec.event_type.as_deref().unwrap_or("{{ topic }}");
    let shares_body = destination.batch.is_some() && destination.connector.http.is_some();
    Some(CloudEvents {
        mode: spec.mode.or(shares_body.then_some(CloudEventsMode::Structured)).unwrap_or_default(),
        source: spec.source.clone(),
        event_type: checker.template("spec.cloudEvents.type", event_type, Vocabulary::Address)?,
        data_content_type,
        attributes,
    })
}

/// JSON, but not an envelope. RabbitMQ's property has room for 255 bytes.
fn is_json_data(content_type: &str) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let is_json = media_type == "application/json" || media_type.ends_with("+json");
    is_json && !media_type.starts_with("application/cloudevents") && content_type.len() <= 255
}
