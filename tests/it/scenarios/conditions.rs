//! Routes with `when` and `drop`, and the commands that try them: `queuebox send` and `queuebox check --explain`.

use queuebox_testkit::{Answer, Recorder};
use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, PATIENCE, World, on_every_database, on_sqlserver, text};

fn routes(drop_when: &str) -> Value {
    json!({ "routes": [
        { "topics": ["order"], "when": drop_when, "drop": true },
        { "topics": ["order"], "when": "total > 100", "destinations": ["receiver", "audit"] },
        { "topics": ["order"], "when": "$key = 'vip'", "destinations": ["receiver"],
          "transform": { "expression": "{'n': -n}", "timeout": "10s" } },
        { "topics": ["order"], "destinations": ["receiver"] },
        { "topics": ["rare"], "when": "false", "destinations": ["receiver"] },
        { "topics": ["noise"], "drop": true },
    ] })
}

async fn world(kind: Kind, audit: &Recorder) -> World {
    let world = World::on(kind).await.destination("audit", json!({ "http": { "url": audit.url() } }));
    world.relay(routes("$headers.test = 'yes'"))
}

/// Whether the command succeeded, and all that it printed.
async fn command(world: &World, arguments: &[&str]) -> (bool, String) {
    let manifests = world.write_manifests(1, 2);
    let (status, out, log) = world.program(arguments).arg("-f").arg(manifests).run(PATIENCE).await;
    (status.success(), out + &log)
}

/// Without the repeats of retries.
fn numbers(receiver: &Recorder) -> Vec<i64> {
    let mut numbers: Vec<i64> = receiver.requests().iter().map(|it| it.json()["n"].as_i64().unwrap()).collect();
    numbers.dedup();
    numbers
}

async fn conditions_route_drop_and_replay_in_order(kind: Kind) {
    let audit = Recorder::start().await;
    let world = world(kind, &audit).await;
    world.receiver.answer_next([Answer::status(500)]);
    let worker = world.start().await;
    let order = |n: i64, total: &str| {
        OutboxRow::new("order", n).key("k").payload(&format!(r#"{{"n":{n},"total":{total},"id":1234567890123456789}}"#))
    };
    let test = || json!({ "Test": "yes" });
    let rows = [
        order(1, "5"),
        order(2, "500"),
        order(3, "5").headers(test()),
        order(4, r#""many""#),
        order(5, "500").headers(test()),
        OutboxRow::new("noise", 6).key("k"),
        OutboxRow::new("rare", 7).key("k"),
        order(8, "5"),
    ];
    let ids = world.db.insert_all(rows).await;
    world.db.wait_states("outbox", &[("sent", 8), ("dead", 2)]).await;
    assert_eq!((numbers(&world.receiver), numbers(&audit)), (vec![1, 2, 8], vec![2]));
    assert_eq!(world.receiver.requests()[0].header("x-message-id"), ids[0]);
    assert_eq!(audit.requests()[0].header("x-original-message-id"), ids[1]);
    assert_eq!(world.db.outbox(&ids[2]).await["destination"], "(dropped)");
    for (id, reason) in [(&ids[3], "condition: spec.routes[1].when failed: "), (&ids[6], "no_route: no condition")] {
        let row = world.db.outbox(id).await;
        assert!(text(&row, "last_error").starts_with(reason), "{row}");
    }
    worker.wait_metric("queuebox_outbox_messages_total", &[("status", "dropped")], |count| count == 3.0).await;

    // Of two routes to one destination, the one whose condition is true gives the transform.
    world.receiver.clear();
    let send = ["send", "order", "--key", "vip", "--header", "tenant=ü'a", "--payload", r#"{"n":9,"total":1}"#];
    let (is_sent, said) = command(&world, &send).await;
    let request = world.receiver.wait_for(1, PATIENCE).await.remove(0);
    assert!(is_sent && said.contains(request.header("x-message-id")), "{said}");
    assert_eq!((request.json(), request.headers["tenant"].as_bytes()), (json!({ "n": -9 }), "ü'a".as_bytes()));
    world.db.wait_states("outbox", &[("sent", 9), ("dead", 2)]).await;

    // What was dropped by mistake goes where the conditions lead now, and only to the destination that is asked for.
    worker.process.terminate(PATIENCE).await;
    let world = world.relay(routes("false"));
    world.receiver.clear();
    let replay = ["dead-letters", "replay", "--state", "sent", "--id", &ids[2], "--id", &ids[4], "--destination"];
    let (_, said) = command(&world, &[&replay[..], &["audit"]].concat()).await;
    assert!(said.contains("1 message"), "{said}");
    let (_, said) = command(&world, &[&replay[..], &["receiver"]].concat()).await;
    assert!(said.contains("2 messages"), "{said}");
    world.start().await;
    world.db.wait_states("outbox", &[("sent", 11), ("dead", 2)]).await;
    let mut replayed = numbers(&world.receiver);
    replayed.sort_unstable();
    assert_eq!((replayed, numbers(&audit)), (vec![3, 5], vec![2, 5]));
    world.finish().await;
}

#[tokio::test]
async fn a_relay_without_destinations_drops() {
    let routes = json!({ "routes": [{ "topics": ["**"], "when": "n = 1", "drop": true }] });
    let world = World::on(Kind::Sqlite).await.relay(routes);
    world.start().await;
    world.db.insert_all([OutboxRow::new("noise", 1), OutboxRow::new("noise", 2)]).await;
    world.db.wait_states("outbox", &[("sent", 1), ("dead", 1)]).await;
    world.finish().await;
}

#[tokio::test]
async fn explain_tests_the_conditions_on_a_sample() {
    let world = world(Kind::Sqlite, &Recorder::start().await).await;
    for (sample, succeeds, expected) in [
        (&["--payload", r#"{"total":500}"#][..], true, "routes[1], and its condition is true.\n  -> receiver"),
        (&["--payload", r#"{"total":5}"#], true, "routes[2] is false.\nTopic \"order\" matches"),
        (&["--header", "test=yes"], true, "-> dropped"),
        (&["--payload", r#"{"total":"many"}"#], false, "dead letter (condition): spec.routes[1].when failed"),
        (&["--payload", "{"], false, "--payload: "),
        (&[], false, "depends on routes[0].when"),
    ] {
        let (is_success, said) = command(&world, &[&["check", "--explain", "order"], sample].concat()).await;
        assert!(is_success == succeeds && said.contains(expected), "{sample:?}: {said}");
    }
}

on_every_database!(conditions_route_drop_and_replay_in_order);
on_sqlserver!(conditions_route_drop_and_replay_in_order);
