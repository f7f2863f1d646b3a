//! Section V: the console, in a browser.

mod confirmations;
mod lists;
mod repairs;
mod states;

use queuebox_testkit::{Answer, Browser};
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, quoted};

/// Without `admin`, as on a user's own machine.
async fn local(kind: Kind) -> World {
    World::on(kind).await.relay(json!({ "admin": null }))
}

async fn lost_message_is_found_and_sent_again(kind: Kind) {
    let world = local(kind).await.source("payments", json!({ "topic": "payment.settled" }));
    world.receiver.answer_always(Answer::status(422).body("no such customer"));
    let world = world.relay(json!({ "outbox": { "maxAttempts": 1 } }));
    let worker = world.start().await;
    worker.post("payments", r#"{"id":"evt-42","customer":"ada lovelace"}"#).await.accepted();
    world.db.wait_states("outbox", &[("dead", 1)]).await;
    world.receiver.answer_always(Answer::ok());

    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/")).await;
    browser.sees("dead letter").await;
    // All that is known of it is a word.
    browser.enter("Find a message", "lovelace").await;
    browser.press("payment.settled").await;
    for text in ["Received from payments", "To receiver", "Given up after 1 attempt", "HTTP 422", "ada lovelace"] {
        browser.sees(text).await;
    }
    browser.press("Send again").await;
    browser.sees("Delivered").await;
    world.receiver.wait_for(2, PATIENCE).await;
    world.finish().await;
}

on_every_database!(lost_message_is_found_and_sent_again);

async fn webhook_has_the_state_of_its_delivery(kind: Kind) {
    for on_sent in ["Keep", "Delete"] {
        let outbox = json!({ "outbox": { "maxAttempts": 1, "onSent": on_sent } });
        let world = local(kind).await.source("pay", json!({ "aggregateIdPath": "$.customer" })).relay(outbox);
        world.receiver.answer_next([Answer::status(422).body("no such sku")]);
        let worker = world.start().await;
        for (id, customer) in [("evt_1", "ada"), ("evt_2", "bob")] {
            worker.post("pay", json!({ "id": id, "customer": customer }).to_string()).await.accepted();
            world.db.wait_row("SELECT count(*) AS n FROM outbox WHERE state = 'dead'", |it| it["n"] == 1).await;
        }
        world.receiver.wait_for(2, PATIENCE).await;
        world.printed(&["wait", "--key", "bob"]).await;
        for (query, dead, others) in [
            ("q=evt_1", 1, 0),
            ("q=evt_1&by=key&state=dead", 1, 0),
            ("q=evt_1&by=key&state=done", 0, 0),
            ("q=evt_2", 0, 1),
            ("source=pay", 1, 1),
            ("source=pay&state=dead", 1, 0),
            ("source=pay&state=done", 0, 1),
            ("", 1, 1),
        ] {
            let page = worker.get(&format!("/console/messages?{query}")).await.body;
            let found = (page.matches(">Dead letter<").count(), page.matches("a class=\"message\"").count());
            assert_eq!(found, (dead, dead + others), "{on_sent}, {query}: {page}");
        }
        let page = worker.get("/console/messages?source=pay").await.body;
        assert!(page.contains("Given up <small>1<") && page.contains("Done <small>1<"), "{on_sent}: {page}");
        worker.get("/status?count=now").await;
        let page = worker.get("/console").await.body;
        assert!(page.contains(r#""Dead letters"><a href="/console/dead-letters">1<"#), "{on_sent}: {page}");
        for arguments in [&["explain", "evt_1"][..], &["explain", "--key", "evt_1"], &["explain", "ada"]] {
            let explained = world.printed(arguments).await;
            assert!(explained.contains("0 waiting, 1 dead") && explained.contains("no such sku"), "{explained}");
        }
        world.finish().await;
    }
}

on_every_database!(webhook_has_the_state_of_its_delivery);

/// Dead letters of two reasons; the larger group goes out again, and the other one is discarded.
#[tokio::test]
async fn dead_letters_are_repaired_by_reason_on_mysql() {
    let world = local(Kind::Mysql).await;
    world.migrate().await;
    let dead = |n: i64, error: &str| {
        OutboxRow::new("order.created", n)
            .key(&format!("customer-{}", n / 1000 % 2))
            .set("state", "'dead'")
            .set("last_error", &quoted(error))
    };
    let ids = [1000, 2000, 3000].map(|n| dead(n, &format!("attempts: HTTP 500: order {n} failed")));
    world.db.insert_all(ids).await;
    world.db.insert(dead(4, "refused: HTTP 410 Gone")).await;
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.without_scripts().await;
    browser.open(&worker.management_url("/console/dead-letters")).await;
    browser.press("Send again…").await;
    for text in ["Send 3 messages again?", "2 keys"] {
        browser.sees(text).await;
    }
    browser.press("Send 3 messages again").await;
    browser.sees("3 messages sent again").await;
    world.receiver.wait_for(3, PATIENCE).await;
    browser.press("Dead letters").await;
    browser.sees("HTTP 410 Gone").await;
    browser.press("Discard…").await;
    browser.sees("They are deleted").await;
    browser.press("Discard 1 message").await;
    browser.sees("1 message discarded").await;
    assert_eq!(world.db.count("SELECT count(*) AS n FROM outbox WHERE state = 'dead'").await, 0);
    let log = worker.process.output();
    assert!(log.contains("console, no login") && log.contains("discard of the outbox"), "each change is logged: {log}");
    world.finish().await;
}

#[tokio::test]
async fn a_key_next_to_a_long_error_stays_on_one_line_on_sqlite() {
    let world = local(Kind::Sqlite).await;
    world.migrate().await;
    let error = quoted(&format!("attempts: HTTP 500: {}", "something went wrong ".repeat(20)));
    let dead = OutboxRow::new("order.created", 1).key("order-4").set("state", "'dead'").set("last_error", &error);
    world.db.insert(dead).await;
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.look(1_280, 800, false).await;
    browser.open(&worker.management_url("/console/messages")).await;
    browser.sees("order-4").await;
    let lines = "(() => { const text = document.createRange(); \
                 text.selectNodeContents(document.querySelector('[data-label=Key] code')); \
                 return text.getClientRects().length; })()";
    assert_eq!(browser.wait("the lines of the key", lines).await, 1);
    world.finish().await;
}

#[tokio::test]
async fn console_shows_what_happens_and_why_it_does_not_on_mysql() {
    let world = local(Kind::Mysql).await;
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/live")).await;
    browser.sees("Waiting for messages").await;
    world.db.insert(OutboxRow::new("order.created", 1).key("customer-7")).await;
    browser.sees("customer-7").await;
    browser.sees("Delivered").await;

    world.receiver.stop().await;
    world.db.insert(OutboxRow::new("order.created", 2)).await;
    browser.press("Overview").await;
    browser.sees("Destination receiver unavailable").await;
    world.receiver.restart().await;
    browser.sees("Nothing is blocking messages").await;
    world.finish().await;
}

/// Every response is kept through a replay. The message is exported, corrected and delivered, and another one is cancelled.
#[tokio::test]
async fn dead_letter_is_understood_and_corrected() {
    let world = local(Kind::Postgres).await.destination("receiver", json!({ "http": { "permanentStatuses": [410] } }));
    let world = world.relay(json!({ "outbox": { "maxAttempts": 2 } }));
    world.receiver.answer_next([Answer::status(422).body("sku unknown"), Answer::status(409), Answer::status(410)]);
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order.created", 1).key("customer-7")).await;
    world.db.wait_outbox(&id, "dead").await;
    let manifests = world.write_manifests(worker.http, worker.management).display().to_string();
    let command = async |arguments: &[&str]| {
        let program = world.program(&[&["dead-letters"], arguments, &["-f", &manifests]].concat());
        let (status, out, log) = program.run(PATIENCE).await;
        assert!(status.success(), "{arguments:?}: {log}");
        out
    };
    command(&["correct", &id, "--payload", r#"{"sku":"b"}"#]).await;
    world.db.wait_outbox(&id, "dead").await;
    let exported: Value = serde_json::from_str(&command(&["export"]).await).unwrap();
    let attempts = exported["failedAttempts"].as_array().unwrap();
    assert_eq!(attempts.iter().map(|attempt| attempt["status"].clone()).collect::<Vec<_>>(), [422, 409, 410]);
    assert_eq!(exported["payload"], json!({ "sku": "b" }));

    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/messages?q=customer-7")).await;
    browser.press("order.created").await;
    browser.sees("sku unknown").await;
    browser.press("Correct…").await;
    browser.write("Payload", "{\n  \"sku\": \"</textarea> é\"\n}").await;
    browser.press("Save and send again").await;
    browser.sees("Delivered").await;
    let last = world.receiver.wait_for(4, PATIENCE).await.remove(3);
    assert_eq!((last.json(), last.header("x-message-id")), (json!({ "sku": "</textarea> é" }), id.as_str()));

    let later = OutboxRow::new("order.reminder", 2).set("scheduled_at", &world.db.in_seconds(86_400));
    let later = world.db.insert(later).await;
    browser.open(&worker.management_url(&format!("/console/messages?q={later}"))).await;
    browser.press("Cancel…").await;
    browser.press("Cancel 1 message").await;
    browser.sees("1 message cancelled").await;
    world.db.wait_states("outbox", &[("sent", 1), ("dead", 1)]).await;
    for line in ["message of the outbox corrected", "cancellation of the outbox: 1 rows"] {
        worker.process.wait_output(line, PATIENCE).await;
    }
    world.finish().await;
}

#[tokio::test]
async fn figures_count_all_workers_and_tail_says_that_it_does_not_on_postgres() {
    let world = local(Kind::Postgres).await;
    let workers = [world.start().await, world.start().await];
    world.spread_over(2).await;
    // A worker's chart begins when it first reads the counts of the other one, so messages go on until then.
    for worker in &workers {
        queuebox_testkit::eventually("more deliveries than its own", PATIENCE, || async {
            world.db.insert_all((0..20).map(|n| OutboxRow::new("order", n).key(&n.to_string()))).await;
            let page = worker.get("/console").await.body;
            let shown = page.split_once(" messages delivered in the last 10 minutes")?.0.rsplit('"').next()?;
            let own = worker.metric("queuebox_outbox_destination_messages_total", &[("outcome", "success")]).await?;
            (shown.replace(',', "").parse::<f64>().unwrap() > own).then_some(())
        })
        .await;
    }
    let (_, _, log) = world.command(&["tail", "--for", "1ms", "--url", &workers[0].management_url("")]).await;
    assert!(log.contains("one of 2 workers"), "{log}");
    world.finish().await;
}
