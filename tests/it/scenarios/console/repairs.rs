//! Corrections and previews say what they will do, and no page is a dead end.

use queuebox_testkit::{Answer, Browser, eventually};
use serde_json::json;

use super::local;
use crate::{
    scenarios::{
        cancel::{fanning_out, run},
        endpoints::{add, message, wait_count, with_printed_table},
    },
    support::{Kind, OutboxRow, PATIENCE, World, on_every_database, quoted},
};

fn dead(key: &str, error: &str) -> OutboxRow {
    OutboxRow::new("order", 1).key(key).set("state", "'dead'").set("last_error", &quoted(error))
}

fn slow_retries() -> serde_json::Value {
    json!({ "admin": null, "outbox": { "backoff": { "initial": "1h", "max": "1h" } } })
}

#[tokio::test]
async fn a_second_correction_builds_on_the_first_on_postgres() {
    let world = fanning_out(Kind::Postgres).await.relay(slow_retries());
    let is_right =
        |it: &queuebox_testkit::Recorded| it.path() == "/other" || it.json() == json!({ "a": "good", "addr": "NEW" });
    world.receiver.answer_with(move |it| Answer::status(if is_right(it) { 200 } else { 422 }));
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).payload(r#"{"a":"bad","addr":"old"}"#)).await;
    let mut browser = Browser::start().await;
    let replace = |old: &str, new: &str| {
        format!(
            "(area => document.readyState === 'complete' && area && (area.value = area.value.replace('{old}', '{new}')))(document.querySelector('textarea'))"
        )
    };
    for (attempts, old, new) in [(1, "old", "NEW"), (2, "bad", "good")] {
        wait_count(&world, &format!("outbox WHERE attempt = {attempts}"), 1).await;
        browser.open(&worker.management_url(&format!("/console/messages/outbox/{id}"))).await;
        assert_eq!(browser.text().await.contains("Corrected payload for receiver"), attempts == 2);
        browser.press("Correct…").await;
        for text in ["This changes 1 message", "to receiver", "HTTP 422"] {
            browser.sees(text).await;
        }
        browser.wait("the payload", &replace(old, new)).await;
        browser.press("Save and send again").await;
        browser.sees("Path").await;
    }
    world.db.wait_states("outbox", &[("sent", 3)]).await;
    world.finish().await;
}

async fn an_overdue_message_is_corrected_during_a_pause(kind: Kind) {
    let world = World::on(kind).await.relay(slow_retries()).relay(json!({ "outbox": { "onSent": "Delete" } }));
    world.receiver.answer_next([Answer::status(422)]);
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).key("ada")).await;
    wait_count(&world, "outbox WHERE attempt = 1", 1).await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console")).await;
    browser.press("Pause").await;
    browser.sees("Resume").await;
    world.printed(&["dead-letters", "try-now", &id]).await;

    browser.open(&worker.management_url(&format!("/console/messages/outbox/{id}/correct"))).await;
    browser.write("Payload", r#"{"n": 2}"#).await;
    browser.press("Save and send again").await;
    browser.sees("Path").await;
    world.printed(&["resume", "receiver"]).await;
    browser.sees("So it was delivered").await;
    let payloads = Vec::from_iter(world.receiver.requests().iter().map(|it| it.json()["n"].clone()));
    assert_eq!(payloads, [1, 2]);
    world.finish().await;
}

on_every_database!(an_overdue_message_is_corrected_during_a_pause);

