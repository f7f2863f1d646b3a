//! A worker as a process of its own, as users run it. Its program may be another version than the one that measures.

use std::{
    net::{SocketAddr, TcpListener},
    path::Path,
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    process::{Child, Command},
};

use crate::{
    cpu,
    database::Database,
    relay::{SOURCE, TOPIC, database_spec, object},
};

/// A program with the manifests of one Relay.
pub struct Program<'a> {
    path: &'a Path,
    manifests: String,
    data_port: SocketAddr,
}

impl<'a> Program<'a> {
    /// Creates the tables of a Relay with one webhook source, and one route to all `receivers`.
    pub async fn migrate(path: &'a Path, database: &Database, receivers: &[SocketAddr]) -> anyhow::Result<Self> {
        Self::migrate_with(path, database, receivers, &json!({})).await
    }

    /// The same, with further `settings` in each Destination.
    pub async fn migrate_with(
        path: &'a Path,
        database: &Database,
        receivers: &[SocketAddr],
        settings: &Value,
    ) -> anyhow::Result<Self> {
        let names: Vec<String> = (0..receivers.len()).map(|index| format!("sink-{index}")).collect();
        let destinations: Vec<_> = receivers.iter().map(|address| (*address, settings.clone())).collect();
        Self::migrate_routes(path, database, &destinations, json!([{ "topics": ["**"], "destinations": names }])).await
    }

    /// The same with any `routes`. The destinations, each with its receiver and its settings, are named `sink-0` and so on.
    pub async fn migrate_routes(
        path: &'a Path,
        database: &Database,
        destinations: &[(SocketAddr, Value)],
        routes: Value,
    ) -> anyhow::Result<Self> {
        let specs = destinations.iter().cloned().map(|(address, mut spec)| {
            if spec["http"].get("endpointsFrom").is_none() {
                spec["http"]["url"] = json!(format!("http://{address}/"));
            }
            spec
        });
        Self::migrate_specs(path, database, specs.collect(), routes).await
    }

    /// The same with the whole `spec` of each Destination.
    pub async fn migrate_specs(
        path: &'a Path,
        database: &Database,
        destinations: Vec<Value>,
        routes: Value,
    ) -> anyhow::Result<Self> {
        let ports = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
        let (data_port, management_port) = (ports[0].local_addr()?, ports[1].local_addr()?);
        let relay = json!({
            "database": database_spec(&database.url),
            "routes": routes,
            "http": { "address": "127.0.0.1", "port": data_port.port(), "managementPort": management_port.port() },
        });
        let source = json!({
            "relayRef": { "name": "bench" }, "http": { "path": "/bench" }, "topic": TOPIC, "idempotencyKeyPath": "$.id",
        });
        let mut objects = vec![
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "bench" },
                    "stringData": { "database": database.url } }),
            object("Relay", "bench", relay),
            object("Source", SOURCE, source),
        ];
        for (index, spec) in destinations.into_iter().enumerate() {
            objects.push(object("Destination", &format!("sink-{index}"), spec));
        }
        let manifests = objects.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n");
        let program = Self { path, manifests, data_port };
        let status = program.spawn("migrate").await?.wait().await?;
        ensure!(status.success(), "{} migrate exited with {status}", path.display());
        Ok(program)
    }

    /// Starts a worker, without waiting for it.
    pub async fn run(&self) -> anyhow::Result<Process> {
        let child = self.spawn("run").await?;
        Ok(Process { id: child.id().unwrap_or_default(), child, data_port: self.data_port })
    }

    async fn spawn(&self, command: &str) -> anyhow::Result<Child> {
        let mut child = Command::new(self.path)
            .args([command, "--file", "-", "--log", "error"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", self.path.display()))?;
        let mut input = child.stdin.take().context("no standard input")?;
        let written = input.write_all(self.manifests.as_bytes()).await;
        written.with_context(|| format!("{} does not read manifests", self.path.display()))?;
        Ok(child)
    }
}

/// A running worker. It is killed when this is dropped.
pub struct Process {
    child: Child,
    id: u32,
    /// Where it receives webhooks.
    pub data_port: SocketAddr,
}

impl Process {
    /// Watches another relay, which receives no webhooks.
    pub fn without_port(child: Child) -> Self {
        Self { id: child.id().unwrap_or_default(), child, data_port: ([127, 0, 0, 1], 0).into() }
    }

    /// Waits for `work`, which would never end without the worker.
    pub async fn during<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        tokio::select! {
            done = work => done,
            status = self.child.wait() => bail!("the worker exited with {}", status?),
        }
    }

    /// The same, and also returns the most sockets that the worker had open meanwhile.
    pub async fn counting_sockets<T>(
        &mut self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<(T, Option<usize>)> {
        let (directory, mut most) = (format!("/proc/{}/fd", self.id), None);
        let is_socket = |file: &std::fs::DirEntry| {
            file.path().read_link().is_ok_and(|it| it.to_string_lossy().starts_with("socket:"))
        };
        let mut work = std::pin::pin!(self.during(work));
        loop {
            let done = tokio::time::timeout(Duration::from_millis(500), &mut work).await;
            most = most.max(std::fs::read_dir(&directory).ok().map(|files| files.flatten().filter(is_socket).count()));
            if let Ok(done) = done {
                return Ok((done?, most));
            }
        }
    }

    /// Waits until it has lanes and receives webhooks.
    pub async fn ready(&mut self, database: &Database, patience: Duration) -> anyhow::Result<()> {
        let data_port = self.data_port;
        let ready = async {
            let scopes =
                "SELECT count(DISTINCT scope) FROM queuebox_lane WHERE worker IN (SELECT worker FROM queuebox_worker)";
            while database.count(scopes).await? < 2 || TcpStream::connect(data_port).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Ok(())
        };
        tokio::time::timeout(patience, self.during(ready)).await.context("the worker did not start")?
    }

    /// Asks it to stop, as Kubernetes does.
    pub async fn terminate(&self) -> anyhow::Result<()> {
        let status = Command::new("sh").args(["-c", &format!("kill -TERM {}", self.id)]).status().await?;
        ensure!(status.success(), "cannot stop the worker");
        Ok(())
    }

    /// Its processor time so far.
    pub fn cpu(&self) -> Option<Duration> {
        cpu::of_process(self.id)
    }

    /// Its resident memory.
    pub fn memory_bytes(&self) -> Option<u64> {
        self.bytes_of("VmRSS:")
    }

    /// The most resident memory that it has had.
    pub fn peak_memory_bytes(&self) -> Option<u64> {
        self.bytes_of("VmHWM:")
    }

    /// Its threads at present.
    pub fn threads(&self) -> Option<u64> {
        self.status_of("Threads:")
    }

    fn bytes_of(&self, field: &str) -> Option<u64> {
        Some(self.status_of(field)? * 1024)
    }

    fn status_of(&self, field: &str) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id)).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        line.split_whitespace().next()?.parse().ok()
    }
}
