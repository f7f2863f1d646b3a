//! Workers run on the tables of an earlier release while their migrations are left to somebody else.

use queuebox_testkit as testkit;

use super::Release;
use crate::support::PATIENCE;

/// With `migrate: Manual` workers need only the shared tables, and no restart after the rest of the migration.
async fn runs_while_a_migration_is_pending(dump: &'static str) {
    let release = Release { settings: "migrate: Manual, ", ..Release::load(dump).await };
    release.world.db.execute(&release.refusal().await).await;
    let worker = release.start().await;
    release.is_delivered("outbox").await;
    assert_eq!(release.world.db.count("SELECT max(version) FROM queuebox_schema_history").await, 14);
    for said in [worker.process.output(), release.run(&["doctor"]).await] {
        assert!(said.contains("pending migrations: 15"), "{said}");
    }
    release.run(&["migrate"]).await;
    release.pauses(&worker).await;
    release.finish(worker).await;
}

mod runs_while_a_migration_is_pending {
    #[tokio::test]
    async fn on_postgres() {
        super::runs_while_a_migration_is_pending("a2c93e5/postgres.sql").await;
    }

    #[tokio::test]
    async fn on_sqlite() {
        super::runs_while_a_migration_is_pending("a2c93e5/sqlite.sql").await;
    }

    #[tokio::test]
    async fn on_mysql() {
        super::runs_while_a_migration_is_pending("f721e7e/mysql.sql").await;
    }
}

/// The owner adds what the worker prints, and migrates later.
#[tokio::test]
async fn a_worker_that_may_not_migrate_runs_on_postgres() {
    let mut release = Release::load("a2c93e5/postgres.sql").await;
    let (db, role) = (release.world.db.clone(), testkit::unique("worker"));
    db.execute(&format!("CREATE ROLE {role} LOGIN PASSWORD 'w'")).await;
    db.execute(&format!("GRANT SELECT ON ALL TABLES IN SCHEMA public TO {role}")).await;
    release.address = format!("postgres://{role}:w@{}", db.address.rsplit_once('@').unwrap().1);
    db.execute(&release.refusal().await).await;
    let grants = release.run(&["migrate", "--print-grants", &role]).await;
    db.execute(&grants.lines().filter(|line| line.starts_with("GRANT")).collect::<String>()).await;
    let worker = release.start().await;
    release.is_delivered("outbox").await;
    let log = worker.process.output();
    assert!(log.contains("cannot migrate") && log.contains("pending migrations: 15"), "{log}");
    release.run(&["migrate"]).await;
    release.pauses(&worker).await;
    worker.process.terminate(PATIENCE).await;
    db.execute(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await;
    release.world.finish().await;
}

#[tokio::test]
async fn a_worker_that_may_not_migrate_runs_on_mysql() {
    let mut release = Release::load("f721e7e/mysql.sql").await;
    let (db, user) = (release.world.db.clone(), format!("w{}", &uuid::Uuid::new_v4().simple().to_string()[..20]));
    db.execute(&format!("CREATE USER {user} IDENTIFIED BY 'w'")).await;
    let grants = release.run(&["migrate", "--print-grants", &user]).await;
    db.execute(&grants.lines().filter(|line| line.starts_with("GRANT")).collect::<String>()).await;
    release.address = format!("mysql://{user}:w@{}", db.address.rsplit_once('@').unwrap().1);
    db.execute(&release.refusal().await).await;
    let worker = release.start().await;
    release.is_delivered("outbox").await;
    let log = worker.process.output();
    assert!(log.contains("cannot migrate") && log.contains("pending migrations: 15"), "{log}");
    db.execute(&format!("DROP USER {user}")).await;
    release.finish(worker).await;
}

/// No numbered migration reaches renamed tables. They deliver as they are, once `migrate` has updated the shared ones.
#[tokio::test]
async fn renamed_tables_get_the_current_shared_tables() {
    for dump in ["a2c93e5/postgres.sql", "a2c93e5/sqlite.sql", "f721e7e/mysql.sql"] {
        let release = Release { settings: "migrate: Manual, outboxTableName: letters, ", ..Release::load(dump).await };
        release.world.db.execute("ALTER TABLE outbox RENAME TO letters").await;
        if dump.starts_with("f721e7e") {
            release.world.db.execute("UPDATE queuebox_pause SET scope = 'letters'").await;
        }
        release.refusal().await;
        assert!(release.run(&["migrate", "--print"]).await.contains("health"));
        assert!(release.run(&["migrate"]).await.contains("queuebox_* are up to date"));
        assert!(!release.run(&["migrate", "--print"]).await.contains("health"));
        let worker = release.start().await;
        release.is_delivered("letters").await;
        release.pauses(&worker).await;
        release.finish(worker).await;
    }
}
