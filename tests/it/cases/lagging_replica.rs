//! A fail-over to a replica that lacks the last commits, as "What is not guaranteed" describes it.

use queuebox_testkit::{self as testkit, Proxy};

use crate::support::{Db, OutboxRow, World};

fn row(n: i64) -> OutboxRow {
    OutboxRow::new("order", n).key("k")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delivery_goes_on_in_order_with_what_the_replica_has() {
    let primary = testkit::private_postgres().await;
    let standby = testkit::private_standby_of(&primary).await;
    let name = primary.fresh_database_name().await;
    let proxy = Proxy::to(primary.port()).await;
    let folder = tempfile::Builder::new().prefix("queuebox-world-").tempdir().unwrap();
    let world = World::with(Db::postgres(primary.url_of(&name)).await, folder).await;
    let mut world = world.env("DATABASE_URL", &primary.url_through(proxy.port(), &name));
    world.migrate().await;
    world.db.insert_all([1, 2].map(row)).await;
    standby.catch_up_with(&primary).await;
    standby.promote().await;

    // Only the old primary hears of these deliveries, and of the third message.
    let worker = world.start().await;
    world.db.insert(row(3)).await;
    world.db.wait_states("outbox", &[("sent", 3)]).await;
    world.db.close().await;
    proxy.lead_to(standby.port());
    proxy.cut();
    world.db = Db::postgres(standby.url_of(&name)).await;
    world.db.insert(row(4)).await;
    world.db.wait_states("outbox", &[("sent", 3)]).await;

    let requests = world.receiver.requests();
    let numbers: Vec<i64> = requests.iter().map(|request| request.json()["n"].as_i64().unwrap()).collect();
    assert_eq!(numbers, [1, 2, 3, 1, 2, 4]);
    let id = |place: usize| requests[place].header("x-message-id");
    assert_eq!([id(0), id(1)], [id(3), id(4)], "a receiver can tell the repeats");
    assert!(worker.process.is_running());
    world.finish().await;
}
