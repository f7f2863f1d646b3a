//! Sections N and R: starting, and what a start refuses.

use std::time::Duration;

use queuebox_testkit::{self as testkit, Process, Proxy, ProxyMode};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_servers};

/// Runs `queuebox run` with the world's manifests, which must be refused. Returns its output.
pub async fn refused(world: &World) -> String {
    let folder = world.write_manifests(testkit::free_port(), testkit::free_port());
    let (status, out, log) = world.program(&["run", "-f", folder.to_str().unwrap()]).run(PATIENCE).await;
    assert_eq!(status.code(), Some(1), "{out}{log}");
    format!("{out}{log}")
}

/// A world whose database is behind a proxy, and the proxy.
pub async fn behind_a_proxy(kind: Kind) -> (World, Proxy) {
    let world = World::on(kind).await.short_lease();
    let mut url = reqwest::Url::parse(&world.db.address).unwrap();
    let proxy = Proxy::to(url.port().unwrap()).await;
    url.set_port(Some(proxy.port())).unwrap();
    (world.env("DATABASE_URL", url.as_str()), proxy)
}

async fn start_waits_for_the_database(kind: Kind) {
    let (world, proxy) = behind_a_proxy(kind).await;
    proxy.set(ProxyMode::Refuse);
    let worker = world.spawn();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(worker.process.is_running(), "it gave up");
    // A restart would not help. The process is alive, but accepts no traffic.
    assert_eq!(worker.get("/livez").await.status, 200);
    assert_eq!(worker.get("/readyz").await.status, 503);
    // A proxy takes a refused connection to another worker, but passes an error status on to the sender.
    assert!(TcpStream::connect(("127.0.0.1", worker.http)).await.is_err());
    proxy.set(ProxyMode::Pass);
    worker.ready().await;
    let id = world.db.insert(OutboxRow::new("order", 1)).await;
    world.db.wait_outbox(&id, "sent").await;
    world.finish().await;
}

#[tokio::test]
async fn webhook_waits_for_the_start_if_health_has_the_same_port_on_postgres() {
    let (world, proxy) = behind_a_proxy(Kind::Postgres).await;
    proxy.set(ProxyMode::Refuse);
    let (url, port) = (reqwest::Url::parse(&world.db.address).unwrap(), testkit::free_port());
    let address = format!("jdbc:postgresql://127.0.0.1:{}{}", proxy.port(), url.path());
    let config = json!({
        "server": { "httpPort": port },
        "database": { "url": address, "username": url.username(), "password": url.password().unwrap_or("none") },
        "sources": { "shop": { "type": "http", "path": "/shop", "idempotencyKeyPath": "$.id", "topic": "shop" } },
    });
    std::fs::write(world.folder().join("queuebox.yml"), config.to_string()).unwrap();
    let worker = crate::support::Worker::of(world.program(&["run", "--config", "queuebox.yml"]).spawn(), port, port);
    let connect = async || TcpStream::connect(("127.0.0.1", port)).await.map_err(|_| worker.process.output());
    let mut sender = testkit::eventually_ok("the port is open", PATIENCE, connect).await;
    sender.write_all(b"POST /inbox/shop HTTP/1.0\r\nContent-Length: 8\r\n\r\n{\"id\":1}").await.unwrap();
    assert_eq!(worker.get("/readyz").await.status, 503);
    proxy.set(ProxyMode::Pass);
    let mut response = String::new();
    tokio::time::timeout(PATIENCE, sender.read_to_string(&mut response)).await.unwrap().unwrap();
    assert!(response.contains(" 202 "), "{response}");
    worker.process.terminate(PATIENCE).await;
    world.finish().await;
}

async fn start_gives_up_with_the_field(kind: Kind) {
    let (world, proxy) = behind_a_proxy(kind).await;
    proxy.set(ProxyMode::Refuse);
    let world = world.relay(json!({ "database": { "startupTimeout": "2s" } }));
    let said = refused(&world).await;
    assert!(said.contains("startupTimeout"), "{said}");
    world.finish().await;
}

async fn a_login_may_take_as_long_as_connect_timeout(kind: Kind) {
    let (world, proxy) = behind_a_proxy(kind).await;
    // Longer than a health check waits, and than `doctor` waits for other servers.
    proxy.set(ProxyMode::SlowStart(Duration::from_secs(11)));
    let world = world.relay(json!({ "database": { "connectTimeout": "1s", "startupTimeout": "1s" } }));
    let said = refused(&world).await;
    let limits = ["no response from PostgreSQL within 1s", "no response within database.connectTimeout (1s)"];
    assert!(limits.iter().any(|limit| said.contains(limit)), "{said}");

    let world = world.lease("30s").relay(json!({ "database": { "connectTimeout": null, "startupTimeout": null } }));
    let worker = world.start().await;
    let before = proxy.connections();
    for number in 0..10 {
        let id = world.db.insert(OutboxRow::new("order", number)).await;
        world.db.wait_outbox(&id, "sent").await;
    }
    let opened = proxy.connections() - before;
    assert!(opened <= 10, "it has begun {opened} logins, so it abandons them");

    if kind == Kind::Postgres {
        worker.process.wait_output("listening for inserted outbox rows", PATIENCE).await;
    }
    let is_healthy = async || (worker.get("/health/ready").await.status == 200).then_some(());
    testkit::eventually("the worker is healthy", PATIENCE, is_healthy).await;
    let (is_ok, doctor, _) = world.command(&["doctor"]).await;
    assert!(is_ok, "{doctor}");
    world.finish().await;
}

