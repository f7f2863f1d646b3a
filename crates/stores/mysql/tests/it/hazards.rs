//! What could hide messages or break their order without an error.

use queuebox_conformance::store::{Insert, StoreHarness};
use queuebox_core::{
    Secret,
    ports::schema::{HazardKind, Level, Schema},
};
use queuebox_mysql::MysqlStore;
use queuebox_testkit::MySql;

use crate::harness::{on_both, world};

async fn an_outbox_without_workers_in_another_database_is_named(server: MySql) {
    let (w, other) = (world(server.clone()).await, world(server).await);
    let (user, theirs) = (&w.h.database, &other.h.database);
    let pattern = theirs.replace('_', "\\_");
    let grants = format!(
        "CREATE USER {user} IDENTIFIED BY 'p'; GRANT ALL ON {user}.* TO {user}; GRANT SELECT ON `{pattern}`.* TO {user}"
    );
    w.h.server.sql(user, &grants).await;
    let mut config = w.h.config();
    (config.target.username, config.target.password) = (Secret::fixed(user.clone()), Some(Secret::fixed("p")));
    let store = MysqlStore::open(config).unwrap();
    store.check().await.unwrap();
    w.insert(Insert::key("k")).await;
    assert_eq!(store.hazards().await.unwrap(), [], "nothing waits there");

    other.insert(Insert::key("k")).await;
    let found = store.hazards().await.unwrap();
    assert_eq!(
        found.iter().map(|it| (it.kind, it.is_blocking)).collect::<Vec<_>>(),
        [(HazardKind::OtherTables, false)]
    );
    let findings = store.examine().await.unwrap();
    let named = format!("messages wait in {theirs}.outbox,");
    assert!(findings.iter().any(|it| it.level == Level::Warning && it.detail.starts_with(&named)), "{findings:?}");
    other.owner().await;
    assert_eq!(store.hazards().await.unwrap(), [], "it has a worker");
    store.close().await;
    w.h.execute(&format!("DROP USER {user}")).await;
}

async fn the_counter_stays_above_the_rows_and_a_view_is_refused(server: MySql) {
    let w = world(server).await;
    w.insert(Insert::key("k")).await;
    w.h.execute("UPDATE outbox SET sequence = 500; ALTER TABLE outbox AUTO_INCREMENT = 1").await;
    let id = w.insert(Insert::key("k")).await;
    assert!(w.found(&w.owner().await, id).await.position.sequence > 500);

    w.h.execute("RENAME TABLE outbox TO everything; CREATE VIEW outbox AS SELECT * FROM everything WHERE topic = 'a'")
        .await;
    let fault = w.h.open().check().await.unwrap_err();
    assert!(fault.detail.contains("uq_outbox_id"), "{fault}");
}

on_both!(
    shared: an_outbox_without_workers_in_another_database_is_named,
    the_counter_stays_above_the_rows_and_a_view_is_refused,
);

#[tokio::test]
async fn a_server_that_counts_for_several_writers_is_named() {
    let w = world(queuebox_testkit::private_mariadb().await).await;
    assert_eq!(w.store.hazards().await.unwrap(), []);
    w.h.server.sql(&w.h.database, "SET GLOBAL auto_increment_increment = 3").await;
    let found = w.store.hazards().await.unwrap();
    assert_eq!((found[0].kind, found[0].is_blocking), (HazardKind::SequenceUnordered, false));
}
