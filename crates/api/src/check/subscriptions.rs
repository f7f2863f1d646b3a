//! Warns of two Sources on one subscription. The broker gives each message to only one of them.

use super::{Checker, source::Draft};
use crate::connectors::SourceConnector;

pub(super) fn warn_of_shared(sources: &[(&Checker<'_>, Draft)]) {
    let checked = sources.iter().filter_map(|(checker, draft)| Some((*checker, draft.checked.as_ref()?)));
    let receiving: Vec<_> = checked.filter(|(_, source)| !source.paused).collect();
    for (index, (checker, source)) in receiving.iter().enumerate() {
        // In another namespace, the same host name or Secret may mean another broker.
        let mut earlier =
            receiving[..index].iter().filter(|(other, _)| other.object.namespace == checker.object.namespace);
        let twin = earlier.find_map(|(_, other)| Some((&other.name, shared(&source.connector, &other.connector)?)));
        if let Some((name, (path, advice))) = twin {
            checker
                .warning(path, format!("Source {name} has it too, so each gets only a part of the messages; {advice}"));
        }
    }
}

/// The field that names the subscription of both, and what to do.
fn shared(one: &SourceConnector, other: &SourceConnector) -> Option<(&'static str, &'static str)> {
    match (one, other) {
        (SourceConnector::Kafka(one), SourceConnector::Kafka(other)) => {
            let is_shared = have_common_server(&one.cluster.bootstrap_servers, &other.cluster.bootstrap_servers)
                && one.settings.group_id == other.settings.group_id
                && one.settings.topics.iter().any(|topic| other.settings.topics.contains(topic));
            is_shared.then_some((
                "spec.kafka.groupId",
                "give each its own group (by default, a new one reads old records again)",
            ))
        }
        (SourceConnector::Nats(one), SourceConnector::Nats(other)) => {
            let is_shared = have_common_server(&one.connection.servers, &other.connection.servers)
                && one.connection.domain == other.connection.domain
                && one.settings.stream == other.settings.stream
                && one.settings.durable == other.settings.durable;
            is_shared.then_some((
                "spec.nats.durable",
                "give each its own durable, unless their accounts differ (a new one reads old messages again)",
            ))
        }
        (SourceConnector::RabbitMq(one), SourceConnector::RabbitMq(other)) => {
            let is_shared = one.connection.url == other.connection.url && one.settings.queue == other.settings.queue;
            is_shared.then_some(("spec.rabbitmq.queueName", "give each its own queue, unless it is a stream"))
        }
        (SourceConnector::Sqs(one), SourceConnector::Sqs(other)) => (one.settings.queue_url
            == other.settings.queue_url)
            .then_some(("spec.sqs.queueUrl", "give each its own queue")),
        (SourceConnector::PubSub(one), SourceConnector::PubSub(other)) => (one.subscription.name
            == other.subscription.name)
            .then_some(("spec.pubsub.subscription", "give each its own subscription")),
        // The kinds are listed, so that a new one does not compile without its rule.
        (
            SourceConnector::Http(_)
            | SourceConnector::Kafka(_)
            | SourceConnector::Nats(_)
            | SourceConnector::RabbitMq(_)
            | SourceConnector::PubSub(_)
            | SourceConnector::Sqs(_),
            _,
        ) => None,
    }
}

fn have_common_server(one: &str, other: &str) -> bool {
    one.split(',').any(|server| other.split(',').any(|it| it.trim() == server.trim()))
}
