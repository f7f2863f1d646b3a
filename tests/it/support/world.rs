//! One Relay with everything around it.
//!
//! Its manifests are JSON values, so that a scenario states only what it is about: [`World::relay`],
//! [`World::destination`] and [`World::source`] merge their patch into the `spec` (a `null` takes a field away).
//! Without routes everything goes to the destination `receiver`.
//!
//! Every setting has the default that users get, with two exceptions. The back-off is short, because each scenario with a
//! failed attempt would wait for it. And the admin API is on, through which scenarios look at a worker.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use queuebox_testkit::{self as testkit, Process, Recorder};
use serde_json::{Value, json};

use super::{Db, Kind, PATIENCE, Worker, merge, number};

/// One Relay with its manifests, database, receiver and workers.
#[derive(Debug)]
pub struct World {
    /// Name of the Relay.
    name: String,
    /// Its UID, where it is that of a cluster.
    uid: Option<String>,
    pub db: Db,
    /// Where the destination `receiver` sends to.
    pub receiver: Recorder,
    folder: tempfile::TempDir,
    relay: Value,
    others: BTreeMap<(&'static str, String), Value>,
    environment: Vec<(String, Option<String>)>,
    workers: Mutex<Vec<Arc<Worker>>>,
}

impl World {
    /// An empty database of this kind, a receiver, and manifests that send everything to it.
    pub async fn on(kind: Kind) -> World {
        let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
        let db = Db::fresh(kind, folder.path()).await;
        World::with(db, folder).await
    }

    /// A world around a database that is there already; `folder` ends with the world.
    pub async fn with(db: Db, folder: tempfile::TempDir) -> World {
        let receiver = Recorder::start().await;
        let relay = json!({
            "database": db.manifest(),
            "routes": [{ "topics": ["**"], "destinations": ["receiver"] }],
            "outbox": { "backoff": { "initial": "200ms", "max": "1s" } },
            "admin": { "enabled": true, "insecure": true },
        });
        let environment = vec![("DATABASE_URL".to_owned(), Some(db.address.clone()))];
        let world = World {
            name: "shop".to_owned(),
            uid: None,
            db,
            receiver,
            folder,
            relay,
            others: BTreeMap::new(),
            environment,
            workers: Mutex::default(),
        };
        let url = world.receiver.url_for("/events");
        world.destination("receiver", json!({ "http": { "url": url } }))
    }

    /// Changes the Relay's `spec`.
    pub fn relay(mut self, patch: Value) -> Self {
        merge(&mut self.relay, patch);
        self
    }

    /// The shortest lease, for a scenario that waits for the end of one. A busy machine may let it end in a living
    /// worker too, and then messages come twice.
    pub fn short_lease(self) -> Self {
        self.lease("3s")
    }

    /// A short time-out of the destination `receiver`, for a scenario that waits for the end of an unanswered request.
    pub fn short_timeout(self) -> Self {
        self.destination("receiver", json!({ "http": { "timeout": "5s" } }))
    }

    /// Sets the lease of the workers that are started from now on.
    pub fn lease(self, length: &str) -> Self {
        self.relay(json!({ "outbox": { "claimTimeout": length } }))
    }

    /// Gives the Relay of the workers that are started from now on another name.
    pub fn named(mut self, name: &str) -> Self {
        name.clone_into(&mut self.name);
        self
    }

    /// The workers that are started from now on are those of the Relay in this Kubernetes cluster.
    pub fn of_cluster(mut self, cluster: &str) -> Self {
        self.uid = Some(format!("uid-in-{cluster}"));
        self.env("QUEUEBOX_CLUSTER_NAME", cluster)
    }

    /// Replaces the routes: topics and destinations of each.
    pub fn routes(self, routes: &[(&str, &[&str])]) -> Self {
        let routes: Vec<Value> = routes
            .iter()
            .map(|(topic, destinations)| json!({ "topics": [topic], "destinations": destinations }))
            .collect();
        self.relay(json!({ "routes": routes }))
    }

    /// Adds or changes a Destination.
    pub fn destination(mut self, name: &str, patch: Value) -> Self {
        merge(self.others.entry(("Destination", name.to_owned())).or_insert(json!({})), patch);
        self
    }

