//! Section S: tables of the original QueueBox at version 11. They are refused without a migration, and migrated while
//! clients use them.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use queuebox_testkit::{self as testkit, CLASSIC_VERSION};
use serde_json::{Value, json};

use super::start::refused;
use crate::support::{Bound, Db, Kind, OutboxRow, PATIENCE, Statement, World, number, text};

/// A world on tables of version 11 with the history of the original QueueBox.
async fn classic() -> World {
    let world = World::on(Kind::Postgres).await;
    for sql in [testkit::classic_tables(0, CLASSIC_VERSION), testkit::classic_history(CLASSIC_VERSION)].concat() {
        world.db.execute(&sql).await;
    }
    world
}

#[tokio::test]
async fn version_11_is_refused() {
    let world = classic().await.relay(json!({ "database": { "migrate": "Manual" } }));
    let said = refused(&world).await;
    for part in ["schema version 11", "version 14", "queuebox migrate"] {
        assert!(said.contains(part), "{part}: {said}");
    }
    world.migrate().await;
    world.start().await;
    world.db.insert(OutboxRow::new("order", 1)).await;
    world.db.wait_states("outbox", &[("sent", 1)]).await;
    world.finish().await;
}

mod version_11_works_unchanged {
    use super::*;

    /// The statements of a client, as they are published; below version 12 the lines that name `crashes` are left out.
    #[derive(Debug)]
    struct Client {
        claim: Statement,
        complete: Statement,
        retry: Statement,
    }

    impl Client {
        fn of(is_old: bool) -> Client {
            let statement = |name: &str| {
                let file = testkit::workspace_root().join(format!("clients/sql/postgresql/{name}.sql"));
                let published = std::fs::read_to_string(file).unwrap();
                let lines = published.lines().filter(|line| !is_old || !line.contains("crashes"));
                Statement::new(Kind::Postgres, &lines.collect::<Vec<_>>().join("\n"))
            };
            Client { claim: statement("claim"), complete: statement("complete"), retry: statement("retry") }
        }
    }

    #[derive(Debug)]
    struct Queue {
        db: Db,
        /// Nothing more comes.
        is_closed: AtomicBool,
        in_flight: Mutex<BTreeSet<String>>,
    }

    impl Queue {
        async fn effects(&self) -> i64 {
            self.db.count("SELECT count(*) FROM effects").await
        }

        /// Waits until so many more messages were handled.
        async fn handles(&self, more: i64) {
            let wanted = self.effects().await + more;
            testkit::eventually("messages are handled", PATIENCE, || async {
                (self.effects().await >= wanted).then_some(())
            })
            .await;
        }

        async fn unfinished(&self) -> i64 {
            self.db.count("SELECT count(*) FROM inbox WHERE state <> 'processed'").await
        }

        /// Puts messages in, never many at a time, until the queue is closed; returns how many there were.
        async fn feed(self: Arc<Self>) -> i64 {
            let mut fed = 0;
            while !self.is_closed.load(SeqCst) {
                if self.unfinished().await < 50 {
                    let rows: Vec<String> = (fed..fed + 10)
                        .map(|n| format!("('tasks', 'k{n}', 'a{}', '{{\"n\": {n}}}', 'pull')", n % 20))
                        .collect();
                    let into = "INSERT INTO inbox (source, idempotency_key, aggregate_id, payload, consumption) VALUES";
                    self.db.execute(&format!("{into} {}", rows.join(", "))).await;
                    fed += 10;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            fed
        }

        /// Claims and handles until the queue is closed and empty. Any error of a statement is a panic.
        async fn serve(self: Arc<Self>, client: Client) {
            while !self.is_closed.load(SeqCst) || self.unfinished().await > 0 {
                let given = [
                    ("source", "tasks".into()),
                    ("batch", 5.into()),
                    ("lease_ms", 600_000.into()),
                    ("cand_limit", 50.into()),
                ];
                let ids = client.claim.ids(&self.db, &given).await;
                if ids.is_empty() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                    continue;
                }
                let list: Vec<String> = ids.iter().map(|id| format!("'{id}'")).collect();
                let rows = self.db.rows(&format!("SELECT * FROM inbox WHERE id IN ({})", list.join(", "))).await;
                for row in &rows {
                    let aggregate = text(row, "aggregate_id").to_owned();
                    assert!(self.in_flight.lock().unwrap().insert(aggregate), "two of an aggregate at a time: {row:#}");
                }
                for row in &rows {
                    self.in_flight.lock().unwrap().remove(text(row, "aggregate_id"));
                    self.handle(&client, row).await;
                }
            }
        }

        /// Every seventh message fails once.
        async fn handle(&self, client: &Client, row: &Value) {
            let mut given = vec![("id", Bound::from(text(row, "id"))), ("token", text(row, "claim_token").into())];
            if row["payload"]["n"].as_i64().unwrap() % 7 == 3 && number(row, "attempt") == 0 {
                given.extend([("delay_ms", 0.into()), ("error", "handler: no".into())]);
                assert_eq!(client.retry.run(&self.db, &given).await, 1);
                return;
            }
            let mut tx = self.db.begin().await;
            tx.execute(&format!("INSERT INTO effects VALUES ('{}')", text(row, "id"))).await;
            assert_eq!(client.complete.run_in(&mut tx, &given).await, 1);
            tx.commit().await;
        }
    }

    /// `queuebox migrate` from 11 to the newest version, while old clients claim, complete and retry without a pause.
    /// Afterwards new clients work next to them.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn pull_clients_go_on_beside_the_upgrade() {
        let world = classic().await;
        world.db.execute("CREATE TABLE effects (message TEXT PRIMARY KEY)").await;
        let queue = Arc::new(Queue { db: world.db.clone(), is_closed: false.into(), in_flight: Mutex::default() });
        let feeding = tokio::spawn(queue.clone().feed());
        let mut clients: Vec<_> = (0..3).map(|_| tokio::spawn(queue.clone().serve(Client::of(true)))).collect();
        queue.handles(30).await;

        // Building an index during writes waits for every older snapshot, so clients work in the middle of the
        // migration.
        let mut elder = world.db.begin().await;
        elder.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class").await;
        let folder = world.write_manifests(1, 2);
        let migrating = world.program(&["migrate", "-f", folder.to_str().unwrap()]).spawn();
        let building = "SELECT count(*) AS n FROM pg_stat_activity WHERE datname = current_database() \
                        AND query LIKE '%CREATE INDEX CONCURRENTLY%' AND wait_event_type = 'Lock' AND pid <> pg_backend_pid()";
        world.db.wait_row(building, |row| number(row, "n") > 0).await;
        queue.handles(60).await;
        assert!(migrating.is_running(), "nothing was handled beside the migration");
        elder.commit().await;
        assert!(migrating.wait(PATIENCE).await.success(), "{}", migrating.output());
        assert_eq!(world.db.count("SELECT max(version) AS n FROM queuebox_schema_history").await, 21);

        clients.extend((0..2).map(|_| tokio::spawn(queue.clone().serve(Client::of(false)))));
        queue.handles(60).await;
        queue.is_closed.store(true, SeqCst);
        let fed = feeding.await.unwrap();
        for client in clients {
            client.await.unwrap();
        }
        world.db.wait_states("inbox", &[("processed", fed)]).await;
        // The table of effects refuses a second one of a message.
        assert_eq!(queue.effects().await, fed);
        let failed = world.db.count("SELECT count(*) FROM inbox WHERE attempt = 1").await;
        assert_eq!(usize::try_from(failed).unwrap(), (0..fed).filter(|n| n % 7 == 3).count());
        world.finish().await;
    }
}
