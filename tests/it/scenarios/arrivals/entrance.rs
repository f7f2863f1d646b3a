//! Takes generated messages to a Source, over its real protocol.

use futures::future::join_all;
use queuebox_testkit::{self as testkit, AWS_REGION, Aws};
use serde_json::{Value, json};
use tokio::{io::AsyncWriteExt, net::TcpStream};

use super::sender::{Content, Sent};
use crate::{
    brokers::{Broker, BrokerKind, Line, Message},
    support::{PATIENCE, Worker, merge},
};

pub const TOKEN: &str = testkit::CANARY;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Http,
    Broker(BrokerKind),
    Sqs,
    PubSub,
}

pub enum Entrance {
    Http,
    Broker(Line),
    Sqs { aws: Aws, url: String },
    PubSub(testkit::PubSub),
}

impl Entrance {
    pub async fn open(protocol: Protocol) -> Self {
        match protocol {
            Protocol::Http => Self::Http,
            Protocol::Broker(kind) => Self::Broker(Broker::shared(kind).await.line().await),
            Protocol::PubSub => Self::PubSub(testkit::pubsub().await),
            Protocol::Sqs => {
                let aws = testkit::aws().await;
                let url = aws.create_queue(&testkit::unique("qb")).await;
                Self::Sqs { aws, url }
            }
        }
    }

    /// The connector of the Source. Its broker soon gives the messages of a killed worker to the next one.
    pub fn manifest(&self) -> Value {
        match self {
            Self::Http => {
                json!({ "http": { "keepRefused": true, "auth": { "apiKey": { "keyFrom": { "env": "TOKEN" } } } } })
            }
            Self::Broker(line) => {
                let mut spec = line.as_source();
                if line.broker.kind() == BrokerKind::Nats {
                    merge(&mut spec, json!({ "nats": { "ackWait": "3s" } }));
                }
                spec
            }
            Self::PubSub(pubsub) => crate::scenarios::pubsub::source(pubsub),
            Self::Sqs { aws, url } => json!({ "sqs": {
                "queueUrl": url, "region": AWS_REGION, "endpoint": aws.url(), "waitTime": "1s", "visibilityTimeout": "5s",
            } }),
        }
    }

    /// Sends each message once, whatever becomes of it.
    pub async fn send(&self, worker: &Worker, source: &str, messages: Vec<Sent>) {
        match self {
            Self::Http => _ = join_all(messages.iter().map(|sent| post(worker, source, sent))).await,
            Self::Broker(line) => {
                let message = |sent: Sent| Message { headers: sent.headers, ..Message::new(sent.body) };
                line.publish(&Vec::from_iter(messages.into_iter().map(message))).await;
            }
            Self::PubSub(pubsub) => {
                let message = |sent: Sent| json!({ "data": sent.body, "attributes": Value::from_iter(sent.headers) });
                pubsub.publish(messages.into_iter().map(message)).await;
            }
            Self::Sqs { aws, url } => {
                let entry = |sent: &Sent| {
                    let text = |value| json!({ "DataType": "String", "StringValue": value });
                    let attributes: Value = sent.headers.iter().map(|(name, value)| (*name, text(value))).collect();
                    json!({ "Id": sent.n.to_string(), "MessageBody": sent.body, "MessageAttributes": attributes })
                };
                let entries = Vec::from_iter(messages.iter().map(entry));
                aws.boto3("sqs", "send_message_batch", json!({ "QueueUrl": url, "Entries": entries })).await;
            }
        }
    }

    pub async fn all_acknowledged(&self) {
        match self {
            Self::Http => {}
            Self::Broker(line) => line.all_acknowledged().await,
            Self::PubSub(pubsub) => crate::scenarios::pubsub::all_acknowledged(pubsub).await,
            Self::Sqs { aws, url } => {
                testkit::eventually("all are deleted", PATIENCE, async || {
                    (aws.outstanding(url).await == 0).then_some(())
                })
                .await;
            }
        }
    }
}

async fn post(worker: &Worker, source: &str, sent: &Sent) {
    let mut headers = vec![("x-api-key", TOKEN)];
    headers.extend(sent.headers.iter().map(|(name, value)| (*name, value.as_str())));
    if sent.hangs_up {
        let lines: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let head =
            format!("POST /inbox/{source} HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n{lines}", sent.body.len());
        let mut stream = TcpStream::connect(("127.0.0.1", worker.http)).await.unwrap();
        return stream.write_all(format!("{head}\r\n{}", sent.body).as_bytes()).await.unwrap();
    }
    let allowed: &[u16] = match sent.content {
        Content::Usable => &[200, 202, 500],
        Content::Filtered => &[202],
        Content::NotJson | Content::Unstorable => &[400],
        Content::FailsTransform => &[422],
    };
    let response = worker.post_with(source, &headers, &sent.body).await;
    assert!(allowed.contains(&response.status), "{sent:?}: {response:?}");
}
