//! The value of a dry run confirms only the request that it was made for.

use serde_json::{Value, json};

use crate::support::{Kind, OutboxRow, World, merge};

#[tokio::test]
async fn a_confirmation_fits_no_other_request_on_sqlite() {
    let world = World::on(Kind::Sqlite).await.destination("receiver", json!({ "paused": true }));
    let worker = world.start().await;
    let rows = |state: &'static str| (0..3).map(move |n| OutboxRow::new("order", n).set("state", state));
    world.db.insert_all(rows("'dead'").chain(rows("'pending'"))).await;
    let ask = async |verb: &str, fields: Value| {
        let mut request = json!({ "topic": "order" });
        merge(&mut request, fields.clone());
        // A merge drops null.
        if let Some(confirm) = fields.get("confirm") {
            request["confirm"] = confirm.clone();
        }
        worker.admin(&format!("/admin/outbox/{verb}"), request).await
    };
    let preview = async |verb: &str| ask(verb, json!({ "dryRun": true })).await.json()["confirm"].clone();
    for (verb, fields, status) in [
        ("discard", json!({ "confirm": null }), 400),
        ("discard", json!({ "confirm": preview("discard").await, "limit": 1 }), 400),
        ("discard", json!({ "confirm": preview("requeue").await }), 409),
        ("cancel", json!({ "confirm": preview("cancel").await, "delete": true }), 409),
    ] {
        assert_eq!(ask(verb, fields.clone()).await.status, status, "{verb} {fields}");
    }
    world.db.wait_states("outbox", &[("dead", 3), ("pending", 3)]).await;
    assert_eq!(ask("discard", json!({ "confirm": preview("discard").await })).await.json()["discarded"], 3);
    world.finish().await;
}