    /// Adds or changes a Source. Without anything else it is an open HTTP source at `/NAME` with `$.id` for the key.
    pub fn source(mut self, name: &str, patch: Value) -> Self {
        let mut base = json!({ "relayRef": { "name": "shop" }, "idempotencyKeyPath": "$.id" });
        if !["rabbitmq", "kafka", "nats", "sqs", "pubsub"].iter().any(|kind| patch.get(kind).is_some()) {
            merge(&mut base, json!({ "http": { "path": format!("/{name}") }, "topic": name }));
        }
        let spec = self.others.entry(("Source", name.to_owned())).or_insert(base);
        if let Some(auth) = spec.pointer_mut("/http/auth").and_then(Value::as_object_mut) {
            auth.remove("none");
        }
        merge(spec, patch);
        if let Some(http) = spec.get_mut("http").filter(|http| http["auth"].as_object().is_none_or(|it| it.is_empty()))
        {
            http["auth"] = json!({ "none": {} });
        }
        self
    }

    /// Adds a Source or Destination with exactly this `spec`.
    #[cfg(feature = "all")]
    pub fn with_object(mut self, kind: &'static str, name: &str, spec: Value) -> Self {
        self.others.insert((kind, name.to_owned()), spec);
        self
    }

    /// Gives a Source another name, and changes nothing else.
    pub fn rename_source(mut self, old: &str, new: &str) -> Self {
        let spec = self.others.remove(&("Source", old.to_owned())).unwrap();
        self.others.insert(("Source", new.to_owned()), spec);
        self
    }

    /// Sets an environment variable of the workers that are started from now on.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), Some(value.to_owned())));
        self
    }

    /// Removes an environment variable of the workers that are started from now on.
    #[cfg(feature = "all")]
    pub fn without_env(mut self, name: &str) -> Self {
        self.environment.push((name.to_owned(), None));
        self
    }

    /// A folder of the world, for files that manifests name.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Writes the manifests into a folder of their own and returns it.
    pub fn write_manifests(&self, http: u16, management: u16) -> PathBuf {
        let folder = self.folder.path().join(format!("manifests-{management}"));
        std::fs::create_dir_all(&folder).unwrap();
        let mut relay = self.relay.clone();
        merge(&mut relay, json!({ "http": { "port": http, "managementPort": management } }));
        let write = |kind: &str, name: &str, spec: &Value| {
            let mut metadata = json!({ "name": name });
            if let Some(uid) = self.uid.as_ref().filter(|_| kind == "Relay") {
                metadata["uid"] = json!(uid);
            }
            let manifest = json!({
                "apiVersion": "queuebox.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec,
            });
            let file = folder.join(format!("{}-{name}.json", kind.to_lowercase()));
            std::fs::write(file, serde_json::to_string_pretty(&manifest).unwrap()).unwrap();
        };
        write("Relay", &self.name, &relay);
        for ((kind, name), spec) in &self.others {
            write(kind, name, spec);
        }
        folder
    }

    /// The program with these arguments and the world's environment.
    pub fn program(&self, arguments: &[&str]) -> testkit::ProcessBuilder {
        self.in_environment(Process::queuebox(arguments))
    }

    fn in_environment(&self, program: testkit::ProcessBuilder) -> testkit::ProcessBuilder {
        let program = program.dir(self.folder.path());
        self.environment.iter().fold(program, |program, (name, value)| match value {
            Some(value) => program.env(name, value),
            None => program.without_env(name),
        })
    }

    /// Runs a command on the manifests. Returns whether it has succeeded, its output and its log.
    pub async fn command(&self, arguments: &[&str]) -> (bool, String, String) {
        let folder = self.write_manifests(testkit::free_port(), testkit::free_port());
        let (status, out, log) = self.program(arguments).arg("-f").arg(folder).run(PATIENCE).await;
        (status.success(), out, log)
    }

    /// The output of a command that must succeed.
    pub async fn printed(&self, arguments: &[&str]) -> String {
        let (is_ok, out, log) = self.command(arguments).await;
        assert!(is_ok, "{out}{log}");
        out
    }

