//! What a team needs to move its webhooks to QueueBox. Manifests and statements are taken from the manual.

use queuebox_testkit::{self as testkit, Answer, Process};
use serde_json::{Value, json};

use super::endpoints::{OPEN, add, message, numbers_at, wait_count, with_printed_table};
use crate::support::{Kind, PATIENCE, World, on_every_database, on_sqlserver, text};

const GITHUB: &str = "
const { LIBRARIES, SECRET, BODY, HEADERS } = process.env;
const headers = JSON.parse(HEADERS);
import(`${LIBRARIES}/methods/dist-node/index.js`).then(async ({ verify }) => {
  console.log(headers['x-github-event'] === 'order.paid' && await verify(SECRET, BODY, headers['x-hub-signature-256']));
});";

const STRIPE_AND_SVIX: &str = "
import json, os, sys, types
libraries = os.environ['LIBRARIES'] + '/senders'
secret, body, headers = os.environ['SECRET'], os.environ['BODY'], json.loads(os.environ['HEADERS'])
sys.path.insert(0, libraries)
if sys.argv[1] == 'stripe':
    import stripe
    stripe.Webhook.construct_event(body, headers['stripe-signature'], secret)
else:
    # The package's `__init__` needs an HTTP client.
    sys.modules['svix'] = types.ModuleType('svix')
    sys.modules['svix'].__path__ = [libraries + '/svix']
    from svix.webhooks import Webhook
    Webhook(secret).verify(body, {name: headers[name] for name in ['svix-id', 'svix-timestamp', 'svix-signature']})
print('true')";

fn block(page: &str, title: &str) -> String {
    let page = std::fs::read_to_string(testkit::workspace_root().join("docs").join(page)).unwrap();
    page.split_once(&format!("```{title}\n")).unwrap().1.split_once("```").unwrap().0.to_owned()
}

fn with_settings(world: World, from: Value) -> World {
    world.destination("customers", json!({ "http": { "endpointsFrom": from } }))
}

