//! The statements that the guides recommend, next to an application with the server's default settings.

use queuebox_conformance::store::StoreHarness as _;
use queuebox_testkit::{MySql, mariadb, mysql};
use sqlx::{AssertSqlSafe, Connection as _, Executor as _, MySqlConnection};

use crate::harness::world;

/// The statements of the block of SQL that contains `words`.
fn statements(page: &str, words: &str) -> Vec<String> {
    let page = std::fs::read_to_string(queuebox_testkit::workspace_root().join("docs/guide").join(page)).unwrap();
    let block = page.split("```").find(|block| block.starts_with("sql") && block.contains(words)).unwrap();
    block.lines().skip(1).map(str::to_owned).collect()
}

async fn the_statements_block_no_application(server: MySql) {
    let w = world(server.clone()).await;
    let url = server.url_of(&w.h.database);
    let mut applications = Vec::new();
    for key in ["sku-7", "sku-52"] {
        let mut connection = MySqlConnection::connect(&url).await.unwrap();
        connection.execute("SET innodb_lock_wait_timeout = 1").await.unwrap();
        applications.push((key, connection));
    }
    for _ in 0..2 {
        for statement in statements("replay.md", "START TRANSACTION") {
            for (key, connection) in &mut applications {
                connection.execute(AssertSqlSafe(statement.replace("sku-7", key))).await.unwrap();
            }
        }
        assert_eq!(w.count("outbox").await, 2, "the newest state of each key");
    }
    let rebuild = statements("retention.md", "LOCK=NONE").remove(0);
    if let Err(error) = applications[0].1.execute(AssertSqlSafe(rebuild)).await {
        assert!(server.is_mariadb().await && error.to_string().contains("LOCK=NONE"), "{error}");
    }
}

#[tokio::test]
async fn on_mysql() {
    the_statements_block_no_application(mysql().await).await;
}

#[tokio::test]
async fn on_mariadb() {
    the_statements_block_no_application(mariadb().await).await;
}

#[tokio::test]
async fn the_query_of_the_guide_finds_our_statements_on_private_mysql_8_0() {
    let w = world(queuebox_testkit::private_mysql_version("8.0").await).await;
    w.store.pauses().await.unwrap();
    let query = statements("../reference/databases.md", "user_variables_by_thread").join(" ");
    let rows = w.h.query(&format!("SELECT sql_text FROM ({}) costs", query.trim_end_matches(';'))).await;
    assert!(rows.iter().any(|row| row[0].as_deref().unwrap().contains("queuebox_pause")), "{rows:?}");
}
