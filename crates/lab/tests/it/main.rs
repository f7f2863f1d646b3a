//! The lab on real databases.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests end by panicking")]

mod deadlocks;

use queuebox_lab::{Break, Database, Line, Shop, dual_write};
use queuebox_testkit as testkit;
use tempfile::TempDir;

async fn sqlite() -> (Database, TempDir) {
    let folder = TempDir::new().unwrap();
    let database = Database::open(&format!("sqlite:{}/lab.db", folder.path().display())).await.unwrap();
    (database, folder)
}

async fn postgres() -> Database {
    Database::open(&testkit::postgres().await.fresh_database().await).await.unwrap()
}

async fn mysql() -> Database {
    Database::open(&testkit::mysql().await.fresh_database().await).await.unwrap()
}

async fn sqlserver() -> Database {
    Database::open(&testkit::sqlserver().await.fresh_database().await).await.unwrap()
}

fn figures(lines: &[Line]) -> Vec<(i64, u32)> {
    lines.iter().map(|line| (line.broken, line.delivered)).collect()
}

/// Whether a statement has to open a connection is chance, and that takes most of the stack that a thread has.
#[tokio::test]
async fn a_statement_does_not_carry_the_future_of_a_login() {
    let (database, _folder) = sqlite().await;
    for size in [size_of_val(&database.execute("", &[])), size_of_val(&database.number(""))] {
        assert!(size < 16 << 10, "{size} bytes");
    }
}

/// conformance 148
mod lab_reproduces_the_table {
    use super::*;

    const TABLE: [(i64, u32); 3] = [(21, 179), (21, 200), (0, 225)];

    #[tokio::test(flavor = "multi_thread")]
    async fn on_sqlite() {
        let (database, _folder) = sqlite().await;
        assert_eq!(figures(&dual_write(&database, 200, 1).await.unwrap()), TABLE);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn on_postgres() {
        let database = postgres().await;
        assert_eq!(figures(&dual_write(&database, 200, 1).await.unwrap()), TABLE);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn on_mysql() {
        let database = mysql().await;
        assert_eq!(figures(&dual_write(&database, 200, 1).await.unwrap()), TABLE);
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
    async fn on_sqlserver() {
        let database = sqlserver().await;
        assert_eq!(figures(&dual_write(&database, 200, 1).await.unwrap()), TABLE);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn behind_pgbouncer() {
        let server = testkit::postgres().await;
        let pooler = testkit::pgbouncer_with(&server, testkit::PoolMode::Transaction, 2).await;
        let database = Database::open(&pooler.url_of(&server.fresh_database_name().await)).await.unwrap();
        assert_eq!(figures(&dual_write(&database, 200, 1).await.unwrap()), TABLE);
    }
}

/// conformance 149
mod lab_writes_are_one_transaction {
    use queuebox_core::ports::schema::MigrateOptions;

    use super::*;

    async fn nothing_is_half_applied(database: Database) {
        database.claim().await.unwrap();
        let store = database.store().await.unwrap();
        store.migrate(MigrateOptions::default()).await.unwrap();
        let counts = "SELECT (SELECT count(*) FROM orders WHERE status = 'paid') + (SELECT count(*) FROM outbox) \
                      + (SELECT count(*) FROM processed_messages) + (SELECT count(*) FROM shipments)";
        for broken in [Break::AfterOrder, Break::AfterInbox, Break::AfterShipment] {
            let shop = Shop::new(database.clone(), broken);
            shop.open(1).await.unwrap();
            match broken {
                Break::AfterOrder => assert!(shop.pay_with_outbox("order-0000").await.is_err()),
                _ => assert!(shop.ship("m-1", "order-0000").await.is_err()),
            }
            assert_eq!(database.number(counts).await.unwrap(), 0, "{broken:?}");
        }
        // The same writes unbroken leave all of it.
        let shop = Shop::new(database.clone(), Break::Nothing);
        shop.open(1).await.unwrap();
        assert!(shop.pay_with_outbox("order-0000").await.unwrap());
        assert!(!shop.pay_with_outbox("order-0000").await.unwrap(), "paid already");
        assert!(shop.ship("m-1", "order-0000").await.unwrap());
        assert!(!shop.ship("m-1", "order-0000").await.unwrap(), "a repeat changes nothing");
        assert_eq!(database.number(counts).await.unwrap(), 4);
    }

    #[tokio::test]
    async fn on_sqlite() {
        let (database, _folder) = sqlite().await;
        nothing_is_half_applied(database).await;
    }

    #[tokio::test]
    async fn on_postgres() {
        nothing_is_half_applied(postgres().await).await;
    }

    #[tokio::test]
    async fn on_mysql() {
        nothing_is_half_applied(mysql().await).await;
    }

    #[tokio::test]
    #[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
    async fn on_sqlserver() {
        nothing_is_half_applied(sqlserver().await).await;
    }
}

/// Whatever somebody has in a database stays there, and nothing is added to it.
mod lab_leaves_other_tables_alone {
    use super::*;

    async fn it_is_refused(database: Database, tables: &str) {
        // Case matters in names of tables on MySQL only.
        let orders = if database.kind == queuebox_sql_client::Kind::Mysql { "orders" } else { "Orders" };
        database.execute(&format!("CREATE TABLE {orders} (id INTEGER, status VARCHAR(20))"), &[]).await.unwrap();
        database.execute("INSERT INTO orders VALUES (7, 'placed')", &[]).await.unwrap();
        let before = database.number(tables).await.unwrap();
        let refused = dual_write(&database, 10, 1).await.unwrap_err().to_string();
        assert!(refused.contains("table orders") && refused.contains("use an empty database"), "{refused}");
        let opened = Shop::new(database.clone(), Break::Nothing).open(1).await;
        assert!(opened.is_err());
        assert_eq!(database.number("SELECT count(*) FROM orders WHERE id = 7").await.unwrap(), 1);
        assert_eq!(database.number(tables).await.unwrap(), before, "no table was made");
        database.execute("DROP TABLE orders", &[]).await.unwrap();
        // A database that the lab has used is used again.
        for _ in 0..2 {
            assert_eq!(dual_write(&database, 10, 1).await.unwrap().len(), 3);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn on_sqlite() {
        let (database, _folder) = sqlite().await;
        it_is_refused(database, "SELECT count(*) FROM sqlite_master").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn on_postgres() {
        it_is_refused(postgres().await, "SELECT count(*) FROM pg_class WHERE relkind IN ('r', 'v')").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn on_mysql() {
        it_is_refused(mysql().await, "SELECT count(*) FROM information_schema.tables WHERE table_schema = database()")
            .await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs QUEUEBOX_TEST_SQLSERVER_URL"]
    async fn on_sqlserver() {
        it_is_refused(sqlserver().await, "SELECT COUNT(*) FROM sys.tables").await;
    }

    #[tokio::test]
    async fn a_url_says_its_kind() {
        for url in ["foo", "sqlite:", "oracle://h/d", ""] {
            let refused = Database::open(url).await.unwrap_err().to_string();
            assert!(refused.contains("sqlite:PATH"), "{url}: {refused}");
        }
        assert!(!std::path::Path::new("foo").exists());
    }
}
