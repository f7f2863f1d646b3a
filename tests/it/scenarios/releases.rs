//! The databases of earlier releases (`tests/releases`) open, and deliver what their README says.

mod own_manifests;
mod pending_migrations;
mod upgrade_steps;

use std::{cell::Cell, collections::BTreeSet, path::PathBuf, time::Duration};

use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use queuebox_testkit::{self as testkit, Answer, Process};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    causes::said,
    pull::{claim, settle},
};
use crate::support::{Db, Kind, OutboxRow, PATIENCE, Worker, World, number, text};

/// Every dump of `manifests.yaml`, with the messages of its README that it lacks.
const DUMPS: [(&str, &[&str]); 39] = [
    ("a2c93e5/postgres.sql", &["paused"]),
    ("a2c93e5/postgres-from-11.sql", &["paused"]),
    ("a2c93e5/sqlite.sql", &["paused"]),
    ("f721e7e/postgres.sql", &[]),
    ("f721e7e/sqlite.sql", &[]),
    ("f721e7e/mariadb.sql", &[]),
    (
        "f721e7e/mysql.sql",
        &["retrying", "behind-retrying", "fan-out-half", "dead-attempts", "dead-refused", "dead-no-route"],
    ),
    ("ded5448/postgres.sql", &[]),
    ("ded5448/sqlite.sql", &[]),
    ("ded5448/mariadb.sql", &[]),
    ("ded5448/mysql.sql", &[]),
    ("a3cfd9b/postgres.sql", &[]),
    ("a3cfd9b/sqlite.sql", &[]),
    ("a3cfd9b/mariadb.sql", &[]),
    ("a3cfd9b/mysql.sql", &[]),
    ("8974d1a/postgres.sql", &[]),
    ("8974d1a/sqlite.sql", &[]),
    ("8974d1a/mariadb.sql", &[]),
    ("8974d1a/mysql.sql", &[]),
    ("fdb2ed3/postgres.sql", &[]),
    ("fdb2ed3/sqlite.sql", &[]),
    ("fdb2ed3/mariadb.sql", &[]),
    ("fdb2ed3/mysql.sql", &[]),
    ("7a523e7/postgres.sql", &[]),
    ("7a523e7/sqlite.sql", &[]),
    ("7a523e7/mariadb.sql", &[]),
    ("7a523e7/mysql.sql", &[]),
    ("e4ba603/postgres.sql", &[]),
    ("e4ba603/sqlite.sql", &[]),
    ("e4ba603/mariadb.sql", &[]),
    ("e4ba603/mysql.sql", &[]),
    ("5472154/postgres.sql", &[]),
    ("5472154/sqlite.sql", &[]),
    ("5472154/mariadb.sql", &[]),
    ("5472154/mysql.sql", &[]),
    ("3f908950/postgres.sql", &[]),
    ("3f908950/sqlite.sql", &[]),
    ("3f908950/mariadb.sql", &[]),
    ("3f908950/mysql.sql", &[]),
];

/// The messages that only dumps of schema 16 and later have.
const SINCE_16: [&str; 6] =
    ["dead-history", "dead-holding", "held", "paused-binary", "paused-tombstone", "push-binary"];

/// The messages that only dumps of schema 18 and later have.
const SINCE_18: [&str; 3] = ["dead-cancelled", "dead-expired", "endpoint-waiting"];

/// The messages that only dumps of schema 20 and later have. The first four wait for the destination `partners`.
const SINCE_20: [&str; 6] =
    ["endpoint-failing", "endpoint-failing-too", "endpoint-failed-once", "test-event", "dead-gone", "dead-missed"];

/// The dead letters of the inbox that only dumps of 7a523e7 and later have.
const SINCE_7A523E7: [&str; 2] = ["push-refused", "push-reviewed"];

/// The message that only dumps of e4ba603 and later have.
const SINCE_E4BA603: [&str; 1] = ["push-prefixed"];

const WAREHOUSE: [&str; 8] = [
    "behind-retrying",
    "fan-out-pending",
    "in-flight",
    "pending",
    "pending-without-key",
    "push-pending",
    "retrying",
    "scheduled-due",
];

const HISTORY: &str = "SELECT version, name, checksum, min_reader FROM queuebox_schema_history";

const CLEANUPS: &str = "SELECT worker FROM queuebox_lane WHERE scope LIKE '%(cleanup)%' ORDER BY scope";

const REVIEWS: &str = "SELECT worker FROM queuebox_lane WHERE scope LIKE '%arrivals reviews'";

/// What waits for the destination `archive`. All but the last have one key.
const PAUSED: [&str; 4] = ["paused", "paused-binary", "paused-tombstone", "push-binary"];

