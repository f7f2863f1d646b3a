//! Workers as processes of their own, as users run them. Their program may be another version than the one that measures.

use std::{
    net::{SocketAddr, TcpListener},
    path::Path,
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use futures::future::select_all;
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
    suites::PATIENCE,
};

/// A program with the manifests of one Relay.
pub struct Program<'a> {
    path: &'a Path,
    /// The Relay's `spec` without the ports, which differ for each worker.
    relay: Value,
    /// All other manifests.
    objects: Vec<Value>,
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
        let relay = json!({ "database": database_spec(&database.url), "routes": routes });
        let source = json!({
            "relayRef": { "name": "bench" }, "topic": TOPIC, "idempotencyKeyPath": "$.id",
            "http": { "path": "/bench", "auth": { "none": {} } },
        });
        let mut objects = vec![
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "bench" },
                    "stringData": { "database": database.url } }),
            object("Source", SOURCE, source),
        ];
        for (index, spec) in destinations.into_iter().enumerate() {
            objects.push(object("Destination", &format!("sink-{index}"), spec));
        }
        let program = Self { path, relay, objects };
        let status = program.spawn("migrate").await?.child.wait().await?;
        ensure!(status.success(), "{} migrate exited with {status}", path.display());
        Ok(program)
    }

    /// Gives its workers a console without a login.
    pub fn with_console(mut self) -> Self {
        self.relay["admin"] = json!({ "enabled": true, "insecure": true });
        self
    }

    /// Starts workers, and waits until they have shared the lanes and receive webhooks.
    pub async fn start(&self, workers: u64, database: &Database) -> anyhow::Result<Fleet> {
        let mut fleet = self.run(workers).await?;
        for table in ["outbox", "inbox"] {
            fleet.during(database.wait_for_lanes(table, workers, PATIENCE)).await?;
        }
        Ok(fleet)
    }

    /// Starts workers, without waiting for their lanes.
    pub async fn run(&self, workers: u64) -> anyhow::Result<Fleet> {
        let mut fleet = Fleet::default();
        for _ in 0..workers {
            self.add_worker(&mut fleet).await?;
        }
        Ok(fleet)
    }

    /// Starts a worker, and waits until it listens. Until then, its ports could be chosen for the next one too.
    pub async fn add_worker(&self, fleet: &mut Fleet) -> anyhow::Result<()> {
        let process = self.spawn("run").await?;
        let data_port = process.data_port;
        fleet.processes.push(process);
        let listens = async {
            while TcpStream::connect(data_port).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Ok(())
        };
        tokio::time::timeout(PATIENCE, fleet.during(listens)).await.context("the worker did not start")?
    }

    async fn spawn(&self, command: &str) -> anyhow::Result<Process> {
        let (data_port, management_port) = free_ports()?;
        let mut relay = self.relay.clone();
        relay["http"] =
            json!({ "address": "127.0.0.1", "port": data_port.port(), "managementPort": management_port.port() });
        let relay = object("Relay", "bench", relay);
        let manifests: Vec<_> = self.objects.iter().chain([&relay]).map(Value::to_string).collect();
        let mut child = Command::new(self.path)
            .args([command, "--file", "-", "--log", "error"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", self.path.display()))?;
        let mut input = child.stdin.take().context("no standard input")?;
        let written = input.write_all(manifests.join("\n---\n").as_bytes()).await;
        written.with_context(|| format!("{} does not read manifests", self.path.display()))?;
        Ok(Process { data_port, management_port, ..Process::without_port(child) })
    }
}

fn free_ports() -> std::io::Result<(SocketAddr, SocketAddr)> {
    let (first, second) = (TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?);
    Ok((first.local_addr()?, second.local_addr()?))
}

/// The running workers of one relay. Each figure is the sum over all of them. They are killed when this is dropped.
#[derive(Default)]
pub struct Fleet {
    /// The oldest first.
    processes: Vec<Process>,
}

impl Fleet {
    /// Adds a process of another relay, which receives no webhooks.
    pub fn adopt(&mut self, child: Child) {
        self.processes.push(Process::without_port(child));
    }

    pub fn size(&self) -> usize {
        self.processes.len()
    }

    /// Takes out the oldest worker, which may then exit.
    pub fn remove_oldest(&mut self) -> Process {
        self.processes.remove(0)
    }

    /// Where the workers receive webhooks.
    pub fn data_ports(&self) -> Vec<SocketAddr> {
        self.processes.iter().map(|process| process.data_port).collect()
    }

    /// Where the workers have their consoles.
    pub fn management_ports(&self) -> Vec<SocketAddr> {
        self.processes.iter().map(|process| process.management_port).collect()
    }

    /// Asks each worker to stop, and waits for its end.
    pub async fn stop(self) -> anyhow::Result<()> {
        for mut process in self.processes {
            process.terminate().await?;
            process.child.wait().await?;
        }
        Ok(())
    }

    /// Waits for `work`, and fails if a worker exits meanwhile. The fleet must not be empty.
    pub async fn during<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let exits = self.processes.iter_mut().map(|process| Box::pin(process.child.wait()));
        tokio::select! {
            done = work => done,
            (status, ..) = select_all(exits) => bail!("a worker exited with {}", status?),
        }
    }

    /// The same, and also returns the most sockets that the workers had open meanwhile.
    pub async fn counting_sockets<T>(
        &mut self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<(T, Option<usize>)> {
        let (mut work, mut most) = (std::pin::pin!(work), None);
        loop {
            let done = tokio::time::timeout(Duration::from_millis(500), self.during(&mut work)).await;
            most = most.max(self.processes.iter().map(Process::sockets).sum());
            if let Ok(done) = done {
                return Ok((done?, most));
            }
        }
    }

    /// Their processor time so far.
    pub fn cpu(&self) -> Option<Duration> {
        self.processes.iter().map(|process| cpu::of_process(process.id)).sum()
    }

    /// Their resident memory. Code that they share counts for each.
    pub fn memory_bytes(&self) -> Option<u64> {
        Some(self.sum_of("VmRSS:")? * 1024)
    }

    /// The most resident memory that each has had.
    pub fn peak_memory_bytes(&self) -> Option<u64> {
        Some(self.sum_of("VmHWM:")? * 1024)
    }

    /// Their threads at present.
    pub fn threads(&self) -> Option<u64> {
        self.sum_of("Threads:")
    }

    fn sum_of(&self, field: &str) -> Option<u64> {
        self.processes.iter().map(|process| process.status_of(field)).sum()
    }
}

/// A running worker. It is killed when this is dropped.
pub struct Process {
    child: Child,
    id: u32,
    /// Where it receives webhooks.
    data_port: SocketAddr,
    management_port: SocketAddr,
}

impl Process {
    fn without_port(child: Child) -> Self {
        let none = SocketAddr::from(([127, 0, 0, 1], 0));
        Self { id: child.id().unwrap_or_default(), child, data_port: none, management_port: none }
    }

    /// Asks it to stop, as Kubernetes does.
    pub async fn terminate(&self) -> anyhow::Result<()> {
        let status = Command::new("sh").args(["-c", &format!("kill -TERM {}", self.id)]).status().await?;
        ensure!(status.success(), "cannot stop the worker");
        Ok(())
    }

    fn sockets(&self) -> Option<usize> {
        let files = std::fs::read_dir(format!("/proc/{}/fd", self.id)).ok()?;
        let targets = files.flatten().filter_map(|file| file.path().read_link().ok());
        Some(targets.filter(|target| target.to_string_lossy().starts_with("socket:")).count())
    }

    fn status_of(&self, field: &str) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id)).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        line.split_whitespace().next()?.parse().ok()
    }
}
