//! A list or a search never denies a message that it hasn't looked for.

use std::collections::BTreeSet;

use queuebox_testkit::{Answer, Browser};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::json;

use super::local;
use crate::support::{Kind, OutboxRow, PATIENCE, Worker, World, on_every_database, quoted, text};

const TOPICS: [&str; 3] = ["order.made", "order.paid", "pay.settled"];
const KEYS: [&str; 3] = ["ada", "Ada", "bob"];

/// Adds more delivered rows than a page reads.
async fn bury(world: &World) {
    let (later, insert) = (world.db.in_seconds(5), "INSERT INTO outbox (topic, payload, state, created_at)");
    world.db.execute(&format!("{insert} VALUES ('filler', '1', 'sent', {later})")).await;
    for _ in 0..14 {
        world
            .db
            .execute(&format!("{insert} SELECT topic, payload, state, created_at FROM outbox WHERE topic = 'filler'"))
            .await;
    }
}

/// The ids of the rows that have a trait which portable SQL can't read.
#[derive(Default)]
struct Marked {
    with_word: Vec<String>,
    from_pay: Vec<String>,
}

async fn add_rows(world: &World, rng: &mut StdRng, marked: &mut Marked, age: i64) {
    let mut tx = world.db.begin().await;
    for n in 0..120 {
        let (topic, key, has_word) = (*TOPICS.choose(rng).unwrap(), *KEYS.choose(rng).unwrap(), rng.random_bool(0.2));
        let payload = json!({ "note": if has_word { "a Needle" } else { "hay" } }).to_string();
        let created_at = world.db.in_seconds(n - age);
        let row = OutboxRow::new(topic, n).key(key).payload(&payload).set("created_at", &created_at);
        let dead = |row: OutboxRow, error| row.set("state", "'dead'").set("last_error", &quoted(error));
        let mut row = match rng.random_range(0..7) {
            0 => row,
            1 => row.set("scheduled_at", &world.db.in_seconds(3600)),
            2 => row.set("attempt", "1"),
            3 => dead(row, "attempts: no"),
            4 => dead(row, "cancelled: by ada"),
            5 => dead(row, "expired: late"),
            _ => row.set("state", "'sent'"),
        };
        let received = uuid::Uuid::new_v4().to_string();
        let (source, consumption, state) = if topic == "pay.settled" && rng.random() {
            row = row.headers(json!({ "x-inbox-id": received, "x-source": "pay" }));
            marked.from_pay.push(row.id.clone());
            ("pay", "push", "processed")
        } else {
            ("tickets", "pull", *["pending", "processed", "dead"].choose(rng).unwrap())
        };
        marked.with_word.extend([row.id.clone(), received.clone()].into_iter().filter(|_| has_word));
        tx.insert(row).await;
        tx.execute(&format!(
            "INSERT INTO inbox (id, source, idempotency_key, aggregate_id, topic, payload, state, consumption, created_at) \
             VALUES ('{received}', '{source}', '{received}', '{key}', '{topic}', '{payload}', '{state}', '{consumption}', {created_at})"
        ))
        .await;
    }
    tx.commit().await;
}

/// A parameter of the list, with its conditions for the outbox and for the inbox.
type Choice = (String, String, String);

fn choices(world: &World, marked: &Marked) -> Vec<Vec<Choice>> {
    let choice = |query: &str, outbox: &str, inbox: &str| (query.to_owned(), outbox.to_owned(), inbox.to_owned());
    let both = |query: &str, condition: &str| choice(query, condition, condition);
    let among = |ids: &[String]| format!("id IN ('{}')", ids.join("', '"));
    let (soon, none) = (world.db.in_seconds(600), "1 = 0");
    // MySQL ignores the case of keys.
    let key = |query, letter: char| {
        let code = if world.db.kind == Kind::Sqlite { "unicode" } else { "ascii" };
        let is = |column| format!("{code}({column}) = {}", u32::from(letter));
        choice(query, &is("\"key\""), &is("aggregate_id"))
    };
    vec![
        vec![
            choice(
                "state=waiting",
                &format!("state = 'pending' AND attempt = 0 AND scheduled_at < {soon}"),
                "state = 'pending'",
            ),
            choice("state=scheduled", &format!("state = 'pending' AND scheduled_at > {soon}"), none),
            choice("state=retrying", "state = 'pending' AND attempt > 0", none),
            choice("state=dead", "last_error LIKE 'attempts%'", "state = 'dead'"),
            choice("state=cancelled", "last_error LIKE 'cancelled%'", none),
            choice("state=expired", "last_error LIKE 'expired%'", none),
            choice("state=done", "state = 'sent'", "state = 'processed'"),
        ],
        vec![both("topic=order.*", "topic LIKE 'order.%'"), both("topic=pay.settled%20", "topic = 'pay.settled'")],
        vec![key("key=%20ada%20", 'a'), key("key=Ada", 'A')],
        vec![
            choice("source=pay", &among(&marked.from_pay), "source = 'pay'"),
            choice("source=tickets", none, "source = 'tickets'"),
        ],
        vec![
            choice("destination=receiver", "topic LIKE 'order.%'", none),
            choice("destination=other", "topic LIKE 'pay.%'", none),
        ],
        vec![both("q=needle", &among(&marked.with_word))],
    ]
}

