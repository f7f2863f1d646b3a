//! SIGHUP: a process runs its manifests as they are now.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use queuebox_testkit::{Recorder, Signal};
use serde_json::json;

use crate::support::{Answered, Kind, OutboxRow, PATIENCE, World, on_databases};

async fn a_reload_loses_and_repeats_nothing(kind: Kind) {
    let new = Recorder::start().await;
    let world = World::on(kind).await.source("hooks", json!({ "aggregateIdPath": "$.key" }));
    let worker = world.start().await;
    let reload = async |world: &World, port: u16, said: &str| {
        world.write_manifests(port, worker.management);
        worker.process.signal(Signal::Hup);
        worker.process.wait_output(said, PATIENCE).await;
    };

    let world = world.routes(&[("**", &["missing"])]);
    reload(&world, worker.http, "keeping the old manifests: invalid manifests").await;
    let world = world.routes(&[("**", &["new"])]).destination("new", json!({ "http": { "url": new.url() } }));
    reload(&world, 1, "requires a restart").await;
    let world = world.relay(json!({ "database": { "outboxTableName": "absent", "migrate": "Manual" } }));
    reload(&world, worker.http, "absent").await;
    world.db.insert(OutboxRow::new("order", 0)).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    assert_eq!((world.receiver.count(), new.count()), (1, 0));

    // Webhooks of one key arrive before, during and after the reload. Each waits for its delivery, so that they cannot
    // outrun a slow worker.
    let world = world.relay(json!({ "database": { "outboxTableName": null, "migrate": null } }));
    let is_reloaded = AtomicBool::new(false);
    let posting = async {
        let client = reqwest::Client::builder().pool_max_idle_per_host(0).build().unwrap();
        for n in 1.. {
            let is_last = is_reloaded.load(Relaxed);
            let body = json!({ "id": n, "n": n, "key": "k" }).to_string();
            Answered::of(client.post(worker.url("/inbox/hooks")).body(body)).await.accepted();
            let delivered = async || (world.receiver.count() + new.count() >= n).then_some(());
            queuebox_testkit::eventually("the delivery of the webhook before", PATIENCE, delivered).await;
            if is_last {
                return i64::try_from(n).unwrap();
            }
        }
        unreachable!()
    };
    let reloading = async {
        world.receiver.wait_for(3, PATIENCE).await;
        reload(&world, worker.http, "reloaded the manifests").await;
        is_reloaded.store(true, Relaxed);
    };
    let (last, ()) = tokio::join!(Box::pin(posting), Box::pin(reloading));
    world.db.wait_states("outbox", &[("sent", last + 1)]).await;
    let requests = [world.receiver.requests(), new.requests()].concat();
    let numbers: Vec<i64> = requests.iter().map(|request| request.json()["n"].as_i64().unwrap()).collect();
    assert_eq!(numbers, (0..=last).collect::<Vec<_>>());
    assert!(new.count() > 0);
    worker.wait_component("destination.new", "up").await;
    world.finish().await;
}

on_databases!(a_reload_loses_and_repeats_nothing: on_sqlite = Sqlite, on_postgres = Postgres);
