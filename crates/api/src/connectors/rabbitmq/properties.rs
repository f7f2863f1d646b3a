//! `spec.rabbitmq.properties` of a Destination.

use queuebox_core::{
    amqp::Property,
    template::{Template, Vocabulary},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::check::Checker;

/// Templates for the AMQP properties of each message.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "camelCase")]
pub struct PropertiesSpec {
    /// Name of the application that publishes.
    #[schemars(length(min = 1, max = 1024))]
    pub app_id: Option<String>,
    /// Encoding that the body already has.
    #[schemars(length(min = 1, max = 1024))]
    pub content_encoding: Option<String>,
    /// Content type of the body. Default application/json, or that of a binary payload.
    #[schemars(length(min = 1, max = 1024))]
    pub content_type: Option<String>,
    /// ID that relates the message to others.
    #[schemars(length(min = 1, max = 1024))]
    pub correlation_id: Option<String>,
    /// Milliseconds after which RabbitMQ drops the message from a queue.
    #[schemars(length(min = 1, max = 1024))]
    pub expiration: Option<String>,
    /// Priority from 0 to 255.
    #[schemars(length(min = 1, max = 1024))]
    pub priority: Option<String>,
    /// Queue for replies.
    #[schemars(length(min = 1, max = 1024))]
    pub reply_to: Option<String>,
    /// Time in ISO 8601, such as {{ timestamp }}, or in seconds since 1970.
    #[schemars(length(min = 1, max = 1024))]
    pub timestamp: Option<String>,
    /// Type of the message.
    #[serde(rename = "type")]
    #[schemars(length(min = 1, max = 1024))]
    pub message_type: Option<String>,
    /// User who publishes. RabbitMQ compares it with the login.
    #[schemars(length(min = 1, max = 1024))]
    pub user_id: Option<String>,
}

impl PropertiesSpec {
    /// Returns the properties that are set.
    pub(super) fn check(&self, checker: &Checker<'_>) -> Vec<(Property, Template)> {
        let fields = [
            (Property::AppId, &self.app_id),
            (Property::ContentEncoding, &self.content_encoding),
            (Property::ContentType, &self.content_type),
            (Property::CorrelationId, &self.correlation_id),
            (Property::Expiration, &self.expiration),
            (Property::Priority, &self.priority),
            (Property::ReplyTo, &self.reply_to),
            (Property::Timestamp, &self.timestamp),
            (Property::Type, &self.message_type),
            (Property::UserId, &self.user_id),
        ];
        let mut templates = Vec::new();
        for (property, text) in fields {
            let Some(text) = text else { continue };
            let at = format!("spec.rabbitmq.properties.{}", property.as_str());
            let Some(template) = checker.template(&at, text, Vocabulary::Address) else { continue };
            if template.placeholders().next().is_none() && !property.accepts(text) {
                checker.error(&at, property.requirement());
            }
            templates.push((property, template));
        }
        templates
    }
}