    /// The output of an advised command, as a shell reads it. It must succeed.
    pub async fn printed_in_shell(&self, command: &str) -> String {
        let line = format!(r#""$0" {}"#, command.strip_prefix("queuebox ").unwrap());
        let shell = Process::program("sh").args(["-c", &line]).arg(testkit::queuebox_binary());
        let (status, out, log) = self.in_environment(shell).run(PATIENCE).await;
        assert!(status.success(), "{command}: {log}");
        out
    }

    /// Runs a script on PostgreSQL, each statement by itself.
    pub async fn psql(&self, script: &str) -> Result<(), String> {
        let file = self.folder().join("script.sql");
        std::fs::write(&file, script).unwrap();
        let psql =
            testkit::Process::program(testkit::on_path("psql").unwrap()).args(["-X", "-q", "-v", "ON_ERROR_STOP=1"]);
        let (status, _, log) = psql.arg("-f").arg(file).arg(&self.db.address).run(PATIENCE).await;
        if status.success() { Ok(()) } else { Err(log) }
    }

    /// Creates the tables without a worker.
    pub async fn migrate(&self) {
        let folder = self.write_manifests(1, 2);
        let (status, out, log) = self.program(&["migrate", "-f", folder.to_str().unwrap()]).run(PATIENCE).await;
        assert!(status.success(), "{out}{log}");
    }

    /// Starts a worker with the manifests as they are now and returns at once.
    pub fn spawn(&self) -> Arc<Worker> {
        self.spawn_with(&[])
    }

    /// [`World::spawn`] with options before `run`.
    pub fn spawn_with(&self, options: &[&str]) -> Arc<Worker> {
        let (http, management) = (testkit::free_port(), testkit::free_port());
        let folder = self.write_manifests(http, management);
        let process = self.program(&[options, &["run", "-f", folder.to_str().unwrap()]].concat()).spawn();
        let worker = Arc::new(Worker::of(process, http, management));
        self.workers.lock().push(worker.clone());
        worker
    }

    /// Starts a worker and waits until it is ready.
    pub async fn start(&self) -> Arc<Worker> {
        let worker = self.spawn();
        worker.ready().await;
        worker
    }

    /// Ids of which some worker said that its claim was lost, and how often.
    pub fn claims_lost(&self) -> std::collections::HashMap<String, u32> {
        let workers: Vec<Arc<Worker>> = self.workers.lock().clone();
        let mut lost = std::collections::HashMap::new();
        for worker in workers {
            let log = worker.process.output();
            for line in log.lines().filter(|line| line.contains("delivered twice")) {
                let id = line.split("message_id=").nth(1).and_then(|rest| rest.get(..36));
                *lost.entry(id.unwrap_or_else(|| panic!("no id in {line}")).to_owned()).or_default() += 1;
            }
        }
        lost
    }

    /// Waits until the lanes of both tables are spread over so many workers, so that each of them works. A SQLite file has one lane.
    pub async fn spread_over(&self, workers: i64) {
        let lanes = self.db.lanes();
        let owners = |scope: &str| {
            format!(
                "SELECT count(*) AS n FROM (SELECT worker FROM queuebox_lane WHERE scope = '{scope}' AND worker IS NOT NULL \
                 GROUP BY worker HAVING count(*) >= {}) q",
                lanes / workers - 1
            )
        };
        if lanes == 1 {
            return;
        }
        for scope in ["outbox", "inbox"] {
            self.db.wait_row(&owners(scope), |row| number(row, "n") == workers).await;
        }
    }

    /// Stops all workers that still run; each must end well, and none may have ended by itself.
    pub async fn finish(self) {
        let workers: Vec<Arc<Worker>> = self.workers.lock().clone();
        for worker in &workers {
            assert!(!worker.process.ended_by_itself(), "worker {} ended by itself", worker.process.pid());
        }
        for worker in workers.iter().filter(|worker| worker.process.is_running()) {
            let status = worker.process.terminate(PATIENCE).await;
            assert!(status.success(), "a worker ended with {status}");
        }
        self.db.close().await;
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for worker in self.workers.get_mut() {
            let log = worker.process.output();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("--- log of worker {}:", worker.process.pid());
            for line in &lines[lines.len().saturating_sub(60)..] {
                eprintln!("{line}");
            }
        }
    }
}
