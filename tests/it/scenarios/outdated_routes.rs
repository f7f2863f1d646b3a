//! Only a worker with the newest routes drops messages.

use queuebox_testkit::eventually;
use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World};

#[tokio::test]
async fn only_other_routes_keep_a_worker_from_dropping_and_it_says_so() {
    let routes = json!([{ "topics": ["noise"], "drop": true }, { "topics": ["**"], "destinations": ["receiver"] }]);
    let world = World::on(Kind::Postgres).await.relay(json!({ "routes": routes }));
    let rows = || (0..50).flat_map(|n| ["noise", "order"].map(|topic| OutboxRow::new(topic, n).key(&n.to_string())));
    // The manifests of these two differ in their ports.
    let (first, second) = (world.start().await, world.start().await);
    world.spread_over(2).await;
    world.db.insert_all(rows()).await;
    world.db.wait_states("outbox", &[("sent", 100)]).await;
    second.process.terminate(PATIENCE).await;

    let world = world.routes(&[("**", &["receiver"])]);
    world.spread_over(1).await;
    let newer = world.start().await;
    world.spread_over(2).await;
    world.db.insert_all(rows()).await;
    let is_named = async |wanted| (first.get("/status").await.body.contains("RoutesOutdated") == wanted).then_some(());
    eventually("the outdated worker is named", PATIENCE, || is_named(true)).await;
    let is_named_there = async || newer.get("/status").await.body.contains("RoutesOutdated").then_some(());
    eventually("the newer worker names it too", PATIENCE, is_named_there).await;
    newer.process.terminate(PATIENCE).await;
    world.db.wait_states("outbox", &[("sent", 200)]).await;
    eventually("the cause has ended", PATIENCE, || is_named(false)).await;
    world.finish().await;
}
