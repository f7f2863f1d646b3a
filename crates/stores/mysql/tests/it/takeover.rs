//! Outbox tables of applications, with the types that they have.

use std::sync::Arc;

use queuebox_conformance::store::{
    StoreHarness, World,
    takeover::{self, Case, Interruption, is_taken_over, script},
};
use queuebox_mysql::MysqlStore;
use queuebox_testkit::MySql;

use crate::harness::{MysqlHarness, on_both};

/// A database with the table `events`, and a store on it.
async fn world(server: MySql, table: &str, mapping: &[(&str, &str)]) -> World<MysqlHarness> {
    let h: MysqlHarness = MysqlHarness::on(server).await;
    h.execute(&format!("CREATE TABLE events {table}")).await;
    let mut config = h.config();
    config.names.outbox_table_name = "events".into();
    let mapping = [("topic", "kind"), ("key", "entity")].iter().chain(mapping);
    config.names.column_mapping.outbox = mapping.map(|(key, name)| ((*key).into(), (*name).into())).collect();
    World { store: Arc::new(MysqlStore::open(config).unwrap()), h }
}

/// `ids` are those of the payloads 0 to 3.
async fn takes_over(w: &World<MysqlHarness>, ids: [&str; 4], case: Case<'_>) {
    let insert = |n: usize| {
        let values = format!("'{}', 't', '{}', '{n}', {}, '2025-0{}-01'", ids[n], case.key, u8::from(n == 0), n + 1);
        format!("INSERT INTO events (id, kind, entity, payload, done, created_at) VALUES ({values})")
    };
    w.h.execute(&[0, 1, 2].map(insert).join("; ")).await;
    is_taken_over(w, Case { insert: &insert(3), ..case }).await;
}

const CASE: Case<'static> = Case { key: "k", order_by: None, insert: "", row_id: None, fans_out: true };

async fn a_text_id_and_a_collation_that_ignores_case(server: MySql) {
    let table = "(id VARCHAR(191) PRIMARY KEY, kind VARCHAR(191), entity VARCHAR(191), payload JSON, done INT,
                  created_at DATETIME(3) NOT NULL) COLLATE utf8mb4_unicode_ci";
    let w = world(server, table, &[("id", "queuebox_id")]).await;
    takes_over(&w, ["d", "c", "b", "a"], Case { row_id: Some("a"), ..CASE }).await;
    assert!(w.queue(&w.worker("relay").await, "K").await.is_empty(), "it is another key");
}

async fn an_auto_increment_id_and_an_integer_key(server: MySql) {
    let table = "(id BIGINT AUTO_INCREMENT PRIMARY KEY, kind ENUM('t'), entity BIGINT, payload TEXT, done INT, created_at TIMESTAMP NULL)";
    let mapping = [("id", "queuebox_id"), ("sequence", "id"), ("createdAt", "queuebox_created_at")];
    let case = Case { key: "0", row_id: Some("4"), fans_out: false, ..CASE };
    takes_over(&world(server, table, &mapping).await, ["1", "2", "3", "4"], case).await;
}

async fn a_partitioned_table(server: MySql) {
    let table = "(id VARCHAR(255), kind TEXT, entity TEXT, payload JSON, done INT, created_at DATETIME(6) NOT NULL, PRIMARY KEY (id, created_at))
                 TABLESPACE innodb_file_per_table PARTITION BY RANGE COLUMNS (created_at) (PARTITION old VALUES LESS THAN ('2025-03-01'), PARTITION rest VALUES LESS THAN (MAXVALUE))";
    let ids = [9, 8, 7, 6].map(|n| format!("0af76519-16cd-43dd-8448-eb211c80319{n}"));
    takes_over(&world(server, table, &[]).await, ids.each_ref().map(String::as_str), CASE).await;
}

async fn what_cannot_work_is_refused_by_name_with_the_way_out(server: MySql) {
    let w = world(server, "(id BIGINT, kind TEXT, entity BINARY(16), payload JSON)", &[]).await;
    let fault = w.store.check().await.unwrap_err();
    for part in ["id: queuebox_id", "\"entity\" has type binary(16)"] {
        assert!(fault.detail.contains(part), "{part}: {fault}");
    }
    let table = "(n INT AUTO_INCREMENT PRIMARY KEY, id VARCHAR(191) DEFAULT 'c1', kind TEXT, entity TEXT, payload JSON, created_at TIMESTAMP NULL)";
    w.h.execute(&format!("DROP TABLE events; CREATE TABLE events {table}; INSERT INTO events () VALUES ()")).await;
    let fault = script(&w, None).await.unwrap_err();
    for part in ["id: queuebox_id", "sequence: n", "createdAt: queuebox_created_at"] {
        assert!(fault.detail.contains(part), "{part}: {fault}");
    }
}

async fn a_stopped_script_is_printed_again(server: MySql) {
    let case = Interruption {
        table: "CREATE TABLE events (n INT PRIMARY KEY, payload JSON, headers JSON, done INT, created_at DATETIME)",
        abort: "UNLOCK TABLES",
        catalog: "SELECT CAST(CONCAT_WS(' ', table_name, column_name, column_type, column_default, extra) AS CHAR)
                    FROM information_schema.columns WHERE table_schema = DATABASE()
                  UNION SELECT CAST(CONCAT_WS(' ', table_name, index_name, seq_in_index, column_name, non_unique) AS CHAR)
                    FROM information_schema.statistics WHERE table_schema = DATABASE() ORDER BY 1",
    };
    let w = world(server, "(n INT)", &[("topic", "topic"), ("key", "key")]).await;
    takeover::a_stopped_script_is_printed_again(&w, case).await;
}

async fn published_rows_are_not_updated(server: MySql) {
    let table = "(id CHAR(36) PRIMARY KEY, kind TEXT, entity TEXT, payload JSON, done INT, attempt INT,
                  touched INT, changed DATETIME NULL ON UPDATE CURRENT_TIMESTAMP)";
    let w = world(server, table, &[]).await;
    w.h.execute("CREATE TRIGGER touch BEFORE UPDATE ON events FOR EACH ROW SET NEW.touched = 1").await;
    w.h.execute("INSERT INTO events (id, done) VALUES (UUID(), 1), (UUID(), 0), (UUID(), NULL)").await;
    w.h.execute(&script(&w, None).await.unwrap()).await;
    let rows = w.h.query("SELECT CONCAT(state, IF(touched IS NULL, '', ' updated')) FROM events ORDER BY done").await;
    assert_eq!(rows.concat(), ["pending updated", "pending updated", "sent"].map(|text| Some(text.to_owned())));
    assert!(w.h.query("SELECT id FROM events WHERE changed IS NOT NULL").await.is_empty());
}

on_both!(
    shared: a_text_id_and_a_collation_that_ignores_case,
    an_auto_increment_id_and_an_integer_key,
    a_partitioned_table,
    a_stopped_script_is_printed_again,
    published_rows_are_not_updated,
    what_cannot_work_is_refused_by_name_with_the_way_out,
);
