//! Dead letters in bulk and changes of one message, through the console and the admin API.

use queuebox_core::{message::EXPANDED, ports::history::HistoryRow};
use serde_json::{Value, json};

use super::*;

fn dead(number: u32, error: &str) -> HistoryRow {
    HistoryRow { last_error: Some(format!("attempts: {error}")), ..outbox_row(number, State::Dead, "a") }
}

/// A word that no rule takes for an id.
fn word(number: u32) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')).collect()
}

pub(super) async fn post(world: &World, path: &str, body: Value) -> (StatusCode, Value) {
    let (status, _, body) = send(world, Request::post(path), &body.to_string()).await;
    (status, serde_json::from_str(&body).unwrap())
}

/// The address of the first link with this text.
pub(super) fn link(page: &str, text: &str) -> String {
    let (before, _) = page.split_once(&format!("\">{text}</a>")).unwrap_or_else(|| panic!("no {text} in {page}"));
    before.rsplit_once("href=\"").unwrap().1.replace("&amp;", "&")
}

#[tokio::test]
async fn the_page_is_small_with_100_000_dead_letters_that_all_differ() {
    let world = open();
    let long = "\"".repeat(1_900);
    world.add((1..=99_900).map(|n| dead(n, &format!("HTTP 500: {}", word(n)))));
    world.add((99_901..=100_000).map(|n| dead(n, &format!("HTTP 500: {} {long}", word(n)))));
    (1..=100).for_each(|n| world.memory.add(Scope::Inbox, inbox_row(n, State::Dead, "stripe", &(word(n) + &long))));
    let page = get(&world, "/console/dead-letters").await.2;
    assert_eq!(page.matches("<article").count(), 50);
    assert!(page.len() < 200_000, "{} bytes", page.len());
    assert!(page.contains("9,975 messages more in smaller groups") && page.contains("Include the older ones"));
}

