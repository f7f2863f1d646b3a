//! The JSON and the SQL that commands print have the same meaning as what is stored.

use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, World, text};

#[tokio::test]
async fn a_printed_payload_keeps_its_control_characters_on_sqlite() {
    const NOTE: &str = "a\u{7f}\u{92}\u{202e}\u{feff}\u{61c}b";
    let world = World::on(Kind::Sqlite).await;
    world.migrate().await;
    let row = OutboxRow::new("order", 1).payload(&format!("{{\r\"note\":\n\"{NOTE}\"}}")).set("state", "'dead'");
    let id = world.db.insert(row).await;
    for command in [&["show", &id][..], &["show", &id, "--output", "json"], &["export"]] {
        let out = world.printed(&[&["dead-letters"], command].concat()).await;
        assert!(out.chars().all(|it| it == '\n' || it.is_ascii() && !it.is_control()), "{out:?}");
        let printed: Value = serde_json::from_str(&out).unwrap();
        assert_eq!(printed["payload"], json!({ "note": NOTE }), "{command:?}: {out}");
    }
}

#[tokio::test]
async fn a_takeover_reads_a_column_with_a_byte_order_mark_on_sqlite() {
    const COLUMN: &str = "\u{feff}done";
    let database = json!({ "migrate": "Manual", "outboxTableName": "mail" });
    let world = World::on(Kind::Sqlite).await.relay(json!({ "database": database }));
    let db = &world.db;
    db.execute(&format!(r#"CREATE TABLE mail ("{COLUMN}" INTEGER, topic TEXT, payload TEXT)"#)).await;
    db.execute("INSERT INTO mail VALUES (1, 'published', '1'), (0, 'waiting', '1')").await;
    let sent = format!(r#""{COLUMN}" = 1"#);
    db.execute(&world.printed(&["takeover", "--sent", &sent, "--key", "all"]).await).await;
    let rows = db.rows("SELECT topic FROM mail WHERE state = 'pending'").await;
    assert_eq!(Vec::from_iter(rows.iter().map(|row| text(row, "topic"))), ["waiting"]);
}