/// The topic of the messages that are inserted during an upgrade.
const LIVE: &str = "order.live";

fn newest_version() -> i64 {
    let files = std::fs::read_to_string(releases().join("migrations.sha256")).unwrap();
    files.lines().filter_map(|line| line.rsplit('/').next()?.get(..4)?.parse().ok()).max().unwrap()
}

fn releases() -> PathBuf {
    testkit::workspace_root().join("tests/releases")
}

/// Loads a dump into a database of its own. It is one of PostgreSQL, unless its name says otherwise.
async fn load(dump: &str) -> World {
    let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
    let loader = match dump.split(['/', '.']).nth(1).unwrap() {
        "sqlite" => Db::fresh(Kind::Sqlite, folder.path()).await,
        "mysql" => Db::fresh(Kind::Mysql, folder.path()).await,
        "mariadb" => Db::mysql(testkit::mariadb().await.fresh_database().await).await,
        _ => Db::fresh(Kind::Postgres, folder.path()).await,
    };
    loader.execute(&std::fs::read_to_string(releases().join(dump)).unwrap()).await;
    // A dump changes the settings of its connection.
    loader.close().await;
    World::with(loader.again().await, folder).await
}

/// A dump in a database of its own, with the manifests that served it.
struct Release {
    dump: &'static str,
    world: World,
    /// What the manifests say of the database besides its address, as fields of a YAML flow mapping.
    settings: &'static str,
    /// The login of workers.
    address: String,
}

impl Release {
    async fn load(dump: &'static str) -> Release {
        let world = load(dump).await;
        let release = Release { dump, address: world.db.address.clone(), world, settings: "" };
        if !release.having(&SINCE_18).is_empty() {
            let url = release.world.receiver.url_for("/north");
            release.world.db.execute(&format!("UPDATE webhook_endpoints SET url = '{url}'")).await;
        }
        if !release.having(&SINCE_20).is_empty() {
            let url = format!("replace(url, 'http://127.0.0.1:21510', '{}')", release.world.receiver.url_for(""));
            release.world.db.execute(&format!("UPDATE partner_endpoints SET url = {url}")).await;
            if !release.having(&SINCE_7A523E7).is_empty() {
                release.world.db.execute(&format!("UPDATE reseller_endpoints SET url = {url}")).await;
            }
        }
        release
    }

