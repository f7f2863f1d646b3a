//! An action takes what was shown, and nothing else: in a browser, on the command line, and through the admin API.

use std::path::Path;

use queuebox_testkit::{self as testkit, Answer, Browser, Process, eventually};
use serde_json::{Value, json};

use crate::{
    scenarios::cancel::{fanning_out, run},
    support::{Kind, OutboxRow, PATIENCE, Worker, World, on_every_database, on_sqlserver, text},
};

/// Each message becomes a dead letter at its first attempt.
async fn refusing(kind: Kind) -> World {
    let world = World::on(kind).await.relay(json!({ "outbox": { "maxAttempts": 1 } }));
    world.receiver.answer_always(Answer::status(422).body("no such sku"));
    world.migrate().await;
    world
}

async fn let_die(world: &World, count: i64) -> Vec<String> {
    let ids = world.db.insert_all((0..count).map(|n| OutboxRow::new("order", n))).await;
    for id in &ids {
        world.db.wait_outbox(id, "dead").await;
    }
    ids
}

fn scheduled(world: &World, key: &str) -> OutboxRow {
    OutboxRow::new("reminder", 1).key(key).set("scheduled_at", &world.db.in_seconds(3600))
}

async fn ids_in(world: &World, state: &str) -> Vec<String> {
    let rows = world.db.rows(&format!("SELECT id FROM outbox WHERE state = '{state}'")).await;
    sorted(rows.iter().map(|row| text(row, "id").to_lowercase()))
}

fn sorted(ids: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut ids = Vec::from_iter(ids);
    ids.sort();
    ids
}

/// Runs a command that must succeed, and returns the option that it tells the user to add.
async fn advised_option(world: &World, words: &str) -> String {
    let (code, said) = run(world, words).await;
    let value = said.split_once("--confirm ").filter(|_| code == 0).unwrap_or_else(|| panic!("{said}")).1;
    format!("--confirm {}", value.lines().next().unwrap())
}

async fn says(world: &World, words: &str, expected_code: i32, texts: &[&str]) {
    let (code, said) = run(world, words).await;
    assert!(code == expected_code && texts.iter().all(|text| said.contains(text)), "{words}: {said}");
}

/// Sends the form of the page to another worker, as a load balancer might.
async fn confirm_at(browser: &mut Browser, worker: &Worker) -> String {
    let form = "(form => document.readyState === 'complete' && form && \
                [form.getAttribute('action'), String(new URLSearchParams(new FormData(form))), form.token.value])\
                (document.querySelector('form.confirm'))";
    let [path, body, token]: [String; 3] = serde_json::from_value(browser.wait("the form", form).await).unwrap();
    let request = reqwest::Client::new()
        .post(worker.management_url(&path))
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded")
        .header("cookie", format!("queuebox-form={token}"));
    request.body(body).send().await.unwrap().text().await.unwrap()
}

/// The files of exports, whose names have the time.
fn exports(folder: &Path) -> Vec<std::path::PathBuf> {
    let all = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    all.filter(|path| path.extension().is_some_and(|it| it == "jsonl")).collect()
}

