//! The emulator moto as SQS, SNS and STS, with boto3 as the other side.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::child::{Launch, Signal};
use crate::packages::{cache_dir, installed, on_path};
use crate::shared::{Peer, Server, process_wide};

/// The region of all queues and topics.
pub const AWS_REGION: &str = "eu-west-1";

/// A running emulator. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Aws {
    server: Arc<Server<State>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct State {
    port: u16,
}

impl Peer for State {
    const NAME: &'static str = "moto";

    fn prepare(folder: &Path) -> Result<(Launch, Self)> {
        let libraries = installed("moto", || Some(cache_dir().join("moto/libraries")).filter(|it| it.exists()))?;
        let state = State { port: crate::free_port() };
        std::fs::write(folder.join("aws.py"), include_str!("aws.py"))?;
        let mut env = environment(state.port);
        env.push(("PYTHONPATH".into(), libraries.to_string_lossy().into_owned()));
        let launch = Launch {
            program: on_path("python3")?,
            args: vec!["aws.py".into(), state.port.to_string()],
            env,
            unprivileged: false,
            before: String::new(),
            stop: Signal::Term,
        };
        Ok((launch, state))
    }

    fn ready(&self) -> Result<()> {
        let response = crate::nats::http_get(self.port, "/moto-api/data.json")?;
        ensure!(response.contains(" 200 OK"), "moto is not ready: {response}");
        Ok(())
    }
}

fn environment(port: u16) -> Vec<(String, String)> {
    let endpoint = format!("http://127.0.0.1:{port}");
    let variables = [
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL", &endpoint),
        ("AWS_ENDPOINT_URL_STS", &endpoint),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", crate::CANARY),
        ("AWS_SESSION_TOKEN", ""),
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
    ];
    variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec()
}

/// The emulator that all tests share. Tests keep apart by their own queues and topics.
pub async fn aws() -> Aws {
    crate::init();
    Aws { server: Server::shared(process_wide!(State).await.unwrap_or_else(|error| panic!("{error:#}"))) }
}

impl Aws {
    /// The port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.server.peer.port
    }

    /// `http://127.0.0.1:PORT`.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port())
    }

    /// Variables with which a program has made-up credentials, and asks neither AWS nor a metadata address.
    pub fn environment(&self) -> Vec<(String, String)> {
        environment(self.port())
    }

    /// Calls boto3, such as `("sqs", "send_message", …)`, or a helper of `aws.py` with the service `test`.
    pub async fn boto3(&self, service: &str, operation: &str, arguments: Value) -> Value {
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
        let url = format!("{}/boto3/{service}/{operation}", self.url());
        let response = client.post(url).json(&arguments).send().await.unwrap();
        assert!(response.status().is_success(), "{operation} failed; see {}/log", self.server.folder.display());
        response.json().await.unwrap()
    }

    /// Creates a queue, which is FIFO if its name ends in `.fifo`, and returns its URL.
    pub async fn create_queue(&self, name: &str) -> String {
        let attributes = if name.ends_with(".fifo") { json!({ "FifoQueue": "true" }) } else { json!({}) };
        let created = self.boto3("sqs", "create_queue", json!({ "QueueName": name, "Attributes": attributes })).await;
        created["QueueUrl"].as_str().unwrap().to_owned()
    }

    /// Creates a topic that delivers to the queue of the same name, and returns its ARN.
    pub async fn create_topic_for(&self, name: &str, is_raw: bool) -> String {
        let attributes = if name.ends_with(".fifo") { json!({ "FifoTopic": "true" }) } else { json!({}) };
        let created = self.boto3("sns", "create_topic", json!({ "Name": name, "Attributes": attributes })).await;
        let arn = created["TopicArn"].as_str().unwrap();
        let subscription = json!({
            "TopicArn": arn, "Protocol": "sqs", "Endpoint": arn.replace(":sns:", ":sqs:"),
            "Attributes": { "RawMessageDelivery": is_raw.to_string() },
        });
        self.boto3("sns", "subscribe", subscription).await;
        arn.to_owned()
    }

    /// Takes all messages of a queue that can be received, oldest first, as boto3 returns them.
    pub async fn drain(&self, queue_url: &str) -> Vec<Value> {
        serde_json::from_value(self.boto3("test", "drain", json!({ "url": queue_url })).await).unwrap()
    }

    /// The messages of a queue that are not deleted.
    pub async fn outstanding(&self, queue_url: &str) -> u64 {
        let asked = json!({ "QueueUrl": queue_url, "AttributeNames": ["All"] });
        let attributes = self.boto3("sqs", "get_queue_attributes", asked).await;
        let count = |name: &str| attributes["Attributes"][name].as_str().unwrap().parse::<u64>().unwrap();
        count("ApproximateNumberOfMessages") + count("ApproximateNumberOfMessagesNotVisible")
    }
}