#[tokio::test]
async fn all_errors_at_once() {
    let world = World::on(Kind::Sqlite)
        .await
        .relay(json!({ "outbox": { "pollIntervall": "1s", "batchSize": "many" } }))
        .destination("nowhere", json!({}));
    let said = refused(&world).await;
    for part in [
        "spec.outbox.pollIntervall: unknown field (did you mean pollInterval?)",
        "spec.outbox.batchSize: expected a whole number",
        "Destination/nowhere: spec: set exactly one of http, rabbitmq, kafka, nats",
    ] {
        assert!(said.contains(part), "{part}\n{said}");
    }

    // The variables of the single-file configuration. Those that Kubernetes sets for services don't count.
    let file = world.folder().join("queuebox.yml");
    std::fs::write(&file, "outbox:\n  pollIntervalMs: 100\n").unwrap();
    let classic = |variable: &str| {
        Process::program("/usr/bin/env")
            .args(["-i", "QUEUEBOX_API_SERVICE_HOST=10.0.0.1", "QUEUEBOX_API_PORT_80_TCP=tcp://10.0.0.1:80", variable])
            .arg(queuebox_testkit::queuebox_binary())
            .args(["check", "--config"])
            .arg(&file)
            .run(PATIENCE)
    };
    let (status, out, log) = classic("QUEUEBOX_OUTBOX_POLINTERVALMS=5").await;
    let said = format!("{out}{log}");
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains("QUEUEBOX_OUTBOX_POLINTERVALMS") && said.contains("pollIntervalMs"), "{said}");
    assert!(!said.contains("SERVICE_HOST") && !said.contains("PORT_80"), "{said}");
    let (status, out, log) = classic("QUEUEBOX_OUTBOX_POLLINTERVALMS=5").await;
    assert!(status.success(), "{out}{log}");
    world.finish().await;
}

async fn renames_exclude_migrations(kind: Kind) {
    let renamed =
        json!({ "database": { "outboxTableName": "letters", "columnMapping": { "outbox": { "lastError": "why" } } } });
    let world = World::on(kind).await.relay(renamed);
    let said = refused(&world).await;
    let folder = world.write_manifests(1, 2);
    let (status, out, log) = world.program(&["migrate", "-f", folder.to_str().unwrap()]).run(PATIENCE).await;
    assert!(!status.success());
    for said in [said, format!("{out}{log}")] {
        assert!(said.contains("outboxTableName") && said.contains("columnMapping.outbox.lastError"), "{said}");
    }
    world.finish().await;
}

#[tokio::test]
async fn unknown_route_target_is_refused() {
    let world = World::on(Kind::Sqlite).await.routes(&[("**", &["recever"])]);
    let said = refused(&world).await;
    assert!(said.contains("spec.routes[0].destinations[0]") && said.contains("did you mean receiver?"), "{said}");
    world.finish().await;
}

async fn short_outage_makes_no_dead_letters(kind: Kind) {
    // The defaults of the manifests: back-off, attempts and breaker as shipped.
    let world = World::on(kind).await.relay(json!({ "outbox": { "backoff": null } }));
    world.start().await;
    let traffic = {
        let db = world.db.clone();
        tokio::spawn(async move {
            for n in 0..100 {
                db.insert(OutboxRow::new("order", n).key(&format!("k{}", n % 20))).await;
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        })
    };
    world.receiver.wait_for(5, PATIENCE).await;
    world.receiver.stop().await;
    tokio::time::sleep(Duration::from_secs(20)).await;
    world.receiver.restart().await;
    traffic.await.unwrap();
    world.db.wait_states("outbox", &[("sent", 100)]).await;
    let mut last = std::collections::BTreeMap::new();
    for request in world.receiver.requests() {
        let n = request.json()["n"].as_i64().unwrap();
        let before = last.insert(request.header("x-message-key").to_owned(), n);
        assert!(before <= Some(n), "{n} after {before:?}");
    }
    world.finish().await;
}

crate::support::on_mysql!(short_outage_makes_no_dead_letters);
on_servers!(renames_exclude_migrations, start_waits_for_the_database, start_gives_up_with_the_field);
on_servers!(a_login_may_take_as_long_as_connect_timeout);

#[tokio::test]
async fn a_file_that_will_vanish_is_used_only_if_the_manifest_names_it_on_sqlite() {
    let in_memory = tempfile::tempdir_in("/dev/shm").unwrap();
    let file = in_memory.path().join("queuebox.db");
    let world =
        World::with(crate::support::Db::sqlite(&file).await, in_memory).await.relay(json!({ "database": null }));
    let detail = format!("{} is kept only in memory", file.display());
    let refusal = refused(&world).await;
    assert!(refusal.contains(&format!("the Relay names no database, and {detail}")), "{refusal}");
    let (is_ok, doctor, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && doctor.contains(&format!("volume: {detail}")), "{doctor}");

    let advice = refusal.split_once("may be lost, set ").unwrap().1.lines().next().unwrap();
    let world = world.relay(serde_saphyr::from_str(advice).unwrap());
    let worker = world.start().await;
    for line in [&detail, &format!("; database sqlite {};", file.display())] {
        worker.process.wait_output(line, PATIENCE).await;
    }
    assert!(world.printed(&["doctor"]).await.contains(&format!("warning  volume: {detail}")));

    let world = world.relay(json!({ "database": null }));
    world.write_manifests(worker.http, worker.management);
    worker.process.signal(testkit::Signal::Hup);
    worker.process.wait_output("keeping the old manifests: the Relay names no database", PATIENCE).await;
    world.finish().await;
}