async fn downloaded(folder: &Path) -> Vec<Value> {
    let read = async || std::fs::read_to_string(exports(folder).first()?).ok().filter(|file| !file.is_empty());
    eventually("the download", PATIENCE, read).await.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

async fn console_exports_and_discards_what_it_has_shown(kind: Kind) {
    let world = refusing(kind).await.relay(json!({ "admin": null }));
    let worker = world.start().await;
    let shown = let_die(&world, 3).await;
    let mut browser = Browser::start().await;
    browser.download_to(world.folder()).await;
    browser.open(&worker.management_url("/console/dead-letters")).await;
    browser.press("Discard…").await;
    browser.sees("Discard 3 messages?").await;

    let mut left = let_die(&world, 2).await;
    world.printed(&["dead-letters", "replay", "--id", &shown[0]]).await;
    world.db.wait_outbox(&shown[0], "dead").await;
    left.push(shown[0].clone());

    browser.press("Export 3 messages").await;
    let lines = downloaded(world.folder()).await;
    assert_eq!(sorted(lines.iter().map(|line| text(line, "id").to_owned())), sorted(shown[1..].to_vec()));
    assert!(lines.iter().all(|line| line["payload"]["n"].is_number()), "{lines:?}");
    browser.press("Discard 3 messages").await;
    for text in ["2 messages discarded", "Skipped 1 message that has changed", "Left 3 messages"] {
        browser.sees(text).await;
    }
    assert_eq!(ids_in(&world, "dead").await, sorted(left));
    browser.press("Show what matches now").await;
    browser.sees("Discard 3 messages?").await;
    world.finish().await;
}

#[tokio::test]
async fn another_worker_replays_and_cancels_what_the_first_has_shown_on_postgres() {
    let world = refusing(Kind::Postgres).await.relay(json!({ "admin": null }));
    let (first, second) = (world.start().await, world.start().await);
    let shown = let_die(&world, 2).await;
    let mut browser = Browser::start().await;
    browser.open(&first.management_url("/console/dead-letters/replay?topic=order")).await;
    browser.sees("Send 2 messages again?").await;
    let later = let_die(&world, 1).await;
    world.receiver.answer_always(Answer::ok());
    assert!(confirm_at(&mut browser, &second).await.contains("2 messages sent again"));
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 1)]).await;
    assert_eq!((ids_in(&world, "sent").await, ids_in(&world, "dead").await), (sorted(shown), later));

    // This message is older than those that are shown, but nobody sees it before its commit.
    let mut open = world.db.begin().await;
    let unseen = open.insert(scheduled(&world, "unseen")).await;
    let shown = world.db.insert_all(["a", "b"].map(|key| scheduled(&world, key))).await;
    browser.open(&first.management_url("/console/cancel?topic=reminder")).await;
    browser.sees("Cancel 2 messages?").await;
    open.commit().await;
    world.db.execute(&format!("UPDATE outbox SET state = 'sent' WHERE id = '{}'", shown[0])).await;
    let page = confirm_at(&mut browser, &second).await;
    assert!(page.contains("1 message cancelled") && page.contains("Left 1 message"), "{page}");
    assert_eq!(ids_in(&world, "pending").await, [unseen]);
    world.finish().await;
}

#[tokio::test]
async fn ticks_stay_with_their_messages_after_back_on_sqlite() {
    let world = refusing(Kind::Sqlite).await.relay(json!({ "admin": null }));
    let ids = world.db.insert_all(["a", "b", "c"].map(|key| scheduled(&world, key))).await;
    let worker = world.start().await;
    let ticked =
        "document.readyState === 'complete' && [...document.querySelectorAll('tbody :checked')].map(it => it.value)";
    // Without scripts nothing restores a tick, and the browser must not put it on another message.
    for (has_scripts, arriving) in [(false, "newer"), (true, "newest")] {
        let mut browser = Browser::start().await;
        if !has_scripts {
            browser.without_scripts().await;
        }
        browser.open(&worker.management_url("/console/messages?state=scheduled")).await;
        browser.wait("the box", &format!("(document.querySelector('[value=\"{}\"]').click(), true)", ids[1])).await;
        browser.press("Cancel…").await;
        browser.sees("Cancel 1 message?").await;
        world.db.insert(scheduled(&world, arriving)).await;
        browser.back().await;
        browser.sees(arriving).await;
        assert_eq!(browser.wait("the ticks", ticked).await, if has_scripts { json!([ids[1]]) } else { json!([]) });
        if has_scripts {
            browser.press("Cancel…").await;
            browser.press("Cancel 1 message").await;
            browser.sees("1 message cancelled").await;
        }
    }
    assert_eq!(ids_in(&world, "dead").await, ids[1..2]);
    world.finish().await;
}

