//! A receiver that fails for one tenant, or is small. The simulation judges how long messages wait.

use std::time::{Duration, Instant};

use queuebox_testkit::{Answer, ProxyMode, eventually, eventually_ok};
use serde_json::json;

use super::causes::said;
use crate::{
    brokers::{Broker, BrokerKind},
    support::{Kind, OutboxRow, PATIENCE, World, on_servers},
};

/// It would be markup in a page, and an escape sequence in a terminal.
const BROKEN: &str = "<b>defunct\u{9b}";

fn orders(tenant: &'static str, count: i64) -> impl Iterator<Item = OutboxRow> {
    let payload = json!({ "tenant": tenant }).to_string();
    (0..count).map(move |n| {
        OutboxRow::new("order", n).key(&format!("{}-{n}", tenant.len())).payload(&payload).max_attempts(1_000)
    })
}

fn fail_for_one_tenant(world: &World) {
    world.receiver.answer_with(|request| Answer::status(if request.json()["tenant"] == BROKEN { 500 } else { 204 }));
}

/// With one probe a second from the oldest on, the healthy messages would not arrive in time.
async fn failing_tenant_does_not_stop_the_others(kind: Kind) {
    let world = World::on(kind).await.destination("receiver", json!({ "breaker": { "openFor": "1s" } }));
    fail_for_one_tenant(&world);
    world.start().await;
    world.start().await;
    world.spread_over(2).await;
    world.db.insert_all(orders(BROKEN, 600).chain(orders("healthy", 20))).await;
    world.db.wait_states("outbox", &[("pending", 600), ("sent", 20)]).await;
    world.finish().await;
}

async fn failing_group_is_held_alone_and_named_only_behind_the_login(kind: Kind) {
    let settings = json!({ "fairness": { "groupBy": "{{ payload.tenant }}" }, "breaker": { "openFor": "1h" } });
    let admin = json!({ "insecure": null, "auth": { "bearer": { "tokenFrom": { "env": "ADMIN_TOKEN" } } } });
    let world = World::on(kind).await.destination("receiver", settings);
    let world = world.env("ADMIN_TOKEN", "let-me-in").relay(json!({ "admin": admin }));
    fail_for_one_tenant(&world);
    let worker = world.start().await;
    world.db.insert_all(orders(BROKEN, 200)).await;
    worker.wait_metric("queuebox_destination_groups_held", &[("destination", "receiver")], |held| held == 1.0).await;
    world.db.insert_all(orders("healthy", 20).chain([OutboxRow::new("without-tenant", 0)])).await;
    world.db.wait_states("outbox", &[("pending", 200), ("sent", 21)]).await;

    let explained = said(&world, &worker, "explain", &["Groups of Destination receiver blocked"]).await;
    let public = [explained, worker.get("/status").await.body, worker.get("/metrics").await.body].concat();
    assert!(!public.contains("defunct"), "{public}");
    assert_eq!(worker.get("/admin/fairness").await.status, 401);

    let manifests = world.write_manifests(worker.http, worker.management);
    eventually_ok("explain names the group", PATIENCE, || async {
        let (_, out, log) = world.program(&["explain", "-f", manifests.to_str().unwrap()]).run(PATIENCE).await;
        let is_named = out.contains(r#"Group "<b>defunct\u{9b}" of Destination receiver: held"#);
        if is_named { Ok(()) } else { Err(out + &log) }
    })
    .await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let page = client.get(worker.management_url("/console")).bearer_auth("let-me-in").send().await.unwrap();
    let page = page.text().await.unwrap();
    assert!(page.contains("&lt;b&gt;defunct") && page.contains("Held"), "{page}");
    world.finish().await;
}

#[tokio::test]
async fn rate_limit_slows_a_destination_and_leaves_its_breaker_closed() {
    let world = World::on(Kind::Sqlite).await;
    let accepted = parking_lot::Mutex::new(Vec::<Instant>::new());
    world.receiver.answer_with(move |_| {
        let mut accepted = accepted.lock();
        accepted.retain(|at| at.elapsed() < Duration::from_secs(1));
        if accepted.len() >= 10 {
            return Answer::status(429);
        }
        accepted.push(Instant::now());
        Answer::ok()
    });
    let worker = world.start().await;
    world.db.insert_all(orders("healthy", 2_000)).await;
    said(&world, &worker, "explain", &["Destination receiver slowed down", "responded with 429", "of 64 messages"])
        .await;
    worker.wait_metric("queuebox_destination_slowed", &[("reason", "http_429")], |slowed| slowed == 1.0).await;
    let destination = eventually("requests are paced", PATIENCE, || async {
        let destination = worker.get("/status").await.json()["destinations"][0].take();
        (destination["window"]["requestsPerSecond"].as_f64()? < 40.0 && destination["breaker"] == "Closed")
            .then_some(destination)
    })
    .await;
    assert_eq!(destination["window"]["slowedBy"], "http_429");
    world.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_lost_connection_to_a_broker_leaves_its_breaker_closed() {
    let broker = Broker::shared(BrokerKind::Nats).await;
    let (line, (far, way)) = (broker.line().await, broker.behind_a_proxy().await);
    let world = World::on(Kind::Sqlite).await.destination("out", line.through(&far).as_destination());
    let world = world.destination("out", json!({ "breaker": { "openFor": "1h" } }));
    let world = world.routes(&[("**", &["out"])]);
    world.start().await;
    world.db.insert_all(orders("first", 1)).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    way.set(ProxyMode::HoldReplies);
    world.db.insert_all(orders("healthy", 50)).await;
    line.wait_arrived("all are in flight", |arrived| arrived.len() > 50).await;
    way.cut();
    way.set(ProxyMode::Pass);
    world.db.wait_states("outbox", &[("sent", 51)]).await;
    world.finish().await;
}

on_servers!(failing_tenant_does_not_stop_the_others, failing_group_is_held_alone_and_named_only_behind_the_login);
