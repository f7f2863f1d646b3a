//! Google's emulator of Pub/Sub behind the proxy `pubsub.py`, with Google's Python client as the other side.

use std::{
    net::TcpStream,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Result, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    child::{Launch, Signal},
    packages::{cache_dir, installed, on_path, workspace_root},
    shared::{Peer, Server, process_wide},
    skip::skip_even_in_ci,
};

const JAR_VARIABLE: &str = "QUEUEBOX_TEST_PUBSUB_JAR";
const JAR_DIRECTORY: &str = "/usr/lib/google-cloud-sdk/platform/pubsub-emulator/lib";

/// With these variables, a program finds no Google credentials and asks no metadata server.
pub(crate) const NO_GOOGLE_LOGIN: [(&str, &str); 2] =
    [("GCE_METADATA_HOST", "127.0.0.1:1"), ("GOOGLE_APPLICATION_CREDENTIALS", "/dev/null")];

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Emulator {
    port: u16,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct LimitsProxy {
    port: u16,
}

fn jar() -> Result<PathBuf> {
    let of_package = || Some(std::fs::read_dir(JAR_DIRECTORY).ok()?.flatten().next()?.path());
    if let Some(jar) = std::env::var_os(JAR_VARIABLE).map(PathBuf::from).or_else(of_package).filter(|it| it.is_file()) {
        return Ok(jar);
    }
    let reason = format!("they need Google's package google-cloud-cli-pubsub-emulator, or its jar in {JAR_VARIABLE}");
    skip_even_in_ci(&reason);
    bail!("cannot run the tests of Pub/Sub: {reason}")
}

fn launch(program: &str, args: &[&str]) -> Result<Launch> {
    let libraries = installed("pubsub", || Some(cache_dir().join("pubsub/libraries")).filter(|it| it.exists()))?;
    let mut env = NO_GOOGLE_LOGIN.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    env.push(("PYTHONPATH".into(), libraries.to_string_lossy().into_owned()));
    let args = args.iter().map(|&arg| arg.into()).collect();
    Ok(Launch { program: on_path(program)?, args, env, unprivileged: false, before: String::new(), stop: Signal::Term })
}

impl Peer for Emulator {
    const NAME: &'static str = "pubsub";

    fn prepare(_: &Path) -> Result<(Launch, Self)> {
        let (jar, port) = (jar()?.to_string_lossy().into_owned(), crate::free_port());
        let args = ["-Xmx768m", "-XX:TieredStopAtLevel=1", "-jar", &jar, "--host=127.0.0.1", &format!("--port={port}")];
        Ok((launch("java", &args)?, Self { port }))
    }

    fn ready(&self) -> Result<()> {
        Ok(TcpStream::connect(("127.0.0.1", self.port)).map(drop)?)
    }
}

impl Peer for LimitsProxy {
    const NAME: &'static str = "pubsub-proxy";

    fn prepare(_: &Path) -> Result<(Launch, Self)> {
        let (script, port) = (workspace_root().join("crates/testkit/src/pubsub.py"), crate::free_port());
        Ok((launch("python3", &[&script.to_string_lossy(), &port.to_string()])?, Self { port }))
    }

    fn ready(&self) -> Result<()> {
        Ok(TcpStream::connect(("127.0.0.1", self.port)).map(drop)?)
    }
}

/// A topic of one test, with a subscription that keeps order.
#[derive(Debug, Clone)]
pub struct PubSub {
    pub topic: String,
    pub subscription: String,
    emulator: Arc<Server<Emulator>>,
    proxy: Arc<Server<LimitsProxy>>,
}

/// Creates a topic and a subscription at the emulator that all tests share.
pub async fn pubsub() -> PubSub {
    crate::init();
    let name = crate::unique("qb");
    let pubsub = PubSub {
        topic: format!("projects/test/topics/{name}"),
        subscription: format!("projects/test/subscriptions/{name}"),
        emulator: Server::shared(process_wide!(Emulator).await.unwrap_or_else(|error| panic!("{error:#}"))),
        proxy: Server::shared(process_wide!(LimitsProxy).await.unwrap_or_else(|error| panic!("{error:#}"))),
    };
    pubsub.call("create", Value::Null).await;
    pubsub
}

impl PubSub {
    /// The port of the proxy on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.proxy.peer.port
    }

    /// The `endpoint` for a manifest.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port())
    }

    /// Calls a method of `Peer` in `pubsub.py`, such as `create` or `delete`.
    pub async fn call(&self, method: &str, argument: Value) -> Value {
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
        let body = json!({ "emulator": self.emulator.peer.port, "topic": self.topic, "argument": argument });
        let response = client.post(format!("{}/test/{method}", self.url())).json(&body).send().await;
        let log = self.proxy.folder.join("log");
        response.unwrap_or_else(|_| panic!("{method} failed; see {}", log.display())).json().await.unwrap()
    }

    /// Publishes in order. A message has `data` as a string or an array of bytes, and may have `key` and `attributes`.
    pub async fn publish(&self, messages: impl IntoIterator<Item = Value>) {
        self.call("publish", Value::from_iter(messages)).await;
    }

    /// Reads what waits, and returns all messages that were read so far. Their `data` has a character for each byte.
    pub async fn read(&self) -> Vec<Value> {
        serde_json::from_value(self.call("read", Value::Null).await).unwrap()
    }

    /// The number of published messages that are not acknowledged.
    pub async fn outstanding(&self) -> u64 {
        self.call("outstanding", Value::Null).await.as_u64().unwrap()
    }
}
