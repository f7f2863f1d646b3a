//! Tables that an application has designed, and several Relays in one schema.

use queuebox_testkit::{Answer, eventually};
use serde_json::json;

use super::start::refused;
use crate::support::{Kind, PATIENCE, World, on_every_database, on_sqlserver, text};

/// Creates an outbox of an application, and points the manifests at it.
async fn with_outbox(world: World, table: &str, more_columns: &str) -> World {
    let text = if world.db.kind == Kind::SqlServer { "NVARCHAR(MAX)" } else { "TEXT" };
    world.db.execute(&format!("CREATE TABLE {table} (topic VARCHAR(255), payload {text}{more_columns})")).await;
    world.named(table).relay(json!({ "database": { "migrate": "Manual", "outboxTableName": table } }))
}

/// Runs a command on the manifests, and returns its output or the refusal.
async fn command(world: &World, words: &[&str]) -> Result<String, String> {
    let manifests = world.write_manifests(1, 2);
    let (status, out, log) = world.program(&[words, &["-f", manifests.to_str().unwrap()]].concat()).run(PATIENCE).await;
    // The next Relay has another name, and so another file.
    std::fs::remove_dir_all(manifests).unwrap();
    if status.success() { Ok(out) } else { Err(log) }
}

/// Runs the script of `queuebox takeover`, and returns it or the refusal. A table without a key gives up its order.
async fn take_over(world: &World) -> Result<String, String> {
    take_over_with(world, &[]).await
}

async fn take_over_with(world: &World, options: &[&str]) -> Result<String, String> {
    let takeover = [&["takeover", "--sent", "none", "--rows-stay"], options].concat();
    let script = match command(world, &takeover).await {
        Err(refusal) if refusal.contains("--any-order") => {
            command(world, &[&takeover[..], &["--any-order"]].concat()).await?
        }
        printed => printed?,
    };
    world.db.execute(&script).await;
    Ok(script)
}

fn with_inbox(world: World, table: &str) -> World {
    world.relay(json!({ "database": { "inboxTableName": table } }))
}

