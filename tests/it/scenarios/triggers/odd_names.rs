//! Scripts and advice run as they are printed, whatever the names in them.

use super::*;

on_all!(a_column_may_begin_with_a_byte_order_mark, the_advised_repair_runs_in_a_shell);

async fn a_column_may_begin_with_a_byte_order_mark(shop: Shop) {
    const COLUMN: &str = "\u{feff}name";
    let db = &shop.world.db;
    shop.world.migrate().await;
    db.execute(&format!(r#"CREATE TABLE imports (id INT PRIMARY KEY, "{COLUMN}" TEXT)"#)).await;
    shop.trigger(&["imports", "--columns", COLUMN]).await;
    db.execute("INSERT INTO imports VALUES (1, 'ada')").await;
    assert_eq!(shop.published().await[0][2]["new"], json!({ "id": 1, COLUMN: "ada" }));
}

async fn the_advised_repair_runs_in_a_shell(shop: Shop) {
    let db = &shop.world.db;
    shop.world.migrate().await;
    for table in ["tick`s", "-first"] {
        db.execute(&format!(r#"CREATE TABLE "{table}" (id INT PRIMARY KEY, "-note" TEXT)"#)).await;
        shop.trigger(&[table, "--columns=-note"]).await;
        db.execute(&format!(r#"DROP TABLE "{table}"; CREATE TABLE "{table}" (id INT PRIMARY KEY, "-note" TEXT)"#))
            .await;
        let broken = shop.list().await.into_iter().find(|it| it["state"] == "Broken").unwrap();
        let command = text(&broken, "fix").strip_prefix("run what `").unwrap().strip_suffix("` prints").unwrap();
        shop.run(&shop.world.printed_in_shell(command).await).await.unwrap();
        assert!(shop.list().await.iter().all(|it| it["state"] == "Publishing"), "{command}");
    }
}