#[tokio::test]
async fn a_form_that_is_older_than_a_correction_does_not_undo_it_on_sqlite() {
    let world = local(Kind::Sqlite).await;
    let worker = world.start().await;
    world.printed(&["pause", "receiver"]).await;
    let id = world.db.insert(dead("ada", "attempts: no")).await;
    let page = worker.management_url(&format!("/console/messages/outbox/{id}"));
    let mut browsers = [Browser::start().await, Browser::start().await];
    let [early, other] = &mut browsers;
    early.open(&format!("{page}/correct")).await;
    other.open(&page).await;
    // The second one corrects a message that waits for its first attempt.
    for payload in [r#"{"n": 22}"#, r#"{"n": 2}"#] {
        other.press("Correct…").await;
        other.write("Payload", payload).await;
        other.press("Save and send again").await;
        other.sees("Path").await;
    }

    early.write("Headers", r#"{"x-a": "b"}"#).await;
    early.press("Save and send again").await;
    for text in ["Nothing was saved", r#"{"n": 2}"#] {
        early.sees(text).await;
    }
    world.printed(&["resume", "receiver"]).await;
    world.db.wait_outbox(&id, "sent").await;
    assert_eq!(Vec::from_iter(world.receiver.requests().iter().map(|it| it.json()["n"].clone())), [2]);
    world.finish().await;
}

#[tokio::test]
async fn a_discard_names_held_keys_and_other_errors_and_survives_a_double_click_on_sqlite() {
    let world = local(Kind::Sqlite).await.destination("receiver", json!({ "onDeadLetter": "HoldKey" }));
    world.migrate().await;
    let error = |code| format!("attempts: HTTP 422: {code} for {code}@example.com");
    world.db.insert_all(["E1001", "E2040", "E3007"].map(|code| dead(code, &error(code)))).await;
    let worker = world.start().await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/dead-letters")).await;
    for text in ["Their errors differ", "E1001", "E2040", "E3007"] {
        browser.sees(text).await;
    }
    browser.press("these messages").await;
    // Enter does nothing until the form has loaded with its button.
    browser.sees("Times are UTC").await;
    browser.enter("Text", "E2040").await;
    browser
        .wait(
            "one dead letter",
            "location.search.includes('state=dead') && document.querySelectorAll('tbody tr').length === 1",
        )
        .await;
    browser.open(&worker.management_url("/console/dead-letters")).await;
    browser.press("Discard…").await;
    browser.sees("Later messages wait for 3 of these dead letters").await;
    // A browser drops its first request at the second click.
    let first_click = "(async form => { await fetch(form.getAttribute('action'), \
                       { method: 'POST', body: new URLSearchParams(new FormData(form)) }); return true; })\
                       (document.querySelector('form.confirm'))";
    browser.wait("the first click", first_click).await;
    browser.press("Discard 3 messages").await;
    browser.sees("3 messages discarded").await;
    world.finish().await;
}

#[tokio::test]
async fn dead_letters_of_a_removed_destination_can_be_sent_as_advised_on_sqlite() {
    let world = local(Kind::Sqlite).await;
    world.migrate().await;
    let of_warehouse = |key| dead(key, "attempts: no").set("destination", "'warehouse'");
    let copy = of_warehouse("b").set("parent_id", &quoted(&uuid::Uuid::new_v4().to_string()));
    let copy = world.db.insert(copy.set("last_error", "'no_route: gone'")).await;
    let worker = world.start().await;
    let (_, said) = run(&world, "dead-letters replay --code no_route").await;
    let options = said.split_once("instead, use ").unwrap_or_else(|| panic!("{said}")).1.lines().next().unwrap();
    run(&world, &format!("dead-letters replay --code no_route {options}")).await;
    world.db.wait_outbox(&copy, "sent").await;

    let whole = world.db.insert(of_warehouse("a")).await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/dead-letters/replay?destination=receiver")).await;
    browser.sees("This includes 1 message of another destination").await;
    browser.press("Dead letters").await;
    browser.press("Send again…").await;
    browser.press("Send to receiver instead of warehouse…").await;
    browser.press("Send 1 message again").await;
    world.db.wait_outbox(&whole, "sent").await;
    world.finish().await;
}

#[tokio::test]
async fn ticked_rows_lead_back_to_their_list_and_a_skipped_message_is_linked_on_sqlite() {
    let world = local(Kind::Sqlite).await.source("tickets", json!({ "consumption": "pull", "topic": null }));
    let worker = world.start().await;
    world.db.insert(OutboxRow::new("reminder", 1).key("ada").set("scheduled_at", &world.db.in_seconds(3600))).await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/messages?state=scheduled&key=ada")).await;
    browser.wait("the box", "(document.querySelector('[data-all]').click(), true)").await;
    browser.press("Cancel…").await;
    browser.press("Back to the messages").await;
    browser.press("Cancel waiting messages…").await;
    browser.sees("Cancel 1 message?").await;

    let id = worker.post("tickets", r#"{"id":1}"#).await.accepted();
    world
        .db
        .execute("UPDATE inbox SET state = 'dead', last_error = 'handler: it has ended the worker''s transaction'")
        .await;
    browser.open(&worker.management_url("/console/dead-letters")).await;
    browser.press("Send again…").await;
    browser.press(&format!("Message {id}")).await;
    browser.sees("Received from tickets").await;
    world.finish().await;
}

async fn the_page_of_a_failing_endpoint_is_current_and_leads_on(kind: Kind) {
    let world = with_printed_table(World::on(kind).await).await.relay(slow_retries());
    let world = world.destination("customers", json!({ "backoff": { "initial": "1h", "max": "1h" } }));
    add(&world, "41", "Globex").await;
    world.receiver.answer_always(Answer::status(503));
    let worker = world.start().await;
    let oldest = world.db.insert(message("Globex", 1)).await;
    wait_count(&world, "outbox WHERE failed_attempts IS NOT NULL", 1).await;
    let earlier = r#"{"at_us":1700000000000000,"duration_ms":1,"status":200}"#;
    let delivered = |n| {
        let row = message("Globex", n).set("destination", "'customers/41'").set("state", "'sent'");
        row.set("parent_id", &quoted(&uuid::Uuid::new_v4().to_string())).set("failed_attempts", &quoted(earlier))
    };
    world.db.insert_all((2..32).map(delivered)).await;

    let mut browser = Browser::start().await;
    browser.open(&worker.management_url("/console/messages?state=retrying&endpoint=globex")).await;
    browser.press("Show the messages of endpoint 41").await;
    browser.sees("HTTP 503").await;
    browser.enter("Find a message", " gLOBEX ").await;
    browser.press("Endpoint 41").await;
    browser.wait("the last attempt", "document.querySelector('.facts .bad')?.innerText.includes('HTTP 503')").await;
    browser.press("Send what it missed…").await;
    browser.sees("are no dead letters").await;
    browser.press("Go to the endpoint").await;
    browser.sees("Try now").await;

    world.db.execute("UPDATE hooks SET disabled_at = CURRENT_TIMESTAMP").await;
    world.db.execute(&format!("UPDATE outbox SET state = 'dead' WHERE parent_id = '{oldest}'")).await;
    let warns = async || {
        let page = worker.get("/console/dead-letters/replay?destination=customers").await.body;
        page.contains("is disabled, so its messages become dead letters again").then_some(())
    };
    eventually("the warning", PATIENCE, warns).await;
    world.finish().await;
}

on_every_database!(the_page_of_a_failing_endpoint_is_current_and_leads_on);