async fn each_relay_of_a_schema_has_its_own_inbox(kind: Kind) {
    let world = with_inbox(with_outbox(World::on(kind).await, "billing", "").await, "billing_in");
    take_over(&world).await.unwrap();
    let owner = world.start().await;
    let owner_is_told = async || owner.get("/status").await.body.contains("SharedInbox");

    let world = with_outbox(world, "shipping", "").await.source("hooks", json!({ "relayRef": { "name": "shipping" } }));
    let refusal = take_over(&world).await.unwrap_err();
    assert!(refusal.contains("inboxTableName") && refusal.contains("\"billing\""), "{refusal}");
    let world = with_inbox(world, "shipping_in");
    take_over(&world).await.unwrap();
    let world = with_inbox(world, "billing_in");
    assert!(refused(&world).await.contains("inboxTableName"));

    let world = with_inbox(world, "shipping_in");
    let worker = world.start().await;
    worker.post("hooks", r#"{"id": 1}"#).await.accepted();
    world.db.wait_states("shipping", &[("sent", 1)]).await;
    assert_eq!(world.db.count("SELECT count(*) FROM billing").await, 0);
    worker.process.terminate(PATIENCE).await;

    // A Relay that has run before goes on, and both are told.
    let world = with_inbox(world, "billing_in");
    let worker = world.start().await;
    assert!(worker.get("/status").await.body.contains("SharedInbox"));
    eventually("the owner is told", PATIENCE, async || owner_is_told().await.then_some(())).await;
    worker.process.terminate(PATIENCE).await;
    let world = with_inbox(world, "shipping_in");
    world.start().await.process.terminate(PATIENCE).await;
    let records = world
        .db
        .row("SELECT worker FROM queuebox_lane WHERE scope LIKE 'position billing_in (%' AND scope NOT LIKE '%relay)'")
        .await;
    assert_eq!(records["worker"], "billing");

    // An outbox keeps its inbox under a new name.
    world.db.execute("ALTER TABLE shipping RENAME TO parcels").await;
    let world = with_inbox(world, "shipping_in").relay(json!({ "database": { "outboxTableName": "parcels" } }));
    assert!(!world.start().await.get("/status").await.body.contains("SharedInbox"));

    let world = world.relay(json!({ "database": { "outboxTableName": null, "inboxTableName": null } }));
    world.migrate().await;
    world.finish().await;
}

async fn an_inbox_of_the_application_is_left_alone(kind: Kind) {
    let world = with_outbox(World::on(kind).await, "events", "").await;
    world.db.execute("CREATE TABLE inbox (kind TEXT, payload TEXT)").await;
    for refusal in [take_over(&world).await.unwrap_err(), refused(&world).await] {
        assert!(refusal.contains("inboxTableName") && !refusal.contains("ALTER TABLE"), "{refusal}");
    }
    let world = with_inbox(world, "queuebox_inbox");
    take_over(&world).await.unwrap();
    world.db.execute("INSERT INTO inbox VALUES ('two', 'columns')").await;
    world.finish().await;
}

on_every_database!(each_relay_of_a_schema_has_its_own_inbox, an_inbox_of_the_application_is_left_alone);

#[tokio::test]
async fn tables_that_are_gone_are_not_called_up_to_date_on_postgres() {
    let world = with_outbox(World::on(Kind::Postgres).await, "events", "").await;
    take_over(&world).await.unwrap();
    assert_eq!(command(&world, &["migrate", "--print"]).await, Ok(String::new()));
    world.db.execute("DROP TABLE queuebox_worker, queuebox_lane").await;
    let refusal = command(&world, &["migrate", "--print"]).await.unwrap_err();
    assert!(refusal.contains("CREATE TABLE") && refusal.contains("queuebox_worker"), "{refusal}");
    world.finish().await;
}

async fn an_error_that_does_not_fit_prevents_no_retry(kind: Kind) {
    // The catalog shows the first limit, but not the second.
    for (column, length) in [("VARCHAR(255)", 200..256), ("TEXT CHECK (length(last_error) < 99)", 1..99)] {
        let world = with_outbox(World::on(kind).await, "events", &format!(", last_error {column}")).await;
        take_over(&world).await.unwrap();
        world.receiver.answer_always(Answer::status(500).body("Bitte später. ".repeat(40)));
        world
            .db
            .execute("INSERT INTO events (topic, payload, max_attempts) VALUES ('order', '1', 2), ('order', '2', 2)")
            .await;
        world.start().await;
        world.db.wait_states("events", &[("dead", 2)]).await;
        for row in world.db.rows("SELECT last_error FROM events").await {
            let error = text(&row, "last_error");
            assert!(
                error.starts_with("attempts:") && (kind == Kind::Sqlite || length.contains(&error.len())),
                "{error}"
            );
        }
        assert_eq!(world.receiver.requests().len(), 4);
        world.finish().await;
    }
}

async fn null_as_due_time_means_now_and_keeps_the_order(kind: Kind) {
    let column = match kind {
        Kind::Postgres => ", scheduled_at timestamp",
        Kind::Mysql => ", scheduled_at DATETIME(6) DEFAULT (UTC_TIMESTAMP(6))",
        _ => "",
    };
    let world = with_outbox(World::on(kind).await, "events", column).await;
    take_over(&world).await.unwrap();
    world
        .db
        .execute(
            "INSERT INTO events (topic, \"key\", payload) VALUES ('t', 'k', '1'), ('t', 'k', '2'), ('t', 'k', '3')",
        )
        .await;
    world.db.execute("UPDATE events SET scheduled_at = NULL WHERE payload <> '2'").await;
    world.start().await;
    world.db.wait_states("events", &[("sent", 3)]).await;
    assert_eq!(world.receiver.requests().iter().map(|request| request.json()).collect::<Vec<_>>(), [1, 2, 3]);
    world.finish().await;
}

async fn columns_without_room_are_refused_by_name(kind: Kind) {
    let columns = ", last_error TEXT NOT NULL, trace_parent VARCHAR(32), state VARCHAR(20) DEFAULT 'pending' CHECK (state IN ('pending', 'sent'))";
    let world = with_outbox(World::on(kind).await, "events", columns).await;
    let refusal = take_over(&world).await.unwrap_err();
    assert!(refusal.contains("\"last_error\" is NOT NULL") && refusal.contains("\"state\" has a CHECK"), "{refusal}");
    assert_eq!(refusal.contains("\"trace_parent\" holds 32 characters"), kind != Kind::Sqlite, "{refusal}");
    let mapping = json!({ "lastError": "queuebox_error", "state": "queuebox_state", "traceParent": "queuebox_trace" });
    let world = world.relay(json!({ "database": { "columnMapping": { "outbox": mapping } } }));
    take_over(&world).await.unwrap();
    world.finish().await;
}

on_every_database!(
    an_error_that_does_not_fit_prevents_no_retry,
    null_as_due_time_means_now_and_keeps_the_order,
    columns_without_room_are_refused_by_name,
);

async fn columns_are_sent_as_headers_under_a_constant_topic(kind: Kind) {
    let database = json!({ "migrate": "Manual", "outboxTableName": "events", "headerColumns": { "tenant": "tenat", "x-row-id": "Number" } });
    let world = World::on(kind).await.relay(json!({ "database": database }));
    let second = json!({ "http": { "url": world.receiver.url_for("/second") } });
    let world = world.destination("second", second).routes(&[("events", &["receiver", "second"])]);
    world.db.execute("CREATE TABLE events (\"Number\" BIGINT, tenant TEXT, note TEXT, payload TEXT)").await;
    world.db.execute("INSERT INTO events VALUES (41, 'o''neil', 'n', '1'), (42, NULL, 'n', '2')").await;
    assert!(take_over(&world).await.unwrap_err().contains("--topic"));
    assert!(take_over_with(&world, &["--topic", "it's"]).await.unwrap_err().contains("--topic: invalid value"));
    assert!(take_over_with(&world, &["--topic", "events"]).await.unwrap_err().contains("headerColumns.tenant"));

    let world = world.relay(json!({ "database": { "headerColumns": { "tenant": "tenant" } } }));
    let script = take_over_with(&world, &["--topic", "events"]).await.unwrap();
    assert!(script.contains("These columns are not sent: note."), "{script}");
    world.start().await;
    let requests = world.receiver.wait_for(4, PATIENCE).await;
    let mut sent: Vec<_> = requests.iter().map(|it| (it.header("x-row-id"), it.header("tenant"))).collect();
    sent.sort_unstable();
    assert_eq!(sent, [("41", "o'neil"), ("41", "o'neil"), ("42", ""), ("42", "")]);
    world.finish().await;
}

fn with_two_destinations(world: World) -> World {
    let second = json!({ "http": { "url": world.receiver.url_for("/second") } });
    world.destination("second", second).routes(&[("**", &["receiver", "second"])])
}

/// The body and these headers of each request, sorted.
fn sent(world: &World, headers: &[&str]) -> Vec<String> {
    let mut lines = Vec::new();
    for request in world.receiver.requests() {
        let values: Vec<&str> = headers.iter().map(|name| request.header(name)).collect();
        lines.push(format!("{} {}", String::from_utf8_lossy(&request.body), values.join("|")));
    }
    lines.sort();
    lines
}

async fn a_copy_keeps_the_header_columns_of_a_deleted_row(kind: Kind) {
    let columns = ", id INT DEFAULT 0, tenant VARCHAR(99) DEFAULT 'default', headers VARCHAR(60)";
    let database =
        json!({ "columnMapping": { "outbox": { "id": "queuebox_id" } }, "headerColumns": { "tenant": "tenant" } });
    let world = with_outbox(World::on(kind).await, "events", columns).await;
    let world = with_two_destinations(world).relay(json!({ "database": database }));
    take_over(&world).await.unwrap();
    let rows = [
        r#"'1', 1, 'a"b', NULL"#,
        "'2', 2, NULL, '[]'",
        r#"'3', 3, 'column', ' {"Tenant": "own", "more": "}"}'"#,
        r#"'4', 4, 'a text for which the column of headers has no room left', '{"more": "4"}'"#,
        "'5', 5, 'north', 'no JSON'",
    ];
    for row in rows {
        world
            .db
            .execute(&format!("INSERT INTO events (topic, payload, id, tenant, headers) VALUES ('t', {row})"))
            .await;
    }
    world.start().await;
    world.db.wait_states("events", &[("sent", 13), ("dead", 2)]).await;
    world.db.execute("DELETE FROM events WHERE id IN (1, 2, 3)").await;
    world.db.execute("UPDATE events SET state = 'pending' WHERE state = 'sent' AND parent_id IS NOT NULL").await;
    world.receiver.wait_for(16, PATIENCE).await;
    let wanted = [r#"1 1|a"b|"#, "2 2||", "3 3|own|}", "4 4|a text for which the column of headers has no room left|4"];
    assert_eq!(sent(&world, &["x-row-id", "tenant", "more"]), wanted.map(|line| [line; 4]).concat());
    world.finish().await;
}

on_every_database!(
    columns_are_sent_as_headers_under_a_constant_topic,
    a_copy_keeps_the_header_columns_of_a_deleted_row
);

async fn a_mapped_content_type_describes_a_text_payload(kind: Kind) {
    let world = with_outbox(World::on(kind).await, "events", ", content_type VARCHAR(99) NOT NULL").await;
    let rows = "('t', '1', 'application/vnd.shop+json'), ('t', '2', ''), ('t', '<a/>', 'text/xml')";
    world.db.execute(&format!("INSERT INTO events VALUES {rows}")).await;
    let script = take_over(&world).await.unwrap();
    assert!(script.contains("not sent: content_type."), "{script}");
    let mapping = json!({ "outbox": { "contentType": "content_type" } });
    let world = with_two_destinations(world).relay(json!({ "database": { "columnMapping": mapping } }));
    world.start().await;
    world.receiver.wait_for(6, PATIENCE).await;
    let wanted = ["1 application/vnd.shop+json", "2 application/json", "<a/> text/xml"];
    assert_eq!(sent(&world, &["content-type"]), wanted.map(|line| [line; 2]).concat());
    world.finish().await;
}

on_every_database!(a_mapped_content_type_describes_a_text_payload);

async fn a_header_gives_old_and_new_rows_their_key(kind: Kind) {
    let world = with_outbox(World::on(kind).await, "events", ", meta VARCHAR(999)").await;
    let option = ["--key-header", "group.id"];
    assert!(take_over_with(&world, &option).await.unwrap_err().contains("columnMapping.outbox.headers"));
    let world = world.relay(json!({ "database": { "columnMapping": { "outbox": { "headers": "meta" } } } }));
    let long = "k".repeat(255);
    let insert = format!(
        r#"INSERT INTO events (topic, payload, meta) VALUES ('t', '1', '{{"group.id": "c-7"}}'), ('t', '2', '{{"group.id": 7}}'),
           ('t', '3', '{{"group.id": null}}'), ('t', '4', NULL), ('t', '5', '{{"group.id": "{long}s"}}'), ('t', '6', 'no JSON')"#
    );
    world.db.execute(&insert).await;
    take_over_with(&world, &option).await.unwrap();
    let again = async |header| command(&world, &["takeover", "--sent", "none", "--key-header", header]).await;
    assert_eq!(again("group.id").await.unwrap(), "");
    assert!(again("group").await.unwrap_err().contains("--key-header: table \"events\" is taken over already"));
    world.db.execute(&insert).await;
    let world = with_two_destinations(world);
    world.start().await;
    world.receiver.wait_for(20, PATIENCE).await;
    let long = format!("5 {long}");
    assert_eq!(sent(&world, &["x-message-key"]), ["1 c-7", "2 7", "3 ", "4 ", &long].map(|line| [line; 4]).concat());
    world.finish().await;
}

on_every_database!(a_header_gives_old_and_new_rows_their_key);

async fn constraints_and_short_keys_are_refused_by_name(kind: Kind) {
    let columns =
        ", entity VARCHAR(36), attempt INT CHECK (attempt < 3), crashes INT CHECK (crashes >= 0), CHECK (topic <> 'x')";
    let mapped = |columns| json!({ "database": { "columnMapping": { "outbox": columns } } });
    let world = with_outbox(World::on(kind).await, "shop", columns).await.relay(mapped(json!({ "key": "entity" })));
    let world = world.source("hooks", json!({}));
    let refusal = take_over(&world).await.unwrap_err();
    assert!(refusal.contains("\"attempt\" has a CHECK") && refusal.contains("\"topic\" has a CHECK"), "{refusal}");
    let short = "\"entity\" holds 36 characters";
    assert_eq!(refusal.contains(short), kind != Kind::Sqlite, "{refusal}");

    let world = world.relay(mapped(json!({ "attempt": "queuebox_attempt" })));
    let world = world.source("hooks", json!({ "consumption": "pull", "topic": null }));
    take_over(&world).await.unwrap();
    let world = world.source("later", json!({}));
    let findings = command(&world, &["doctor"]).await.unwrap();
    assert_eq!(findings.contains(short), kind != Kind::Sqlite, "{findings}");
    world.finish().await;
}

on_every_database!(constraints_and_short_keys_are_refused_by_name);

async fn migrate_creates_tables_with_names_of_their_own(kind: Kind) {
    let tables = |outbox: &str, inbox: &str| json!({ "database": { "migrate": "Manual", "outboxTableName": outbox, "inboxTableName": inbox } });
    let world = World::on(kind).await.relay(tables("billing", "billing_in"));
    world.db.execute(&command(&world, &["migrate", "--print"]).await.unwrap()).await;
    assert!(command(&world, &["migrate"]).await.unwrap().contains("are up to date"));
    let world = world.relay(tables("outbox", "inbox"));
    world.migrate().await;
    let world = world.relay(tables("audit", "audit_in"));
    world.db.execute(&command(&world, &["migrate", "--print"]).await.unwrap()).await;

    let world = world.relay(tables("shipping", "inbox"));
    assert!(command(&world, &["migrate"]).await.unwrap_err().contains("inboxTableName"));
    let world = world.relay(tables("billing", "shipping_in"));
    assert!(command(&world, &["migrate"]).await.unwrap_err().contains("outboxTableName"));
    let world = world.relay(tables("shipping", "shipping_in"));
    assert!(command(&world, &["migrate"]).await.unwrap().contains("Created the tables"));
    assert_eq!(command(&world, &["takeover", "--sent", "none"]).await.unwrap(), "", "no index is missing");

    // Bytes need the columns of a later migration.
    let source =
        json!({ "payloadFormat": "Bytes", "idempotencyKeyPath": null, "http": { "idempotencyKeyHeader": "x-id" } });
    let world = with_two_destinations(world).source("hooks", source);
    world.start().await.post_with("hooks", &[("x-id", "1")], "x").await.accepted();
    world.db.wait_states("shipping", &[("sent", 3)]).await;
    assert_eq!(sent(&world, &["x-source"]), ["x hooks"; 2]);
    world.finish().await;
}

on_every_database!(migrate_creates_tables_with_names_of_their_own);

on_sqlserver!(
    migrate_creates_tables_with_names_of_their_own,
    constraints_and_short_keys_are_refused_by_name,
    a_header_gives_old_and_new_rows_their_key,
    a_mapped_content_type_describes_a_text_payload,
    a_copy_keeps_the_header_columns_of_a_deleted_row
);
