//! Refuses two Sources on one subscription. The broker would give each message to only one of them.

use super::{Checker, source::Draft};
use crate::connectors::SourceConnector;

/// A subscription that two Sources name.
struct Shared {
    path: &'static str,
    hint: &'static str,
    /// False if only the broker knows whether the names mean the same.
    is_certain: bool,
}

pub(super) fn refuse_shared(sources: &[(&Checker<'_>, Draft)]) {
    let checked = sources.iter().filter_map(|(checker, draft)| Some((*checker, draft.checked.as_ref()?)));
    let receiving: Vec<_> = checked.filter(|(_, source)| !source.paused).collect();
    for (index, (checker, source)) in receiving.iter().enumerate() {
        // In another namespace, the same host name or Secret may mean another broker.
        let earlier = receiving[..index].iter().filter(|(other, _)| other.object.namespace == checker.object.namespace);
        let twins = earlier.filter_map(|(_, other)| Some((&other.name, shared(&source.connector, &other.connector)?)));
        if let Some((name, Shared { path, hint, is_certain })) = twins.min_by_key(|(_, it)| !it.is_certain) {
            let message = format!("Source {name} has it too, so each would get only a part of the messages");
            if is_certain {
                checker.error_with_hint(path, &message, hint);
            } else {
                checker.warning(path, format!("{message} if their logins belong to one account; {hint}"));
            }
        }
    }
}

fn shared(one: &SourceConnector, other: &SourceConnector) -> Option<Shared> {
    let certain = |path, hint| Shared { path, hint, is_certain: true };
    match (one, other) {
        (SourceConnector::Kafka(one), SourceConnector::Kafka(other)) => {
            let is_shared = have_common_server(&one.cluster.bootstrap_servers, &other.cluster.bootstrap_servers)
                && one.settings.group_id == other.settings.group_id
                && one.settings.topics.iter().any(|topic| other.settings.topics.contains(topic));
            let hint = "give each its own group; by default, a new one reads old records again";
            is_shared.then(|| certain("spec.kafka.groupId", hint))
        }
        (SourceConnector::Nats(one), SourceConnector::Nats(other)) => {
            let is_shared = have_common_server(&one.connection.servers, &other.connection.servers)
                && one.connection.domain == other.connection.domain
                && one.settings.stream == other.settings.stream
                && one.settings.durable == other.settings.durable;
            is_shared.then(|| Shared {
                path: "spec.nats.durable",
                hint: "give each its own durable; a new one reads old messages again",
                // Each account has its own streams.
                is_certain: one.connection.login == other.connection.login
                    && one.connection.tls == other.connection.tls,
            })
        }
        (SourceConnector::RabbitMq(one), SourceConnector::RabbitMq(other)) => {
            let is_shared = one.connection.url == other.connection.url
                && one.settings.queue == other.settings.queue
                && !(one.settings.is_stream && other.settings.is_stream);
            let hint = "give each its own queue; if this one is a stream, set rabbitmq.stream: true in both";
            is_shared.then(|| certain("spec.rabbitmq.queueName", hint))
        }
        (SourceConnector::Sqs(one), SourceConnector::Sqs(other)) => (one.settings.queue_url
            == other.settings.queue_url)
            .then(|| certain("spec.sqs.queueUrl", "give each its own queue")),
        (SourceConnector::PubSub(one), SourceConnector::PubSub(other)) => (one.subscription.name
            == other.subscription.name)
            .then(|| certain("spec.pubsub.subscription", "give each its own subscription")),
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
    one.split(',').any(|server| other.split(',').any(|it| host_and_port(it) == host_and_port(server)))
}

/// One spelling for the addresses of a server. 4222 is the default port of NATS, and Kafka has none.
fn host_and_port(server: &str) -> String {
    let server = server.trim().to_ascii_lowercase();
    let address = server.split_once("://").map_or(server.as_str(), |(_, address)| address);
    address.trim_end_matches('/').trim_end_matches(":4222").replace("127.0.0.1", "localhost")
}