async fn ids_where(world: &World, table: &str, condition: &str) -> BTreeSet<String> {
    let rows = world.db.rows(&format!("SELECT id FROM {table} WHERE {condition}")).await;
    rows.iter().map(|row| format!("{table}/{}", text(row, "id").to_lowercase())).collect()
}

fn listed(page: &str) -> Vec<String> {
    let links = page.split("a class=\"message\" href=\"/console/messages/").skip(1);
    links.map(|rest| rest.split('"').next().unwrap().to_owned()).collect()
}

fn link(page: &str, text: &str) -> Option<String> {
    let (before, _) = page.split_once(&format!("\">{text}</a>"))?;
    Some(before.rsplit_once("href=\"").unwrap().1.replace("&amp;", "&"))
}

/// Reads what a user would: the page, its search of all messages, and the pages behind that.
async fn read_all(worker: &Worker, query: &str) -> Vec<String> {
    let mut page = worker.get(&format!("/console/messages?{query}")).await.body;
    if link(&page, "Look further back").is_some() {
        assert!(!page.contains("No such message"), "{query}");
        page = worker.get(&link(&page, "search all messages").unwrap_or_else(|| panic!("{query}: {page}"))).await.body;
    }
    let mut all = listed(&page);
    while let Some(next) = link(&page, "Look further back") {
        assert!(listed(&page).len() >= 50, "{query} needs another step");
        page = worker.get(&next).await.body;
        all.extend(listed(&page));
    }
    all
}

async fn every_tab_and_filter_gives_the_rows_of_a_plain_query(kind: Kind) {
    let paused = json!({ "paused": true, "http": { "url": "http://127.0.0.1:1" } });
    let world =
        local(kind).await.source("pay", json!({})).source("tickets", json!({ "consumption": "pull", "topic": null }));
    let world = ["receiver", "other", "rest"].iter().fold(world, |world, name| world.destination(name, paused.clone()));
    let world = world.routes(&[("order.*", &["receiver"]), ("pay.*", &["other"]), ("**", &["rest"])]);
    world.migrate().await;
    let (rng, mut marked) = (&mut StdRng::seed_from_u64(kind as u64), Marked::default());
    add_rows(&world, rng, &mut marked, 3_600).await;
    bury(&world).await;
    add_rows(&world, rng, &mut marked, -60).await;
    let (worker, choices, mut found) = (world.start().await, choices(&world, &marked), 0);

    for _ in 0..30 {
        let mut chosen = Vec::new();
        for group in &choices {
            chosen.extend(group.choose(rng).filter(|_| rng.random_bool(0.4)));
        }
        let join =
            |part: fn(&Choice) -> &String, by| Vec::from_iter(chosen.iter().map(|it| part(it).as_str())).join(by);
        let query = join(|it| &it.0, "&");
        if ["", "state=done"].contains(&query.as_str()) {
            continue;
        }
        let mut expected = ids_where(&world, "outbox", &join(|it| &it.1, " AND ")).await;
        let of_inbox = join(|it| &it.2, " AND ");
        let mut rows = read_all(&worker, &query).await;
        // A forwarded message is listed as its row of the outbox, if that matches too.
        let forwarded = ids_where(&world, "inbox", &format!("consumption = 'push' AND {of_inbox}")).await;
        rows.retain(|row| !forwarded.contains(row) || !expected.is_empty());
        expected.extend(ids_where(&world, "inbox", &format!("consumption = 'pull' AND {of_inbox}")).await);
        rows.sort();
        assert_eq!(rows, Vec::from_iter(expected), "{query}");
        found += rows.len();
    }
    assert!(found > 300, "{found} rows");
    world.finish().await;
}

async fn an_old_webhook_shows_its_delivery(kind: Kind) {
    let world = local(kind).await.source("pay", json!({}));
    world.receiver.answer_always(Answer::ok());
    let worker = world.start().await;
    let id = worker.post("pay", r#"{"id":"gh-1"}"#).await.accepted();
    world.receiver.wait_for(1, PATIENCE).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    bury(&world).await;

    let mut browser = Browser::start().await;
    browser.open(&worker.management_url(&format!("/console/messages/inbox/{id}"))).await;
    for text in ["To receiver", "Delivered"] {
        browser.sees(text).await;
    }
    browser.press("Send again…").await;
    browser.press("Send 1 message again").await;
    let requests = world.receiver.wait_for(2, PATIENCE).await;
    assert_eq!(requests[0].header("x-message-id"), requests[1].header("x-message-id"));

    world.db.wait_states("outbox", &[("sent", 16_385)]).await;
    for query in ["q=%20gh-1%20", "state=done&source=pay&destination=receiver&by=filters"] {
        browser.open(&worker.management_url(&format!("/console/messages?{query}"))).await;
        // A page with something to show waits only briefly for a search of the whole table.
        if browser.text().await.contains("Search all messages for this key") {
            browser.press("Search all messages for this key").await;
        }
        browser.sees("Delivered").await;
    }
    world.finish().await;
}

on_every_database!(every_tab_and_filter_gives_the_rows_of_a_plain_query, an_old_webhook_shows_its_delivery);
