//! The recipes of the guides for urgent messages and for debouncing do what they promise.

use std::time::Duration;

use queuebox_testkit::{self as testkit, Answer, Recorded};
use serde_json::{Value, json};

use crate::{
    docs::blocks,
    support::{Kind, PATIENCE, World},
};

/// The block of a guide that contains `words`.
fn block(page: &str, words: &str) -> String {
    let page = std::fs::read_to_string(testkit::workspace_root().join("docs/guide").join(page)).unwrap();
    blocks(&page).into_iter().map(|(_, text)| text).find(|text| text.contains(words)).unwrap()
}

#[tokio::test]
async fn an_urgent_message_passes_a_backlog_on_postgres() {
    const BULK: usize = 5_000;
    let mut world = World::on(Kind::Postgres).await;
    let recipe = block("retries.md", "mail-urgent").replace("https://mail.example", &world.receiver.url());
    for mut manifest in serde_saphyr::from_multiple::<Value>(&recipe).unwrap() {
        let spec = manifest["spec"].take();
        world = match manifest["metadata"]["name"].as_str() {
            Some(destination) => world.destination(destination, spec),
            None => world.relay(spec),
        };
    }
    // The backlog takes minutes.
    world.receiver.answer_always(Answer::ok().after(Duration::from_millis(500)));
    world.start().await;
    let bulk = format!("SELECT 'mail.newsletter', 'reader-' || n, '1' FROM generate_series(1, {BULK}) n");
    world.db.execute(&format!("INSERT INTO outbox (topic, key, payload) {bulk}")).await;
    world.receiver.wait_for(1, PATIENCE).await;

    world.db.execute("INSERT INTO outbox (topic, key, payload) VALUES ('mail.login-code', 'login-7', '1')").await;
    let is_urgent = |request: &Recorded| request.header("x-topic") == "mail.login-code";
    let requests = world.receiver.wait_until("the login code", PATIENCE, |all| all.iter().any(is_urgent)).await;
    let earlier = requests.iter().position(is_urgent).unwrap();
    assert!(earlier < BULK / 5, "{earlier} newsletters came first");
    world.finish().await;
}

#[tokio::test]
async fn a_burst_of_changes_becomes_one_message_on_postgres() {
    let world = World::on(Kind::Postgres).await;
    world.start().await;
    let recipe = block("replay.md", "scheduled_at)");
    // Without the delay, a worker would send each change before the next one.
    for cents in ["993", "994", "995"] {
        world.psql(&recipe.replace("995", cents)).await.unwrap();
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    world.psql(&recipe.replace("sku-7", "sku-8")).await.unwrap();
    world.db.wait_states("outbox", &[("sent", 2)]).await;
    let requests = world.receiver.requests();
    let mut arrived = Vec::from_iter(requests.iter().map(|it| (it.header("x-message-key"), it.json())));
    arrived.sort_by_key(|(key, _)| *key);
    assert_eq!(arrived, [("sku-7", json!({ "cents": 995 })), ("sku-8", json!({ "cents": 995 }))]);
    world.finish().await;
}

#[tokio::test]
async fn changes_that_overlap_are_both_sent_on_postgres() {
    let world = World::on(Kind::Postgres).await;
    world.start().await;
    let recipe = block("replay.md", "scheduled_at)");
    let mut earlier = world.db.begin().await;
    for statement in recipe.split_terminator(";\n").filter(|statement| statement.contains("outbox")) {
        earlier.execute(&statement.replace("995", "994")).await;
    }
    world.psql(&recipe).await.unwrap();
    earlier.commit().await;
    let mut cents =
        Vec::from_iter(world.receiver.wait_for(2, PATIENCE).await.iter().map(|it| it.json()["cents"].as_i64()));
    cents.sort();
    assert_eq!(cents, [Some(994), Some(995)]);
    world.finish().await;
}