#[tokio::test]
async fn the_libraries_of_github_stripe_and_svix_accept_our_requests_on_sqlite() {
    let libraries = testkit::cache_dir().join("webhooks");
    let is_installed = || ["methods", "senders/stripe"].iter().all(|it| libraries.join(it).exists());
    testkit::installed("webhooks", || is_installed().then(|| libraries.clone())).unwrap();
    let node = testkit::cache_dir().join("node/bin/node");
    testkit::installed("node", || node.exists().then(|| node.clone())).unwrap();
    let previous = "whsec_cHJldmlvdXM=";
    for (vendor, secret) in [("github", "It's no base64"), ("stripe", "whsec_Zq7xT"), ("svix", "whsec_Y3VycmVudA==")] {
        let mut manifest: Value =
            serde_saphyr::from_str(&block("tutorials/customer-webhooks.md", &format!("yaml {vendor}"))).unwrap();
        let world =
            with_printed_table(World::on(Kind::Sqlite).await).await.destination("customers", manifest["spec"].take());
        add(&world, "1", "a").await;
        let written = secret.replace('\'', "''");
        world.db.execute(&format!("UPDATE hooks SET secret = '{written}', previous_secret = '{previous}'")).await;
        world.db.insert(message("a", 1).payload(r#"{"object": "event", "who": "Zoë"}"#)).await;
        world.start().await;
        let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
        assert_eq!(request.headers.contains_key("webhook-signature"), vendor == "github", "{vendor}");
        let headers: Value =
            request.headers.keys().map(|name| (name.as_str(), request.header(name.as_str()))).collect();
        // GitHub's header has room for one signature.
        for (secret, is_accepted) in [(secret, true), (previous, vendor != "github"), ("whsec_b3RoZXI=", false)] {
            let receiver = match vendor {
                "github" => Process::program(&node).args(["-e", GITHUB]),
                _ => Process::program("python3").args(["-c", STRIPE_AND_SVIX, vendor]),
            };
            let receiver = receiver.env("LIBRARIES", &libraries).env("SECRET", secret).env("BODY", request.text());
            let (_, out, log) = receiver.env("HEADERS", headers.to_string()).run(PATIENCE).await;
            assert_eq!(out.trim() == "true", is_accepted, "{vendor}, {secret}: {log}");
        }
        world.finish().await;
    }
}

async fn each_endpoint_has_its_own_headers_and_a_bad_one_fails_alone(kind: Kind) {
    let world =
        with_printed_table(with_settings(World::on(kind).await, json!({ "headersColumn": "ownHeaders" }))).await;
    let column = if kind == Kind::Postgres { "\"ownHeaders\"" } else { "ownHeaders" };
    for (id, headers) in [("own", r#"'{"X-Key": "canary", "Host": "h"}'"#), ("bad", "'[1]'"), ("none", "NULL")] {
        add(&world, id, "a").await;
        world.db.execute(&format!("UPDATE hooks SET {column} = {headers} WHERE id = '{id}'")).await;
    }
    let (_, found, _) = world.command(&["doctor"]).await;
    for words in ["3 of 3 enabled endpoints", "too short", "cannot set the header host", "must be a JSON object"] {
        assert!(found.contains(words) && !found.contains("canary"), "{words}: {found}");
    }
    world.db.insert(message("a", 1)).await;
    world.start().await;
    wait_count(&world, "outbox WHERE last_error LIKE '%headers of the endpoint%'", 1).await;
    let requests = world.receiver.wait_for(2, PATIENCE).await;
    let mut sent: Vec<_> = requests.iter().map(|it| (it.path(), it.header("x-key"))).collect();
    sent.sort_unstable();
    assert_eq!(sent, [("/canary-none", ""), ("/canary-own", "canary")]);

    let world = with_settings(world, json!({ "headersColumn": "mistyped" }));
    let (is_ok, found, _) = world.command(&["doctor"]).await;
    assert!(!is_ok && found.contains("mistyped"), "{found}");
    world.finish().await;
}

async fn test_events_and_resends_reach_one_endpoint_of_their_tenant(kind: Kind) {
    let routes: [(&str, &[&str]); 2] = [("webhook.*", &["customers", "receiver"]), ("**", &["receiver"])];
    let world = with_printed_table(World::on(kind).await).await.routes(&routes);
    for (id, tenant) in [("42", "acme"), ("43", "acme"), ("44", "globex")] {
        add(&world, id, tenant).await;
    }
    world.db.execute("UPDATE hooks SET topics = 'order.*' WHERE id = '42'").await;
    let test = block("tutorials/customer-webhooks.md", "sql test").replace("'{}'", r#"'{"n": 1}'"#);
    for statement in [test.replace("acme", "globex"), test.replace("webhook.test", "other"), test] {
        world.db.execute(&statement).await;
    }
    world.start().await;
    world.db.wait_states("outbox", &[("dead", 2), ("sent", 2)]).await;
    assert!(world.printed(&["dead-letters", "replay", "--destination", "customers"]).await.contains("2 messages"));
    world.db.wait_row(OPEN, |row| row["n"] == 0).await;
    assert_eq!((numbers_at(&world, "42"), world.receiver.count()), (vec![1], 1));

    let id = world.receiver.requests()[0].header("webhook-id").to_owned();
    let resend = block("reference/endpoints.md", "sql resend").replace("webhook_endpoints", "hooks");
    let resend = resend.replace('…', &id).replace("CURRENT_TIMESTAMP", &world.db.in_seconds(0));
    assert_eq!(world.db.execute(&resend.replace("acme", "globex")).await, 0);
    assert_eq!(world.db.execute(&resend).await, 1);
    assert_eq!(world.receiver.wait_for(2, PATIENCE).await[1].header("webhook-id"), id);
    world.finish().await;
}

async fn a_failure_and_its_end_are_announced_across_a_restart(kind: Kind) {
    let from = json!({ "failingTopic": "failing", "recoveredTopic": "recovered", "failingAfter": "500ms" });
    let world = with_settings(with_printed_table(World::on(kind).await).await, from);
    let world = world.routes(&[("order.*", &["customers"]), ("*", &["receiver"])]);
    add(&world, "1", "a").await;
    world.receiver.answer_with(|it| Answer::status(if it.path() == "/events" { 200 } else { 500 }).body("ошибка\0"));
    world.db.insert(message("a", 1)).await;
    let worker = world.start().await;
    wait_count(&world, "outbox WHERE topic = 'failing' AND state = 'sent'", 1).await;
    worker.process.terminate(PATIENCE).await;
    world.receiver.answer_always(Answer::ok());
    world.start().await;
    wait_count(&world, "outbox WHERE topic = 'recovered' AND state = 'sent'", 1).await;
    wait_count(&world, "queuebox_endpoint", 0).await;
    let notices: Vec<_> = world.receiver.requests().into_iter().filter(|it| it.path() == "/events").collect();
    assert_eq!(notices.iter().map(|it| it.header("x-topic")).collect::<Vec<_>>(), ["failing", "recovered"]);
    for notice in notices.iter().map(|it| it.json()) {
        assert!(
            notice["tenant"] == "a" && notice["endpoint"] == "1" && text(&notice, "lastError").contains("ошибка"),
            "{notice}"
        );
    }
    world.finish().await;
}

on_every_database!(
    each_endpoint_has_its_own_headers_and_a_bad_one_fails_alone,
    test_events_and_resends_reach_one_endpoint_of_their_tenant,
    a_failure_and_its_end_are_announced_across_a_restart,
);
on_sqlserver!(
    each_endpoint_has_its_own_headers_and_a_bad_one_fails_alone,
    test_events_and_resends_reach_one_endpoint_of_their_tenant,
    a_failure_and_its_end_are_announced_across_a_restart,
);

#[tokio::test]
async fn a_blocked_network_is_refused_although_private_addresses_are_allowed_on_sqlite() {
    let world = with_settings(
        with_printed_table(World::on(Kind::Sqlite).await).await,
        json!({ "blockedNetworks": ["127.0.0.0/8"] }),
    );
    add(&world, "1", "a").await;
    world.db.insert(message("a", 1)).await;
    world.start().await;
    wait_count(&world, "outbox WHERE last_error LIKE '%blockedNetworks%'", 1).await;
    assert_eq!(world.receiver.count(), 0);
    world.finish().await;
}

#[tokio::test]
async fn without_order_later_messages_pass_one_that_fails_and_keep_their_key_on_sqlite() {
    let world = with_settings(
        with_printed_table(World::on(Kind::Sqlite).await).await,
        json!({ "ordered": false, "tenant": "{{ key }}" }),
    );
    add(&world, "1", "k0").await;
    world.receiver.answer_with(|it| Answer::status(if it.json()["n"] == 0 { 422 } else { 200 }));
    world.db.insert(message("", 0)).await;
    world.start().await;
    wait_count(&world, "outbox WHERE attempt > 0", 1).await;
    world.db.insert_all([message("", 7), message("", 14)]).await;
    world.db.wait_states("outbox", &[("pending", 1), ("sent", 5)]).await;
    assert!(world.receiver.requests().iter().all(|it| it.header("x-message-key") == "k0"));
    world.finish().await;
}
