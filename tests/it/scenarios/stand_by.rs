//! Section R: a worker that may not work stands by, reports it, and takes over.

use std::sync::Arc;

use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World, on_every_database, text};

/// Waits until a worker reports that it stands by: in its log, on `/status` and on `/health/ready`, where it is not a
/// failure. Returns the reason.
async fn stands_by(worker: &Worker) -> String {
    worker.ready().await;
    worker.process.wait_output("standing by: ", PATIENCE).await;
    let ready = queuebox_testkit::eventually("/health/ready says that it stands by", PATIENCE, || async {
        let answer = worker.get("/health/ready").await;
        let component = answer.json()["components"]["outbox-poller"].clone();
        component["detail"].as_str().is_some_and(|detail| detail.contains("standing by")).then_some(answer)
    })
    .await;
    assert_eq!(ready.status, 200, "{ready:?}");
    let status = worker.get("/status").await.json();
    text(&status, "standBy").to_owned()
}

/// Starts a worker and waits until it owns all lanes. It is ready before that, and a second one could be quicker.
async fn start_active(world: &World) -> Arc<Worker> {
    let worker = world.start().await;
    let owned = "SELECT count(*) AS n FROM queuebox_lane WHERE worker IS NOT NULL AND scope IN ('outbox', 'inbox')";
    world.db.wait_row(owned, |row| row["n"] == 2 * world.db.lanes()).await;
    worker
}

/// Waits until the only running worker has renewed its lease `count` times. Three renewals last one lease.
pub(super) async fn wait_for_renewals(world: &World, count: usize) {
    let lease = "SELECT lease_expires_at FROM queuebox_worker WHERE worker <> 'elder'";
    let mut last = world.db.wait_row(lease, |_| true).await;
    for _ in 0..count {
        last = world.db.wait_row(lease, |row| *row != last).await;
    }
}

/// Ends the active worker. The other one continues with old and new messages.
async fn takes_over(world: &World, first: &Worker, second: &Worker, kill: bool) {
    let before = world.receiver.count();
    if kill {
        first.process.kill9().await;
    } else {
        assert!(first.process.terminate(PATIENCE).await.success());
    }
    let id = world.db.insert(OutboxRow::new("order", 2)).await;
    world.db.wait_outbox(&id, "sent").await;
    assert_eq!(world.receiver.count(), before + 1);
    second.process.wait_output("no longer standing by", PATIENCE).await;
    let status = second.get("/status").await.json();
    assert!(status.get("standBy").is_none_or(serde_json::Value::is_null), "{status:#}");
}

/// With one active worker, and another one that sends nothing.
async fn one_of_two(world: &World, first: &Worker, second: Arc<Worker>, kill: bool) {
    stands_by(&second).await;
    let ids = world.db.insert_all((0..10).map(|n| OutboxRow::new("order", n).key(&format!("k{n}")))).await;
    for id in &ids {
        world.db.wait_outbox(id, "sent").await;
    }
    assert_eq!(world.receiver.count(), 10);
    let sent = "queuebox_outbox_messages_total";
    assert_eq!(second.metric(sent, &[("status", "sent")]).await, Some(0.0), "who stands by sends nothing");
    first.wait_metric(sent, &[("status", "sent")], |count| count == 10.0).await;
    takes_over(world, first, &second, kill).await;
}

/// A clean stop gives the lanes back, so no worker waits for a lease. Here the lease is longer than the test may take.
fn long_lease(world: World) -> World {
    world.relay(json!({ "outbox": { "claimTimeout": "15m" } }))
}

