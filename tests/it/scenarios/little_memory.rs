//! No body that a worker allows ends it in 256 MiB, and no look at a message does.

use futures::future::join_all;
use queuebox_testkit::{self as testkit, Process};
use serde_json::{Value, json};

use super::endpoints;
use crate::support::{Kind, PATIENCE, Worker, World, number, on_every_database, text};

async fn start(kind: Kind, max_body_size: &str) -> (World, Worker) {
    let world = World::on(kind)
        .await
        .relay(json!({ "inbox": { "maxBodySize": max_body_size, "storeTimeout": "60s" } }))
        .source("hooks", json!({ "idempotencyKeyPath": null, "http": { "idempotencyKeyHeader": "id" } }));
    let worker = start_in(&world).await;
    (world, worker)
}

async fn start_in(world: &World) -> Worker {
    start_by(world, r#"exec "$0" run -f "$1""#).await
}

/// Runs a shell command in which `$0` is the program, and `$1` the folder with the manifests.
async fn start_by(world: &World, command: &str) -> Worker {
    let (http, management) = (testkit::free_port(), testkit::free_port());
    let worker = Worker::of(in_256_mib(world, command, http, management).spawn(), http, management);
    worker.ready().await;
    worker
}

fn in_256_mib(world: &World, command: &str, http: u16, management: u16) -> testkit::ProcessBuilder {
    Process::program("/bin/sh")
        .args(["-c", &format!("ulimit -d 262144 && {command}")])
        .args([testkit::queuebox_binary(), world.write_manifests(http, management)])
        .env("DATABASE_URL", &world.db.address)
        // The limit counts the stack of each thread, so a machine with many processors would have less left.
        .env("TOKIO_WORKER_THREADS", "2")
        .dir(world.folder())
}

fn body(bytes: usize) -> Vec<u8> {
    format!(r#"{{"a":"{}"}}"#, "x".repeat(bytes - 8)).into_bytes()
}

/// Sends the body once for each id, all at the same time. Returns how many were stored.
async fn post(worker: &Worker, ids: std::ops::Range<usize>, encoding: &str, body: &[u8]) -> i64 {
    let client = reqwest::Client::new();
    let request = |id| client.post(worker.url("/inbox/hooks")).header("id", id).header("content-encoding", encoding);
    let responses = join_all(ids.map(|id| request(id).body(body.to_vec()).send())).await;
    assert!(worker.process.is_running(), "{}", worker.process.output());
    responses.into_iter().flatten().map(|response| i64::from(response.status() == 202)).sum()
}

async fn delivers(world: World, worker: Worker, messages: i64) {
    world.db.wait_states("outbox", &[("sent", messages)]).await;
    assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
    assert!(!worker.process.output().contains("out of memory"), "{}", worker.process.output());
    world.finish().await;
}

async fn largest_bodies_are_delivered_and_larger_ones_refused(kind: Kind) {
    let (world, worker) = start(kind, "25MiB").await;
    assert_eq!(post(&worker, 0..1, "identity", &body(24_000_000)).await, 0);
    worker.wait_metric("queuebox_webhooks_rejected_total", &[("status", "413")], |count| count == 1.0).await;
    worker.process.wait_output("inbox.maxBodySize is lowered", PATIENCE).await;
    let largest = body(match kind {
        Kind::Sqlite => 13 << 20,
        // A little less than the limit, because MariaDB takes no statement of 16 MiB by default.
        _ => 16_700_000,
    });
    for id in 1..3 {
        assert_eq!(post(&worker, id..id + 1, "identity", &largest).await, 1);
    }
    let at_once = post(&worker, 3..6, "identity", &largest).await;
    delivers(world, worker, 2 + at_once).await;
}

#[tokio::test]
async fn piped_manifests_get_large_bodies_with_the_variables_of_the_warning_on_sqlite() {
    let (world, worker) = start(Kind::Sqlite, "12MiB").await;
    assert!(worker.process.terminate(PATIENCE).await.success());
    let join = r#"for file in "$1"/*.json; do echo ---; cat "$file"; echo; done >joined"#;
    let piped = r#""$0" run -f - <joined"#;
    let worker = start_by(&world, &format!("{join} && exec {piped}")).await;
    assert_eq!(post(&worker, 0..1, "identity", &body(12 << 20)).await, 0);
    let variables = "MALLOC_MMAP_THRESHOLD_=262144 MIMALLOC_ARENA_RESERVE=0";
    worker.process.wait_output(&format!("start the worker with {variables}"), PATIENCE).await;
    assert!(worker.process.terminate(PATIENCE).await.success());

    let worker = start_by(&world, &format!("{join} && exec env {variables} {piped}")).await;
    assert_eq!(post(&worker, 0..1, "identity", &body(12 << 20)).await, 1);
    delivers(world, worker, 1).await;
}

#[tokio::test]
async fn copies_of_a_large_message_reach_their_endpoints_on_sqlite() {
    let world = endpoints::with_printed_table(World::on(Kind::Sqlite).await.lease("5m")).await;
    for id in ["a1", "a2"] {
        endpoints::add(&world, id, "a").await;
    }
    world.db.insert(endpoints::message("a", 1)).await;
    world.db.execute("UPDATE outbox SET payload = json_quote(hex(zeroblob(7900000)))").await;
    let worker = start_in(&world).await;
    delivers(world, worker, 3).await;
}

#[tokio::test]
async fn many_compressed_bodies_at_once_end_no_worker_on_postgres() {
    let (world, worker) = start(Kind::Postgres, "1MiB").await;
    let file = world.folder().join("body");
    std::fs::write(&file, body(1 << 20)).unwrap();
    assert!(Process::program(testkit::on_path("gzip").unwrap()).arg(&file).run(PATIENCE).await.0.success());
    let stored = post(&worker, 0..150, "gzip", &std::fs::read(file.with_extension("gz")).unwrap()).await;
    assert!(stored >= 30, "the budget has room for 32, but {stored} were stored");
    delivers(world, worker, stored).await;
}

/// The characters of a string that ends a worker which reads it. MySQL returns no more than 64 MiB.
const HUGE: i64 = 55_000_000;

/// Inserts a dead letter into `table`, whose `column` has an object with a string of this length. Returns its id.
async fn dead_letter_with(world: &World, table: &str, column: &str, length: i64) -> String {
    let large = match world.db.kind {
        Kind::Postgres => format!("jsonb_build_object('a', repeat('0', {length}))"),
        Kind::Sqlite => format!("json_object('a', hex(zeroblob({length} / 2)))"),
        Kind::Mysql => format!("JSON_OBJECT('a', REPEAT('0', {length}))"),
        _ => format!(r#"CONCAT('{{"a":"', REPLICATE(CONVERT(NVARCHAR(MAX), '0'), {length}), '"}}')"#),
    };
    let (payload, headers) = if column == "payload" { (large.as_str(), "'{}'") } else { ("'1'", large.as_str()) };
    let id = uuid::Uuid::new_v4().to_string();
    let (columns, values) =
        if table == "inbox" { ("source, idempotency_key", "'hooks', 'a'") } else { ("topic", "'a'") };
    let insert = format!(
        "INSERT INTO {table} (id, {columns}, payload, headers, state, last_error)
         VALUES ('{id}', {values}, {payload}, {headers}, 'dead', 'refused: too large')"
    );
    world.db.execute(&insert).await;
    id
}

fn assert_has_only_the_size(shown: &Value, column: &str) {
    let size = number(&shown["omitted"], if column == "payload" { "payloadBytes" } else { "headerBytes" });
    assert!(size > HUGE && shown.get(column).is_none(), "{shown}");
    assert_eq!(text(shown, "lastError"), "refused: too large");
}

async fn a_look_at_a_huge_message_shows_its_size(kind: Kind) {
    let route = json!({ "topics": ["**"], "when": "$exists(a)", "destinations": ["receiver"] });
    let world = World::on(kind).await.lease("5m").source("hooks", json!({})).relay(json!({ "routes": [route] }));
    world.migrate().await;
    let mut huge = Vec::new();
    for (table, column) in [("outbox", "payload"), ("inbox", "payload"), ("outbox", "headers")] {
        huge.push((table, column, dead_letter_with(&world, table, column, HUGE).await));
    }
    let worker = start_in(&world).await;
    let get = async |path: &str| {
        let response = worker.get(path).await;
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        response
    };
    for (table, column, id) in &huge {
        let shown = get(&format!("/admin/{table}/{id}")).await.json();
        assert_has_only_the_size(&shown, column);
        assert_eq!(worker.get(&format!("/admin/{table}/export?ids={id}")).await.status, 409);
        assert_eq!(get(&format!("/admin/{table}/export?ids={id}&allowIncomplete=true")).await.json(), shown);
        let page = get(&format!("/console/messages/{table}/{id}")).await.body;
        assert!(page.contains("bytes, which is more than this worker can show"), "{page}");

        let command = async |words: String| {
            in_256_mib(&world, &format!(r#"exec "$0" dead-letters {words} --table {table} -f "$1""#), 1, 2)
                .run(PATIENCE)
                .await
        };
        for (words, is_success) in [(format!("show {id}"), true), (format!("export --id {id}"), false)] {
            let (status, out, log) = command(words).await;
            assert!(status.success() == is_success && log.contains("with more memory"), "{log}");
            assert_eq!(serde_json::from_str::<Value>(&out).unwrap(), shown);
        }
    }
    let id = &huge[0].2;
    assert!(get(&format!("/console/messages/outbox/{id}/correct")).await.body.contains("is not shown here"));
    assert!(get("/console/messages?q=nowhere").await.body.contains("Payloads above 4 MiB may be skipped"));
    get("/admin/outbox?destination=receiver").await;

    let file = world.folder().join("export");
    let export = Process::program("/bin/sh")
        .args(["-c", r#"exec "$0" dead-letters export -f "$1" --id "$3" >"$2""#])
        .args([testkit::queuebox_binary(), world.write_manifests(1, 2), file.clone(), id.into()]);
    let (status, _, log) = export.env("DATABASE_URL", &world.db.address).run(PATIENCE).await;
    assert!(status.success(), "{log}");
    let exported: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    assert_eq!(text(&exported["payload"], "a").len() as i64, HUGE);

    let corrected = worker.admin(&format!("/admin/outbox/{id}/correct"), json!({ "payload": { "a": 1 } })).await;
    assert_eq!(corrected.status, 200, "{}", corrected.body);
    world.db.wait_outbox(id, "sent").await;
    assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
    world.finish().await;
}

#[tokio::test]
async fn many_looks_at_the_largest_message_end_no_worker_on_postgres() {
    let world = World::on(Kind::Postgres).await.lease("5m");
    world.migrate().await;
    let id = dead_letter_with(&world, "outbox", "payload", 16_000_000).await;
    let worker = start_in(&world).await;
    let client = reqwest::Client::new();
    let size =
        async |path: String| client.get(worker.management_url(&path)).send().await?.bytes().await.map(|it| it.len());
    for size in join_all((0..8).map(|_| size(format!("/admin/outbox/{id}")))).await {
        assert!(size.is_ok_and(|size| size > 16_000_000), "{}", worker.process.output());
    }

    // Parsed, these four megabytes would fill the memory.
    let dense = "('[' || repeat('[0],', 800000) || '0]')::jsonb";
    world.db.execute(&format!("UPDATE outbox SET payload = {dense}")).await;
    let page = size(format!("/console/messages/outbox/{id}")).await;
    assert!(page.is_ok_and(|size| size > 100_000), "{}", worker.process.output());
    assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
    world.finish().await;
}

#[tokio::test]
async fn many_lists_of_long_errors_end_no_worker_on_postgres() {
    let world =
        World::on(Kind::Postgres).await.lease("5m").relay(json!({ "admin": { "enabled": true, "insecure": true } }));
    world.migrate().await;
    let dead_letters = "INSERT INTO outbox (topic, key, payload, state, last_error)
        SELECT 'order', n, '{}', 'dead', 'attempts: ' || repeat('失敗', 5000) FROM generate_series(1, 11000) n";
    world.db.execute(dead_letters).await;
    let worker = start_in(&world).await;
    for path in ["/console/messages?topic=order", "/admin/outbox?limit=1000"] {
        let answers = join_all((0..8).map(|_| worker.get(path))).await;
        // On a busy machine, a request may get no turn in time.
        let (served, others): (Vec<_>, Vec<_>) = answers.iter().partition(|answer| answer.status == 200);
        assert!(served.len() >= 4, "{path}: {}", worker.process.output());
        assert!(others.iter().all(|it| it.body.contains("busy with 4 other")), "{path}: {}", worker.process.output());
    }
    assert!(worker.process.terminate(PATIENCE).await.success(), "{}", worker.process.output());
    world.finish().await;
}

mod alone {
    use super::*;

    #[tokio::test]
    async fn a_backlog_whose_copies_exceed_the_memory_is_delivered_on_sqlite() {
        // One transaction writes all copies, and the renewal of the lease waits for it.
        let world = World::on(Kind::Sqlite).await.lease("5m").source("hooks", json!({}));
        let second = json!({ "http": { "url": world.receiver.url_for("/second") } });
        let world = world.destination("second", second).routes(&[("**", &["receiver", "second"])]);
        world.migrate().await;
        let backlog = "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 36)
        INSERT INTO inbox (source, idempotency_key, topic, payload)
        SELECT 'hooks', n, 'hooks', json_quote(hex(zeroblob(2000000))) FROM numbers";
        world.db.execute(backlog).await;
        let worker = start_in(&world).await;
        delivers(world, worker, 3 * 36).await;
    }
}

on_every_database!(largest_bodies_are_delivered_and_larger_ones_refused, a_look_at_a_huge_message_shows_its_size);
