//! Triggers that the last release has printed.

use super::*;

on_all!(they_publish_and_are_reported_if_they_can_miss_changes);

async fn they_publish_and_are_reported_if_they_can_miss_changes(shop: Shop) {
    let world = &shop.world;
    let printed = async |words: &[&str]| {
        let program = testkit::Process::program(testkit::last_release()).args(words).arg("-f");
        let program = program.arg(world.write_manifests(1, 2)).env("DATABASE_URL", &world.db.address);
        let (status, out, log) = program.run(PATIENCE).await;
        assert!(status.success(), "{log}");
        out
    };
    printed(&["migrate"]).await;
    world.db.execute("CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20))").await;
    shop.run(&printed(&["trigger", "orders", "--columns", "status"]).await).await.unwrap();
    world.migrate().await;
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
    if world.db.kind == Kind::Sqlite {
        assert_eq!(shop.list().await[0]["state"], "Publishing");
        return;
    }
    assert!(world.command(&["doctor"]).await.1.contains("can miss changes"));
    shop.repair("Outdated", "can miss changes").await;
    assert_eq!(shop.topics_of_an_insert("orders").await, ["orders.created"]);
    let after_a_rollback = printed(&["trigger", "--list"]).await;
    assert!(after_a_rollback.contains("orders: Publishing"), "{after_a_rollback}");
}
