//! A running worker and `queuebox doctor` name what hides messages, and a counter that was reset breaks no order.

use serde_json::json;

use crate::support::{Kind, OutboxRow, PATIENCE, World};

#[tokio::test]
async fn a_policy_that_hides_messages_is_named() {
    let world = World::on(Kind::Postgres).await;
    world.migrate().await;
    let role = queuebox_testkit::unique("relay_");
    let setup = format!(
        "CREATE ROLE {role} LOGIN PASSWORD 'w'; GRANT ALL ON ALL TABLES IN SCHEMA public TO {role};
         ALTER TABLE outbox ADD shop_owner text, ENABLE ROW LEVEL SECURITY;
         CREATE POLICY own ON outbox USING (shop_owner = current_setting('app.tenant', true))"
    );
    world.db.execute(&setup).await;
    let id = world.db.insert(OutboxRow::new("order", 1).set("shop_owner", "'acme'")).await;
    let url = world.db.address.clone();
    let (head, tail) = (url.find("://").unwrap() + 3, url.find('@').unwrap());
    let world = world.env("DATABASE_URL", &format!("{}{role}:w{}", &url[..head], &url[tail..]));
    let worker = world.start().await;

    let cure = format!("CREATE POLICY queuebox_worker ON outbox TO {role} USING (true)");
    let names_it = |said: &str| said.contains("policy own") && said.contains(&cure);
    queuebox_testkit::eventually("health names the policy", PATIENCE, async || {
        let health = worker.get("/health/ready").await;
        (health.status == 503 && names_it(&health.body)).then_some(())
    })
    .await;
    let folder = world.write_manifests(worker.http, worker.management);
    for command in ["explain", "doctor"] {
        let (_, out, log) = world.program(&[command, "-f", folder.to_str().unwrap()]).run(PATIENCE).await;
        assert!(names_it(&out), "{command}: {out}{log}");
    }
    world.db.execute(&cure).await;
    world.db.wait_outbox(&id, "sent").await;
    worker.process.terminate(PATIENCE).await;
    world.db.execute(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await;
    world.finish().await;
}

/// Logical replication copies rows, but no sequences.
#[tokio::test]
async fn new_messages_wait_behind_copied_ones() {
    let world = World::on(Kind::Postgres).await;
    world.migrate().await;
    let row = |event: &str| OutboxRow::new("order", 1).key("order-1").payload(&json!(event).to_string());
    world.db.execute("SELECT setval('outbox_sequence_seq', 500000)").await;
    world
        .db
        .insert_all([row("created").set("scheduled_at", &world.db.in_seconds(3600)).set("attempt", "1"), row("paid")])
        .await;
    world.db.execute("SELECT setval('outbox_sequence_seq', 1, false)").await;
    let worker = world.start().await;
    world.db.insert(row("cancelled")).await;
    worker.process.terminate(PATIENCE).await;
    world.db.execute("UPDATE outbox SET scheduled_at = created_at").await;
    world.start().await;
    let events: Vec<_> = world.receiver.wait_for(3, PATIENCE).await.iter().map(|request| request.json()).collect();
    assert_eq!(events, ["created", "paid", "cancelled"]);
    world.finish().await;
}