#[tokio::test]
async fn browser_gets_an_export_without_payloads_only_on_request_on_sqlite() {
    let world = refusing(Kind::Sqlite).await.relay(json!({ "admin": { "showPayloads": false } }));
    let worker = world.start().await;
    let_die(&world, 2).await;
    let mut browser = Browser::start().await;
    browser.download_to(world.folder()).await;
    browser.open(&worker.management_url("/console/dead-letters")).await;
    browser.press("Export").await;
    for text in ["Nothing was exported", "showPayloads is false"] {
        browser.sees(text).await;
    }
    browser.press("Download an incomplete export").await;
    let lines = downloaded(world.folder()).await;
    assert_eq!(Vec::from_iter(lines.iter().map(|line| &line["omitted"]["payload"])), ["hidden"; 2]);
    assert!(exports(world.folder()).iter().all(|it| it.to_str().unwrap().ends_with("-incomplete.jsonl")));
    // The command that the page names has the payloads.
    says(&world, "dead-letters export", 0, &[r#""payload":{"n":1}"#]).await;
    world.finish().await;
}

#[tokio::test]
async fn erasure_and_giving_up_in_the_console_spare_what_was_not_shown_on_sqlite() {
    let world = fanning_out(Kind::Sqlite).await.relay(json!({ "admin": null }));
    let worker = world.start().await;
    let id = world.db.insert(OutboxRow::new("order", 1).key("ada")).await;
    world.db.wait_states("outbox", &[("sent", 3)]).await;
    let later = world.db.in_seconds(3600);
    let retries_first = "attempt = CASE destination WHEN 'other' THEN 1 ELSE 0 END";
    let waits = format!(
        "UPDATE outbox SET state = 'pending', scheduled_at = {later}, {retries_first} WHERE parent_id = '{id}'"
    );
    world.db.execute(&waits).await;
    let mut browser = Browser::start().await;
    browser.open(&worker.management_url(&format!("/console/messages/outbox/{id}/give-up"))).await;
    browser.sees("to other").await;
    world.db.execute("UPDATE outbox SET state = 'sent' WHERE destination = 'other'").await;
    browser.press("Give up the message").await;
    browser.sees("no longer waits").await;
    world.db.wait_states("outbox", &[("sent", 2), ("pending", 1)]).await;

    browser.open(&worker.management_url("/console/erase?key=ada")).await;
    browser.sees("Erase 3 messages?").await;
    world.db.insert(OutboxRow::new("order", 2).key("ada").set("state", "'dead'")).await;
    browser.press("Erase 3 messages").await;
    browser.press("Show what matches now").await;
    browser.press("Erase 4 messages").await;
    browser.sees("4 messages erased").await;
    says(&world, "dead-letters export --state sent --key ada", 1, &["it was erased", r#"{"payload":"erased"}"#]).await;
    says(&world, "dead-letters export --state sent --key ada --allow-incomplete", 0, &["it was erased"]).await;
    world.finish().await;
}

async fn commands_take_what_a_dry_run_or_an_export_has_shown(kind: Kind) {
    let world = refusing(kind).await;
    let worker = world.start().await;
    for preview in ["discard --topic order --dry-run", "export --topic order"] {
        let shown = let_die(&world, 2).await;
        let outdated = advised_option(&world, &format!("dead-letters {preview}")).await;
        worker.admin("/admin/replay", json!({ "ids": [shown[0]] })).await;
        world.db.wait_outbox(&shown[0], "dead").await;
        says(&world, &format!("dead-letters discard --topic order {outdated}"), 1, &["Nothing was changed"]).await;

        let option = advised_option(&world, &format!("dead-letters {preview}")).await;
        let later = let_die(&world, 1).await;
        says(&world, &format!("dead-letters discard --topic order {option}"), 0, &["2 messages discarded", "Left 1"])
            .await;
        assert_eq!(ids_in(&world, "dead").await, later);
        says(&world, "dead-letters discard --topic order", 0, &["1 message discarded"]).await;
    }

    let shown = let_die(&world, 1).await;
    let option = advised_option(&world, "dead-letters replay --topic order --dry-run").await;
    let_die(&world, 1).await;
    world.receiver.answer_always(Answer::ok());
    says(&world, &format!("dead-letters replay --topic order {option}"), 0, &["1 message moved", "Left 1"]).await;
    world.db.wait_outbox(&shown[0], "sent").await;

    world.db.insert(scheduled(&world, "a")).await;
    let option = advised_option(&world, "cancel --topic reminder --dry-run").await;
    let later = world.db.insert(scheduled(&world, "b")).await;
    says(&world, &format!("cancel --topic reminder {option}"), 0, &["1 message cancelled", "Left 1"]).await;
    assert_eq!(ids_in(&world, "pending").await, [later]);
    world.finish().await;
}

async fn received_messages_are_bound_to_their_dry_run(kind: Kind) {
    let world = World::on(kind).await.source("tickets", json!({ "consumption": "pull", "topic": null }));
    let worker = world.start().await;
    let receive = async |id: &str| worker.post("tickets", json!({ "id": id }).to_string()).await.accepted();
    let cancel_rest = async || worker.admin("/admin/inbox/cancel", json!({ "all": true })).await;
    let preview = async |verb: &str| {
        let fields = json!({ "source": "tickets", "code": (verb != "cancel").then_some("cancelled") });
        let mut dry_run = fields.clone();
        dry_run["dryRun"] = json!(true);
        let mut confirmation = fields;
        confirmation["confirm"] = worker.admin(&format!("/admin/inbox/{verb}"), dry_run).await.json()["confirm"].take();
        confirmation
    };
    receive("a").await;
    let confirmation = preview("cancel").await;
    receive("b").await;
    let done = worker.admin("/admin/inbox/cancel", confirmation).await.json();
    assert_eq!(done, json!({ "cancelled": 1, "notShown": 1 }));

    let confirmation = preview("requeue").await;
    cancel_rest().await;
    assert_eq!(worker.admin("/admin/inbox/requeue", confirmation).await.json(), json!({ "moved": 1, "notShown": 1 }));

    let confirmation = preview("discard").await;
    cancel_rest().await;
    let done = worker.admin("/admin/inbox/discard", confirmation).await.json();
    assert_eq!(done, json!({ "discarded": 1, "notShown": 1 }));
    assert_eq!(world.db.row("SELECT idempotency_key FROM inbox").await["idempotency_key"], "a");
    world.finish().await;
}

/// The command waits for its answer on a terminal, while a worker makes copies of the message that it has shown.
#[tokio::test]
async fn command_on_a_terminal_asks_and_takes_what_it_has_shown_on_sqlite() {
    testkit::needs_linux();
    let world = fanning_out(Kind::Sqlite).await;
    let manifests = world.write_manifests(1, 2);
    let command = format!("{} cancel --topic order -f {}", testkit::queuebox_binary().display(), manifests.display());
    let answer = world.folder().join("answer");
    let at_a_terminal = |options: &str| {
        let types_answer =
            r#"(until [ -s "$1" ]; do sleep 0.05; done; cat "$1"; rm "$1") | script -qefc "$0" /dev/null"#;
        Process::program("/bin/sh").args(["-c", types_answer, &format!("{command}{options}")]).arg(&answer).spawn()
    };
    for name in ["receiver", "other"] {
        world.printed(&["pause", name]).await;
    }
    world.db.insert(OutboxRow::new("order", 1)).await;

    let refused = at_a_terminal("");
    refused.wait_output("1 message without a key would be cancelled", PATIENCE).await;
    std::fs::write(&answer, "\n").unwrap();
    assert_eq!(refused.wait(PATIENCE).await.code(), Some(1), "{}", refused.output());
    world.db.wait_states("outbox", &[("pending", 1)]).await;

    let confirmed = at_a_terminal("");
    confirmed.wait_output("1 message without a key would be cancelled", PATIENCE).await;
    world.db.insert(OutboxRow::new("order", 2)).await;
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 2), ("pending", 4)]).await;
    std::fs::write(&answer, "y\n").unwrap();
    assert!(confirmed.wait(PATIENCE).await.success(), "{}", confirmed.output());
    assert!(["1 message cancelled", "Left 2 messages"].iter().all(|it| confirmed.output().contains(it)));
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 2), ("pending", 2)]).await;

    std::fs::write(&answer, "n\n").unwrap();
    assert!(at_a_terminal(" --yes").wait(PATIENCE).await.success());
    world.db.wait_states("outbox", &[("sent", 2), ("dead", 4)]).await;
    world.finish().await;
}

on_every_database!(
    console_exports_and_discards_what_it_has_shown,
    commands_take_what_a_dry_run_or_an_export_has_shown,
    received_messages_are_bound_to_their_dry_run
);
on_sqlserver!(commands_take_what_a_dry_run_or_an_export_has_shown, received_messages_are_bound_to_their_dry_run);
