//! A row that the database stores, but cannot hand out.

use queuebox_testkit as testkit;
use serde_json::json;

use crate::support::{Db, Kind, OutboxRow, World, text};

/// WIN1252 has a byte without a character, so a text with it cannot be converted to UTF-8.
#[tokio::test]
async fn a_row_that_fails_every_read_becomes_a_dead_letter_on_postgres() {
    let server = testkit::postgres().await;
    let other = server.fresh_database_name().await;
    let name = format!("{other}_win1252");
    server.psql(&other, &format!("CREATE DATABASE {name} TEMPLATE template0 ENCODING 'WIN1252' LOCALE 'C'")).await;
    let world = World::with(Db::postgres(server.url_of(&name)).await, tempfile::tempdir().unwrap()).await;
    world.migrate().await;
    let row = |n: i64| OutboxRow::new("order", n);
    world.db.insert_all((0..60).map(|n| if n % 3 == 0 { row(n) } else { row(n).key(&format!("k{}", n % 10)) })).await;
    let unreadable = [world.db.insert(row(-1).key("k1")).await, world.db.insert(row(-2)).await];
    world.db.insert_all((60..70).map(|n| row(n).key("k1"))).await;
    let with_bad_byte = r"to_jsonb(convert_from('\x81', 'WIN1252'))";
    world.db.execute(&format!("UPDATE outbox SET payload = {with_bad_byte} WHERE (payload ->> 'n')::int < 0")).await;
    let worker = world.start().await;
    world.db.wait_states("outbox", &[("dead", 2), ("sent", 70)]).await;
    for id in unreadable {
        let rows = world.db.rows(&format!("SELECT last_error FROM outbox WHERE id = '{id}'")).await;
        let error = text(&rows[0], "last_error");
        assert!(error.starts_with("refused: ") && error.contains("22P05"), "{error}");
        assert!(worker.process.output().contains(&id), "{}", worker.process.output());
    }
    assert_eq!(world.receiver.count(), 70);
    world.finish().await;
}

#[tokio::test]
async fn webhooks_with_huge_exponents_are_refused_on_postgres() {
    let world = World::on(Kind::Postgres).await.source("hooks", json!({ "http": { "split": true } }));
    let worker = world.start().await;
    let element =
        |id: usize, numbers: usize| format!(r#"{{"id": {id}, "v": [{}]}}"#, vec!["1e131071"; numbers].join(","));
    let many_elements = format!("[{}]", Vec::from_iter((0..100).map(|id| element(id, 7))).join(","));
    for body in [element(1, 8_500), many_elements] {
        let answer = worker.post("hooks", body).await;
        assert!(answer.status == 413 && answer.body.contains("exponents"), "{}: {}", answer.status, answer.body);
    }
    assert_eq!(world.db.count("SELECT count(*) FROM inbox").await, 0);
    world.finish().await;
}