    /// Those of these messages that the dump has.
    fn having<'a>(&self, names: &[&'a str]) -> Vec<&'a str> {
        let (_, lacking) = DUMPS.iter().find(|(dump, _)| *dump == self.dump).unwrap();
        let later = match &self.dump[..7] {
            "a2c93e5" | "f721e7e" => [&SINCE_16[..], &SINCE_18, &SINCE_20, &SINCE_7A523E7, &SINCE_E4BA603].concat(),
            "ded5448" | "a3cfd9b" => [&SINCE_18[..], &SINCE_20, &SINCE_7A523E7, &SINCE_E4BA603].concat(),
            "8974d1a" => [&SINCE_20[..], &SINCE_7A523E7, &SINCE_E4BA603].concat(),
            "fdb2ed3" => [&SINCE_7A523E7[..], &SINCE_E4BA603].concat(),
            "7a523e7" => SINCE_E4BA603.to_vec(),
            _ => Vec::new(),
        };
        names.iter().copied().filter(|name| !lacking.contains(name) && !later.contains(name)).collect()
    }

    fn is_since_3f908950(&self) -> bool {
        self.dump.starts_with("3f908950")
    }

    fn write_manifests(&self, http: u16, management: u16) -> String {
        let database = self.world.db.manifest().to_string().replacen('{', &format!("{{{}", self.settings), 1);
        let manifests = std::fs::read_to_string(releases().join(self.dump).with_file_name("manifests.yaml")).unwrap();
        // The changelog's step for dead letters that `maxAge` has deleted.
        let dead_max_age = if self.is_since_3f908950() { "" } else { " deadMaxAge: 20000d," };
        let manifests = manifests
            .replace("port: 21520, managementPort: 21521", &format!("port: {http}, managementPort: {management}"))
            .replace("claimTimeout: 3s", "claimTimeout: 30s")
            .replace("outbox: {maxAge: 20000d,", &format!("outbox: {{maxAge: 20000d,{dead_max_age}"))
            // The changelog's step for HTTP Sources without `auth`.
            .replace("http: {path:", "http: {auth: {none: {}}, path:")
            .replace("http://127.0.0.1:21510", &self.world.receiver.url_for(""))
            .replace("{postgres: {urlFrom: {env: DATABASE_URL}}}", &database);
        let file = self.world.folder().join(format!("{management}.yaml"));
        std::fs::write(&file, manifests).unwrap();
        file.display().to_string()
    }

    fn spawn(&self) -> Worker {
        let (http, management) = (testkit::free_port(), testkit::free_port());
        let process = Process::queuebox(["run", "-f", &self.write_manifests(http, management)]);
        Worker::of(process.env("DATABASE_URL", &self.address).spawn(), http, management)
    }

    async fn start(&self) -> Worker {
        let worker = self.spawn();
        worker.ready().await;
        worker
    }

    /// Starts a worker that must refuse the tables, and returns the statements that it prints.
    async fn refusal(&self) -> String {
        let worker = self.spawn();
        assert!(!worker.process.wait(PATIENCE).await.success());
        let log = worker.process.output();
        let start = ["CREATE TABLE", "ALTER TABLE"].iter().filter_map(|it| log.find(it)).min();
        let script = &log[start.unwrap_or_else(|| panic!("{log}"))..];
        assert!(script.contains("queuebox_worker") && script.contains("health"), "{log}");
        script.to_owned()
    }

    /// Runs a command as the owner of the tables: whether it succeeded, and all that it printed.
    async fn try_run(&self, words: &[&str]) -> (bool, String) {
        let manifests = self.write_manifests(1, 2);
        let (status, out, log) = self.world.program(&[words, &["-f", &manifests]].concat()).run(PATIENCE).await;
        (status.success(), format!("{out}{log}"))
    }

    async fn run(&self, words: &[&str]) -> String {
        let (succeeded, said) = self.try_run(words).await;
        assert!(succeeded, "{words:?}: {said}");
        said
    }

    /// Names of the messages of the dump that a destination got, in order.
    fn arrived(&self, destination: &str) -> Vec<String> {
        let requests = self.world.receiver.requests();
        let theirs = requests.iter().filter(|request| request.path() == format!("/{destination}"));
        let names =
            theirs.filter(|request| request.header("x-topic") != LIVE).map(|request| match request.header("x-name") {
                "" => text(&request.json(), "name").to_owned(),
                name => name.to_owned(),
            });
        names.collect()
    }

    /// Starts a worker and lets it migrate while an application inserts. On a server, a backup has both tables open until
    /// messages arrive.
    async fn upgrade_under_traffic(&self) -> Worker {
        let db = &self.world.db;
        let live = || {
            let requests = self.world.receiver.requests();
            let live = requests.iter().filter(|request| request.header("x-topic") == LIVE);
            live.map(|request| number(&request.json(), "n")).collect::<Vec<_>>()
        };
        let is_migrated = Cell::new(false);
        let upgrade = async {
            let mut backup = if db.kind == Kind::Sqlite { None } else { Some(db.begin().await) };
            if let Some(backup) = &mut backup {
                if db.kind == Kind::Postgres {
                    backup.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await;
                }
                backup.execute("SELECT count(*) FROM outbox, inbox").await;
            }
            let worker = self.start().await;
            testkit::eventually("new messages arrive", PATIENCE, async || live().pop()).await;
            if let Some(backup) = backup {
                backup.commit().await;
            }
            db.wait_row("SELECT max(version) AS n FROM queuebox_schema_history", |row| {
                number(row, "n") == newest_version()
            })
            .await;
            is_migrated.set(true);
            worker
        };
        let traffic = async {
            let (mut inserted, mut pace) = (Vec::new(), tokio::time::interval(Duration::from_millis(100)));
            pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            for n in (0..).take_while(|_| !is_migrated.get()) {
                pace.tick().await;
                // A busy machine delivers more slowly than this inserts.
                if inserted.len() < live().len() + 10 {
                    db.insert(OutboxRow::new(LIVE, n).key("live")).await;
                    inserted.push(n);
                }
            }
            inserted
        };
        let (worker, inserted) = tokio::join!(upgrade, traffic);
        let is_complete = async || if live().len() >= inserted.len() { Ok(()) } else { Err(worker.process.output()) };
        testkit::eventually_ok("all new messages arrive", PATIENCE, is_complete).await;
        assert_eq!(live(), inserted);
        worker
    }

    /// What the README of ded5448 says about bytes, failed attempts, held keys and erased ones.
    async fn keeps_what_schema_16_added(&self, worker: &Worker) {
        let requests = self.world.receiver.requests();
        for (name, content_type, body) in [
            ("paused-binary", "application/x-protobuf", &b"\x08\x96\x01\x00\xff\x27\x5c\x0a"[..]),
            ("paused-tombstone", "", b""),
            ("push-binary", "image/png", b"\x89PNG\x00\xff"),
        ] {
            let request = requests.iter().find(|request| request.header("x-name") == name).unwrap();
            assert_eq!((request.header("content-type"), &request.body[..]), (content_type, body));
        }
        let dead = self.world.db.row("SELECT id FROM outbox WHERE \"key\" = 'customer-10'").await;
        let shown = self.run(&["dead-letters", "show", text(&dead, "id")]).await;
        assert!(["HTTP 503", "HTTP 500", "HTTP 410"].iter().all(|error| shown.contains(error)), "{shown}");
        assert_eq!(self.arrived("ledger"), [""; 0]);
        self.run(&["dead-letters", "replay", "--key", "customer-11"]).await;
        let is_released = async || (self.arrived("ledger") == ["dead-holding", "held"]).then_some(());
        testkit::eventually("the held key goes on", PATIENCE, is_released).await;
        let erased = r#"{"name": "push-erased", "customer": "customer-12"}"#;
        assert_eq!(worker.post("refunds", erased).await.status, 200, "a duplicate");
    }

    /// What the README of 8974d1a says about cancelled and expired messages, and about a customer's endpoint.
    async fn keeps_what_schema_18_added(&self) {
        for (command, destination, name) in [
            (&["dead-letters", "replay", "--code", "cancelled"][..], "archive", "dead-cancelled"),
            (&["dead-letters", "replay", "--code", "expired"], "texts", "dead-expired"),
            (&["resume", "customers"], "north", "endpoint-waiting"),
        ] {
            let before = if destination == "archive" { PAUSED.len() } else { 0 };
            assert_eq!(self.arrived(destination).len(), before);
            self.run(command).await;
            testkit::eventually(name, PATIENCE, async || (self.arrived(destination)[before..] == [name]).then_some(()))
                .await;
        }
        let requests = self.world.receiver.requests();
        let request = requests.iter().find(|request| request.path() == "/north").unwrap();
        let signed = [request.header("webhook-id"), request.header("webhook-timestamp"), &request.text()].join(".");
        let mac = Hmac::<Sha256>::new_from_slice(b"sample-for-tests-only-01").unwrap().chain_update(signed);
        assert_eq!(
            request.header("webhook-signature"),
            format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
        );
    }

    /// What the README of fdb2ed3 says about failing and disabled endpoints, endings and triggers.
    async fn keeps_what_schema_20_added(&self) {
        let db = &self.world.db;
        let requests_to =
            |path: &str| Vec::from_iter(self.world.receiver.requests().into_iter().filter(|it| it.path() == path));
        let arrive = async |endpoint: &str, names: [&str; 2]| {
            testkit::eventually(endpoint, PATIENCE, async || (sorted(self.arrived(endpoint)) == names).then_some(()))
                .await;
        };
        assert!(["/east", "/south", "/office"].iter().all(|path| requests_to(path).is_empty()));
        self.run(&["resume", "partners"]).await;
        arrive("east", ["endpoint-failing", "endpoint-failing-too"]).await;
        arrive("south", ["endpoint-failed-once", "test-event"]).await;
        assert!(requests_to("/east").iter().all(|request| request.header("x-api-key") == "sample-key"));
        let notice = testkit::eventually("the notice", PATIENCE, async || requests_to("/office").pop()).await;
        assert_eq!(notice.header("x-topic"), "partner.recovered");
        assert!(notice.text().contains("HTTP 503 Service Unavailable: closed for stocktaking"), "{}", notice.text());
        db.wait_row("SELECT count(*) AS n FROM queuebox_endpoint", |row| number(row, "n") == 0).await;

        assert_eq!(self.arrived("west"), [""; 0]);
        db.execute("UPDATE partner_endpoints SET disabled_at = NULL").await;
        self.run(&["dead-letters", "replay", "--endpoint", "3"]).await;
        arrive("west", ["dead-gone", "dead-missed"]).await;
        assert!(self.arrived("west").is_sorted());
        let unsubscribed = db.row("SELECT last_error FROM outbox WHERE \"key\" = 'customer-16'").await;
        assert!(text(&unsubscribed, "last_error").starts_with("no_subscriber"));
        assert_eq!(requests_to("/office").len(), 1);

        if db.kind != Kind::Mysql {
            let is_outdated = db.kind == Kind::Sqlite || !self.is_since_3f908950();
            let state = if is_outdated { "parcels: Outdated" } else { "parcels: Publishing" };
            assert!(self.run(&["trigger", "--list"]).await.contains(state));
            db.execute("INSERT INTO parcels (id, status) VALUES (1, 'packed')").await;
            let change =
                testkit::eventually("the change", PATIENCE, async || requests_to("/office").into_iter().nth(1)).await;
            assert_eq!((change.header("x-topic"), change.header("x-message-key")), ("parcels.created", "parcels:1"));
        }
    }

    /// What the README of 7a523e7 says about the last arrival, digests, a refused webhook and a doubtful repeat.
    async fn keeps_what_a_source_received(&self, worker: &Worker) {
        let db = &self.world.db;
        // This worker has received no review yet, so the arrival is the stored one.
        said(&self.world, worker, "status", &["Arrivals of reviews: the last one"]).await;
        let reviews = "SELECT count(*) FROM inbox WHERE source = 'reviews'";
        for code in ["refused_webhook", "doubtful_repeat"] {
            let dead = format!("{reviews} AND state = 'dead' AND last_error LIKE '{code}:%'");
            assert_eq!(db.count(&dead).await, 1, "{code}");
        }

        let repeats_add_no_row = async || {
            let headers = [("content-type", "application/json"), ("x-event", "posted")];
            for stars in [5, 1] {
                let body = format!(r#"{{"name": "push-reviewed", "stars": {stars}}}"#);
                let response = worker.post_with("reviews?shop=7", &headers, body).await;
                assert!(matches!(response.status, 200 | 202), "{}", response.body);
                assert_eq!(db.count(reviews).await, 3, "{stars} stars");
            }
        };
        repeats_add_no_row().await;
        db.execute("UPDATE inbox SET payload = '{}' WHERE source = 'reviews' AND state = 'processed'").await;
        repeats_add_no_row().await;

        let moderated =
            || Vec::from_iter(self.world.receiver.requests().into_iter().filter(|it| it.path() == "/moderation"));
        let replay = ["dead-letters", "replay", "--table", "inbox", "--source", "reviews"];
        let doubtful = format!("{reviews} AND state = 'dead' AND last_error LIKE 'doubtful_repeat:%'");
        let replays = [
            (vec![], json!({ "name": "push-refused", "stars": 3 })),
            (vec!["--code", "doubtful_repeat"], json!({ "name": "push-reviewed", "stars": 1 })),
        ];
        for (before, (options, body)) in replays.into_iter().enumerate() {
            assert_eq!(db.count(&doubtful).await, 1, "only its code replays a doubtful repeat");
            assert_eq!(moderated().len(), before);
            self.run(&[&replay[..], &options[..]].concat()).await;
            let request =
                testkit::eventually("the review", PATIENCE, async || moderated().into_iter().nth(before)).await;
            assert_eq!(request.json(), body);
            assert_eq!((request.uri.query(), request.header("x-topic")), (Some("shop=7"), "review.posted"));
        }
    }

    /// What the README of 7a523e7 says about `resellers`. Only the stored sample shows that its endpoints have worked.
    async fn remembers_working_endpoints(&self, worker: &Worker) {
        let tenants = ["red", "green", "blue"];
        assert!(tenants.iter().all(|tenant| self.arrived(tenant).is_empty()));
        self.world.receiver.answer_always(Answer::status(500));
        let prices = tenants.map(|tenant| OutboxRow::new("price.changed", 0).headers(json!({ "tenant": tenant })));
        self.world.db.insert_all(prices).await;
        let is_failing = async || {
            let status = worker.get("/status").await.json();
            let resellers =
                status["destinations"].as_array().unwrap().iter().find(|it| it["name"] == "resellers").unwrap();
            if resellers["state"] == "Failing" { Ok(()) } else { Err(resellers.to_string()) }
        };
        testkit::eventually_ok("resellers is failing", PATIENCE, is_failing).await;
    }

    /// What the README of e4ba603 says about an aggregate id with a prefix.
    async fn keeps_a_prefixed_key(&self, worker: &Worker) {
        let repeat = r#"{"name": "push-prefixed", "customer": "customer-21"}"#;
        assert_eq!(worker.post("returns", repeat).await.status, 200, "a duplicate");
        let returned =
            || self.world.receiver.requests().into_iter().find(|it| it.header("x-topic") == "partner.returned");
        assert!(returned().is_none());
        self.run(&["dead-letters", "replay", "--key", "shop:customer-21", "--state", "sent"]).await;
        let request = testkit::eventually("the return", PATIENCE, async || returned()).await;
        assert_eq!((request.path(), request.header("x-message-key")), ("/office", "shop:customer-21"));
        assert_eq!(request.json()["name"], "push-prefixed");
    }

    /// What the README of e4ba603 says about the last clean-ups. A record begins with its time in microseconds.
    async fn remembers_the_last_cleanups(&self, worker: &Worker, records: &[Value]) {
        assert_eq!(records.len(), 2);
        for (table, record) in ["inbox", "outbox"].into_iter().zip(records) {
            let seconds = text(record, "worker").split(' ').next().unwrap().parse::<f64>().unwrap() / 1e6;
            let is_that_time = |shown: f64| (shown - seconds).abs() < 1.0;
            worker.wait_metric("queuebox_cleanup_last_run_timestamp", &[("table", table)], is_that_time).await;
        }
        assert_eq!(self.world.db.rows(CLEANUPS).await, records);
    }

    /// What the README of 3f908950 says about pull messages that wait for their next attempt.
    async fn keeps_held_aggregates(&self) {
        let db = &self.world.db;
        let held = claim(db, "complaints", 10).await;
        assert_eq!(names(&held), ["pull-held"]);
        assert_eq!((number(&held[0], "attempt"), number(&held[0], "crashes")), (1, 0));
        assert_eq!(settle(db, "complete", &held[0]).await, 1);
        assert_eq!(names(&claim(db, "complaints", 10).await), ["behind-pull-held"]);
    }

    /// Moves the period of refusals in the README of 5472154 to the last minute. Workers forget it after a day, and report
    /// none that is only a moment long.
    async fn renew_refusals(&self) {
        let stored = self.world.db.row(REVIEWS).await;
        let without_times = text(&stored, "worker").rsplitn(3, ' ').last().unwrap();
        let last = jiff::Timestamp::now();
        let record = format!("{without_times} {} {last}", last - Duration::from_secs(60));
        let update = format!("UPDATE queuebox_lane SET worker = '{record}' WHERE scope LIKE '%arrivals reviews'");
        self.world.db.execute(&update).await;
    }

    /// Waits until nothing is left in the table `outbox` that may be delivered, and checks what was.
    async fn is_delivered(&self, outbox: &str) {
        let db = &self.world.db;
        let unforwarded = "SELECT count(*) AS n FROM inbox WHERE consumption = 'push' AND state = 'pending'";
        db.wait_row(unforwarded, |row| number(row, "n") == 0).await;
        let held = i64::try_from(
            self.having(&["scheduled-2099", "held", "endpoint-waiting"]).len()
                + self.having(&PAUSED).len()
                + self.having(&SINCE_20[..4]).len(),
        )
        .unwrap();
        let unfinished = format!("SELECT count(*) AS n FROM {outbox} WHERE state IN ('pending', 'processing')");
        db.wait_row(&unfinished, |row| number(row, "n") <= held).await;
        let warehouse = self.arrived("warehouse");
        let of_one_key: Vec<&String> = warehouse.iter().filter(|name| name.ends_with("retrying")).collect();
        assert_eq!(of_one_key, self.having(&["retrying", "behind-retrying"]));
        assert_eq!(sorted(warehouse), self.having(&WAREHOUSE));
        assert_eq!(sorted(self.arrived("billing")), self.having(&["fan-out-half", "fan-out-pending"]));
        assert_eq!(self.arrived("archive"), [""; 0]);
    }

    /// A running worker notices a pause.
    async fn pauses(&self, worker: &Worker) {
        self.run(&["pause", "billing"]).await;
        worker.wait_metric("queuebox_destination_paused", &[("destination", "billing")], |paused| paused > 0.0).await;
    }

    async fn finish(self, worker: Worker) {
        assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
        self.world.finish().await;
    }
}

fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort();
    names
}

fn names(rows: &[Value]) -> Vec<String> {
    // A refused webhook has its body as a string in `raw`.
    let bodies = rows.iter().map(|row| match row["payload"]["raw"].as_str() {
        Some(raw) => serde_json::from_str::<Value>(raw).unwrap(),
        None => row["payload"].clone(),
    });
    sorted(bodies.map(|body| text(&body, "name").to_owned()).collect())
}

async fn is_served_again(dump: &'static str) {
    let release = Release::load(dump).await;
    let db = &release.world.db;
    let history = db.rows(&format!("{HISTORY} ORDER BY version")).await;
    let is_since_e4ba603 = !release.having(&SINCE_E4BA603).is_empty();
    let cleanups = if is_since_e4ba603 { db.rows(CLEANUPS).await } else { Vec::new() };
    let has_refusals = dump.starts_with("5472154") || release.is_since_3f908950();
    if has_refusals {
        release.renew_refusals().await;
    }
    let worker = release.upgrade_under_traffic().await;
    release.is_delivered("outbox").await;
    if has_refusals {
        said(&release.world, &worker, "explain", &["Source reviews has rejected every webhook"]).await;
    }

    let dead = [
        (
            "outbox",
            release.having(&[
                "dead-attempts",
                "dead-cancelled",
                "dead-expired",
                "dead-gone",
                "dead-history",
                "dead-holding",
                "dead-missed",
                "dead-no-route",
                "dead-refused",
            ]),
        ),
        ("inbox", release.having(&["pull-dead", "push-refused", "push-reviewed"])),
    ];
    for (table, wanted) in dead {
        let rows = db.rows(&format!("SELECT id, payload FROM {table} WHERE state = 'dead'")).await;
        assert_eq!(names(&rows), wanted);
        let listed = release.run(&["dead-letters", "list", "--table", table, "--output", "json"]).await;
        assert!(rows.iter().all(|row| listed.contains(text(row, "id"))), "{listed}");
    }
    assert_eq!(worker.post("payments", r#"{"name": "push-processed"}"#).await.status, 200, "a duplicate");
    assert_eq!(names(&claim(db, "tickets", 10).await), ["pull-pending", "pull-processing", "pull-retrying"]);
    if release.is_since_3f908950() {
        release.keeps_held_aggregates().await;
    }
    if !release.having(&["paused"]).is_empty() {
        release.run(&["resume", "archive"]).await;
        testkit::eventually("the paused messages arrive", PATIENCE, || async {
            (sorted(release.arrived("archive")) == release.having(&PAUSED)).then_some(())
        })
        .await;
        assert!(release.arrived("archive").iter().filter(|name| name.starts_with("paused")).is_sorted());
    }
    if !release.having(&SINCE_16).is_empty() {
        release.keeps_what_schema_16_added(&worker).await;
    }
    if !release.having(&SINCE_18).is_empty() {
        release.keeps_what_schema_18_added().await;
    }
    if !release.having(&SINCE_20).is_empty() {
        release.keeps_what_schema_20_added().await;
    }
    if is_since_e4ba603 {
        release.keeps_a_prefixed_key(&worker).await;
        release.remembers_the_last_cleanups(&worker, &cleanups).await;
    }
    if !release.having(&SINCE_7A523E7).is_empty() {
        release.keeps_what_a_source_received(&worker).await;
        release.remembers_working_endpoints(&worker).await;
    }
    release.pauses(&worker).await;

    // The release that wrote the dump can start again: it finds its own rows of the history, and no demand for a newer reader.
    let now = db.rows(&format!("{HISTORY} ORDER BY version")).await;
    let (kept, added) = now.split_at(history.len());
    assert_eq!(kept, history);
    assert!(added.iter().all(|row| number(row, "min_reader") <= 14), "{added:?}");
    release.finish(worker).await;
}

macro_rules! served_again {
    ($($test:ident = $dump:literal),+ $(,)?) => {
        mod is_served_again {$(
            #[tokio::test]
            async fn $test() {
                super::is_served_again($dump).await;
            }
        )+}

        #[test]
        fn every_dump_is_tested() {
            let directories = std::fs::read_dir(releases()).unwrap().map(|entry| entry.unwrap().path());
            let files = directories.filter(|path| path.is_dir()).flat_map(|path| std::fs::read_dir(path).unwrap());
            let dumps = files.map(|entry| entry.unwrap().path()).filter(|path| path.extension().is_some_and(|it| it == "sql"));
            let tested = [$($dump),+].into_iter().chain(own_manifests::DUMPS).map(|dump| releases().join(dump));
            assert_eq!(dumps.collect::<BTreeSet<_>>(), tested.collect());
        }
    };
}

served_again! {
    a2c93e5_on_postgres = "a2c93e5/postgres.sql",
    a2c93e5_from_11_on_postgres = "a2c93e5/postgres-from-11.sql",
    a2c93e5_on_sqlite = "a2c93e5/sqlite.sql",
    f721e7e_on_postgres = "f721e7e/postgres.sql",
    f721e7e_on_sqlite = "f721e7e/sqlite.sql",
    f721e7e_on_mariadb = "f721e7e/mariadb.sql",
    f721e7e_on_mysql = "f721e7e/mysql.sql",
    ded5448_on_postgres = "ded5448/postgres.sql",
    ded5448_on_sqlite = "ded5448/sqlite.sql",
    ded5448_on_mariadb = "ded5448/mariadb.sql",
    ded5448_on_mysql = "ded5448/mysql.sql",
    a3cfd9b_on_postgres = "a3cfd9b/postgres.sql",
    a3cfd9b_on_sqlite = "a3cfd9b/sqlite.sql",
    a3cfd9b_on_mariadb = "a3cfd9b/mariadb.sql",
    a3cfd9b_on_mysql = "a3cfd9b/mysql.sql",
    of_8974d1a_on_postgres = "8974d1a/postgres.sql",
    of_8974d1a_on_sqlite = "8974d1a/sqlite.sql",
    of_8974d1a_on_mariadb = "8974d1a/mariadb.sql",
    of_8974d1a_on_mysql = "8974d1a/mysql.sql",
    fdb2ed3_on_postgres = "fdb2ed3/postgres.sql",
    fdb2ed3_on_sqlite = "fdb2ed3/sqlite.sql",
    fdb2ed3_on_mariadb = "fdb2ed3/mariadb.sql",
    fdb2ed3_on_mysql = "fdb2ed3/mysql.sql",
    of_7a523e7_on_postgres = "7a523e7/postgres.sql",
    of_7a523e7_on_sqlite = "7a523e7/sqlite.sql",
    of_7a523e7_on_mariadb = "7a523e7/mariadb.sql",
    of_7a523e7_on_mysql = "7a523e7/mysql.sql",
    e4ba603_on_postgres = "e4ba603/postgres.sql",
    e4ba603_on_sqlite = "e4ba603/sqlite.sql",
    e4ba603_on_mariadb = "e4ba603/mariadb.sql",
    e4ba603_on_mysql = "e4ba603/mysql.sql",
    of_5472154_on_postgres = "5472154/postgres.sql",
    of_5472154_on_sqlite = "5472154/sqlite.sql",
    of_5472154_on_mariadb = "5472154/mariadb.sql",
    of_5472154_on_mysql = "5472154/mysql.sql",
    of_3f908950_on_postgres = "3f908950/postgres.sql",
    of_3f908950_on_sqlite = "3f908950/sqlite.sql",
    of_3f908950_on_mariadb = "3f908950/mariadb.sql",
    of_3f908950_on_mysql = "3f908950/mysql.sql",
}

/// Each database that ran a migration has recorded its checksum, and would be refused after a change to the file.
#[test]
fn no_migration_has_changed() {
    let root = testkit::workspace_root();
    let mut found = BTreeSet::new();
    for store in ["mysql", "postgres", "sqlite", "sqlserver"] {
        for entry in std::fs::read_dir(root.join(format!("crates/stores/{store}/migrations"))).unwrap() {
            let file = entry.unwrap().path();
            let digest = Sha256::digest(std::fs::read(&file).unwrap());
            let checksum: Vec<String> = digest.iter().map(|byte| format!("{byte:02x}")).collect();
            found.insert(format!("{}  {}", checksum.concat(), file.strip_prefix(&root).unwrap().display()));
        }
    }
    let pinned = std::fs::read_to_string(releases().join("migrations.sha256")).unwrap();
    let pinned: BTreeSet<String> = pinned.lines().map(str::to_owned).collect();
    let changed: Vec<_> = pinned.difference(&found).collect();
    assert!(changed.is_empty(), "restore these files, and put the change into a new migration: {changed:#?}");
    let new: Vec<_> = found.difference(&pinned).collect();
    assert!(new.is_empty(), "add these lines to tests/releases/migrations.sha256: {new:#?}");
}

#[tokio::test]
async fn migrated_tables_have_the_indexes_of_new_ones_and_keep_their_default_of_attempts() {
    for (dump, indexes) in [
        ("a2c93e5/postgres.sql", "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname"),
        ("a2c93e5/sqlite.sql", "SELECT name, sql FROM sqlite_schema WHERE type = 'index' ORDER BY name"),
    ] {
        let release = Release::load(dump).await;
        let (db, new) = (&release.world.db, World::on(release.world.db.kind).await);
        release.run(&["migrate"]).await;
        new.migrate().await;
        assert_eq!(db.rows(indexes).await, new.db.rows(indexes).await);
        // A worker of that release stops at a null.
        db.execute("INSERT INTO outbox (topic, payload) VALUES ('later', '1')").await;
        assert_eq!(db.count("SELECT max_attempts FROM outbox WHERE topic = 'later'").await, 5);
        let said = release.run(&["doctor"]).await;
        assert!(said.contains("default 5 for max_attempts") && !said.contains("pending migrations"), "{said}");
    }
}

/// The workers in the dumps were killed. Here their leases go on, as if they still ran.
#[tokio::test]
async fn a_worker_waits_for_the_end_of_workers_that_are_too_old() {
    for dump in ["a2c93e5/postgres.sql", "e4ba603/postgres.sql", "5472154/postgres.sql"] {
        let release = Release::load(dump).await;
        let db = &release.world.db;
        db.execute("UPDATE queuebox_worker SET lease_expires_at = now() + interval '1 hour'").await;
        let old = db.count("SELECT count(*) FROM queuebox_worker").await;
        let worker = release.spawn();
        worker.process.wait_output("too old to run next to this release; stop all old workers", PATIENCE).await;
        assert_eq!(worker.get("/readyz").await.status, 503);
        assert_eq!(db.count("SELECT count(*) FROM queuebox_worker").await, old);
        db.execute("UPDATE queuebox_worker SET lease_expires_at = now()").await;
        worker.ready().await;
        release.is_delivered("outbox").await;
        release.finish(worker).await;
    }
}