/// Two clusters have the same manifests and one database. One delivers, the other stands by.
async fn a_second_cluster_takes_over_and_gives_back(kind: Kind) {
    let world = long_lease(World::on(kind).await).source("hooks", json!({})).of_cluster("east");
    let east = start_active(&world).await;
    let world = world.of_cluster("west");
    let west = world.start().await;
    let reason = stands_by(&west).await;
    assert!(reason.starts_with("Relay default/shop of cluster east works these tables; "), "{reason}");

    // It receives all the same, and the other one delivers.
    west.post("hooks", r#"{"id": "1"}"#).await.accepted();
    world.receiver.wait_for(1, PATIENCE).await;
    let sent = "queuebox_outbox_messages_total";
    east.wait_metric(sent, &[("status", "sent")], |count| count == 1.0).await;

    // A planned switch, and the way back.
    takes_over(&world, &east, &west, false).await;
    let world = world.of_cluster("east");
    let east = world.start().await;
    let reason = stands_by(&east).await;
    assert!(reason.starts_with("Relay default/shop of cluster west works these tables; "), "{reason}");
    takes_over(&world, &west, &east, false).await;
    world.finish().await;
}

mod stand_by_takes_over {
    use super::*;

    async fn of_another_relay(kind: Kind) {
        for kill in [true, false] {
            let world = World::on(kind).await;
            let world = if kill { world.short_lease() } else { long_lease(world) };
            let first = start_active(&world).await;
            let world = world.named("other");
            let second = world.spawn();
            one_of_two(&world, &first, second, kill).await;
            world.finish().await;
        }
    }

    /// A worker that computes lanes otherwise, as one of another release might: a row of it is all there is to see.
    async fn of_another_lane_hash(kind: Kind) {
        let world = World::on(kind).await.short_lease();
        world.migrate().await;
        let token = "'33333333-3333-4333-8333-333333333333'";
        let record = format!("'{}'", json!({"release": env!("CARGO_PKG_VERSION")}));
        let lease = world.db.in_seconds(3600);
        world
            .db
            .execute(&format!(
                "INSERT INTO queuebox_worker (worker, token, relay_uid, config, lane_hash, health, lease_expires_at) \
                 VALUES ('elder', {token}, 'local/default/shop', '1/x', 'elder/8', {record}, {lease})"
            ))
            .await;
        world.db.execute("DELETE FROM queuebox_lane").await;
        world
            .db
            .execute("INSERT INTO queuebox_lane (scope, lane, worker, term) VALUES ('outbox', 0, 'elder', 1)")
            .await;
        let worker = world.spawn();
        stands_by(&worker).await;
        assert!(worker.process.output().contains("elder/8"));
        let id = world.db.insert(OutboxRow::new("order", 1)).await;
        // During a whole lease the worker looks for free lanes several times.
        wait_for_renewals(&world, 3).await;
        let taken = "SELECT count(*) FROM queuebox_lane WHERE scope = 'outbox' AND worker <> 'elder'";
        assert_eq!(world.db.count(taken).await, 0);
        assert_eq!(text(&world.db.outbox(&id).await, "state"), "pending");
        assert_eq!(world.receiver.count(), 0);
        // Its lease ends: the row and the lane are those of a dead worker.
        let ended = world.db.in_seconds(-1);
        world
            .db
            .execute(&format!("UPDATE queuebox_worker SET lease_expires_at = {ended} WHERE worker = 'elder'"))
            .await;
        world.db.wait_outbox(&id, "sent").await;
        worker.process.wait_output("no longer standing by", PATIENCE).await;
        world.finish().await;
    }

    /// SQLite has one lane.
    #[tokio::test]
    async fn second_process_on_sqlite() {
        for kill in [true, false] {
            let world = World::on(Kind::Sqlite).await;
            let world = if kill { world.short_lease() } else { long_lease(world) };
            let first = world.start().await;
            let settled = world.db.insert(OutboxRow::new("order", 0)).await;
            world.db.wait_outbox(&settled, "sent").await;
            world.db.execute("DELETE FROM outbox").await;
            world.receiver.clear();
            let second = world.spawn();
            stands_by(&second).await;
            let ids = world.db.insert_all((0..10).map(|n| OutboxRow::new("order", n))).await;
            for id in &ids {
                world.db.wait_outbox(id, "sent").await;
            }
            assert_eq!(second.metric("queuebox_outbox_messages_total", &[("status", "sent")]).await, Some(0.0));
            takes_over(&world, &first, &second, kill).await;
            world.finish().await;
        }
    }

    on_every_database!(of_another_relay, of_another_lane_hash);
}

crate::support::on_servers!(a_second_cluster_takes_over_and_gives_back);