#[tokio::test]
async fn a_group_and_a_destination_select_what_they_count() {
    let world = open();
    let spring = |n: u32| format!(r#"HTTP 500: {{"timestamp":"2026-12-25T03:{:02}:36.{n:03}+00:00"}}"#, n % 60);
    world.add((1..=70).map(|n| dead(n, &spring(n))));
    world.add((71..=73).map(|n| dead(n, "HTTP 401")));
    world.add([HistoryRow { last_error: None, ..outbox_row(74, State::Dead, "order.made") }]);
    let page = get(&world, "/console/dead-letters").await.2;
    assert!(get(&world, &link(&page, "Send again…")).await.2.contains("Send 70 messages again?"));
    assert!(get(&world, &link(&page, "Send all again…")).await.2.contains("Send 73 messages again?"));
    assert_eq!(get(&world, &link(&page, "Export all")).await.2.lines().count(), 73);

    let found = world.get("/admin/outbox/groups").await.1;
    let groups = found["groups"].as_array().unwrap();
    assert_eq!(groups.iter().map(|group| group["messages"].clone()).collect::<Vec<_>>(), [70, 3, 1]);
    for group in groups {
        let filter = json!({ "destination": group["destination"], "reason": group["reason"], "dryRun": true });
        assert_eq!(post(&world, "/admin/outbox/requeue", filter).await.1["matched"], group["messages"]);
    }
    let newest = world.get("/admin/outbox/groups?limit=4").await.1;
    assert_eq!((&newest["messages"], &newest["hasMore"]), (&json!(4), &json!(true)));
}

#[tokio::test]
async fn an_export_has_one_line_for_each_message_with_its_exact_payload() {
    let world = open();
    world.add((1..=1_001).map(|n| dead(n, "no")).chain([outbox_row(1_002, State::Sent, "a")]));
    let payload = "{\r\n\t\"n\": 12345678901234567890.10, \"s\": \"a\\nb\u{7f}\u{85}\u{202e}\"\n}";
    world.memory.rows.lock().unwrap()[0].1.payload = payload.to_owned();
    let body = get(&world, "/admin/outbox/export").await.2;
    assert!(body.is_ascii() && !body.contains(['\r', '\u{7f}']));
    let lines: Vec<Value> = body.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((lines.len(), &lines[1_000]["id"]), (1_001, &json!(id(1_001))));
    assert_eq!(lines[0]["payload"], serde_json::from_str::<Value>(payload).unwrap());
    for (query, count) in [("limit=2", 2), ("state=sent", 1), ("destination=events", 0)] {
        assert_eq!(get(&world, &format!("/admin/outbox/export?{query}")).await.2.lines().count(), count, "{query}");
    }
}

#[tokio::test]
async fn an_old_key_is_found_in_one_step() {
    let world = open();
    world.add([HistoryRow { key: Some("customer-7".to_owned()), ..outbox_row(1, State::Sent, "old.topic") }]);
    world.add((2..=10_100).map(|n| outbox_row(n, State::Sent, "a")));
    let page = get(&world, "/console/messages?q=customer-7").await.2;
    assert!(page.contains("old.topic") && !page.contains("Look further back"), "{page}");
    assert_eq!(get(&world, "/console/messages?q=%00").await.0, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_wrong_correction_changes_nothing() {
    let world = open();
    world.add([dead(1, "no"), outbox_row(2, State::Sent, "a")]);
    let path = |n| format!("/admin/outbox/{}/correct", id(n));
    for (n, body, status, error) in [
        (1, json!({}), 400, "set a payload or headers"),
        (1, json!({ "paylod": 1 }), 400, "did you mean"),
        (1, json!({ "payload": 1, "headers": [] }), 400, "must be a JSON object"),
        (1, json!({ "headers": { "x-a": "[REDACTED]" } }), 400, "real value"),
        (2, json!({ "payload": 1 }), 409, "not a dead letter"),
        (3, json!({ "payload": 1 }), 404, "no message"),
    ] {
        let response = post(&world, &path(n), body).await;
        assert!(response.0 == status && response.1["error"].as_str().unwrap().contains(error), "{response:?}");
    }
    let page = format!("/console/messages/outbox/{}/correct", id(1));
    let own = cookie(&get(&world, &page).await.1, "queuebox-form");
    assert_eq!(send(&world, form(&page).header("cookie", &own), "payload=1").await.0, StatusCode::FORBIDDEN);
    let body = format!("token={}&payload=%7Btyped", own.split_once('=').unwrap().1);
    let (status, _, again) = send(&world, form(&page).header("cookie", &own), &body).await;
    assert!(status == 400 && again.contains("invalid JSON") && again.contains("{typed</textarea>"), "{again}");
    assert!(world.memory.rows.lock().unwrap().iter().all(|(_, entry)| entry.payload == r#"{"n":1.10}"#));
    assert_eq!(world.memory.states(), [State::Dead, State::Sent]);

    assert_eq!(post(&world, &path(1), json!({ "payload": [2] })).await.1, json!({ "corrected": 1, "moved": 1 }));
    let entry = world.get(&format!("/admin/outbox/{}", id(1))).await.1;
    assert_eq!((&entry["state"], &entry["payload"]), (&json!("pending"), &json!([2])));
}

#[tokio::test]
async fn the_id_of_a_scheduled_message_cancels_its_copies() {
    let world = open();
    let copy = |n| HistoryRow {
        parent_id: Some(id(1)),
        attempt: 0,
        scheduled_at_us: i64::from(u32::MAX) * 1_000_000,
        ..outbox_row(n, State::Pending, "a")
    };
    let parent = HistoryRow { last_error: Some(EXPANDED.to_owned()), ..outbox_row(1, State::Sent, "a") };
    world.add([parent, copy(2), copy(3), copy(4), outbox_row(5, State::Pending, "a")]);
    let page = link(&get(&world, &format!("/console/messages/outbox/{}", id(1))).await.2, "Cancel…");
    assert_eq!(send(&world, form(&page), "").await.0, StatusCode::FORBIDDEN);
    let cancel = async |n| post(&world, &format!("/admin/outbox/{}/cancel", id(n)), json!({})).await;
    assert_eq!(cancel(5).await.0, StatusCode::CONFLICT);
    assert_eq!(cancel(2).await.1, json!({ "cancelled": 1 }));
    assert_eq!(cancel(1).await.1, json!({ "cancelled": 2 }));
    assert_eq!(world.memory.states(), [State::Pending]);
}

#[tokio::test]
async fn a_scheduled_message_leaves_early_only_after_a_confirmation() {
    let world = open();
    let in_a_month = jiff::Timestamp::now().as_microsecond() + 30 * 86_400_000_000;
    let row = HistoryRow { scheduled_at_us: in_a_month, attempt: 0, ..outbox_row(1, State::Pending, "account.delete") };
    world.add([row.clone()]);
    let page = get(&world, &format!("/console/messages/outbox/{}", row.id)).await.2;
    assert!(!page.contains("Try now"), "{page}");
    let question = get(&world, &link(&page, "Send early…")).await.2;
    assert!(question.contains("scheduled") && question.contains("class=\"confirm\""), "{question}");
}

#[tokio::test]
async fn a_preview_says_which_id_the_receiver_will_see() {
    let world = open();
    world.add([dead(1, "HTTP 500")]);
    world.memory.add(Scope::Inbox, inbox_row(2, State::Dead, "stripe", "evt_2"));
    for (table, sentence) in [("outbox", "under the same id"), ("inbox", "a forwarded one under a new id")] {
        let preview =
            get(&world, &format!("/console/dead-letters/replay?table={table}&createdAfter=2000-01-01T00:00:00Z"))
                .await
                .2;
        assert!(preview.contains(sentence), "{preview}");
    }
}
