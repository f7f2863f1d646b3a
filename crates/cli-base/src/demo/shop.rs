//! What `queuebox demo --keep-running` shows in the console: steady orders, customers of which one fails, and dead letters
//! that arrive when they are replayed.

use std::{collections::HashSet, path::Path, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{self, State},
    http::{HeaderMap, StatusCode},
    routing::post,
};
use parking_lot::Mutex;

use super::database::Database;

const TENANTS: [&str; 3] = ["acme", "globex", "initech"];
const ORDER_EVERY: Duration = Duration::from_millis(700);
/// The warehouse and Initech refuse this many messages, each only once.
const REFUSED: usize = 4;

const DESTINATIONS: &str = r#"apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: warehouse}
spec:
  http: {url: "ORIGIN/shop/warehouse", permanentStatuses: [422]}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: customers}
spec:
  http:
    permanentStatuses: [422]
    endpointsFrom: {table: webhook_endpoints, tenant: "{{ headers.tenant }}", allowHttp: true, allowPrivateAddresses: true}
"#;

const ROUTES: &str =
    "routes:\n    - topics: [order.placed, order.shipped]\n      destinations: [warehouse, customers]\n";

const TABLES: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS webhook_endpoints (id TEXT PRIMARY KEY, tenant TEXT, url TEXT, secret TEXT,
                                                   previous_secret TEXT, topics TEXT, disabled_at TEXT)",
    "CREATE INDEX IF NOT EXISTS idx_outbox_delivery_log ON outbox (destination, sequence) WHERE parent_id IS NOT NULL",
];

const ADD_ENDPOINT: &str =
    "REPLACE INTO webhook_endpoints (id, tenant, url, secret) VALUES ($1, $2, $3, 'whsec_' || hex(randomblob(16)))";

const PUBLISH: &str = "INSERT INTO outbox (topic, key, payload, headers)
VALUES ($1, $2, json_object('order', $2, 'customer', $3), json_object('tenant', $3))";

/// Adds the customers to the manifests and to the database.
pub(super) async fn open(manifests: &Path, database: &Database, port: u16) -> anyhow::Result<()> {
    let (origin, relay) = (format!("http://127.0.0.1:{port}"), manifests.join("relay.yaml"));
    std::fs::write(&relay, std::fs::read_to_string(&relay)?.replacen("routes:\n", ROUTES, 1))?;
    std::fs::write(manifests.join("warehouse.yaml"), DESTINATIONS.replace("ORIGIN", &origin))?;
    for statement in TABLES {
        database.execute(statement, &[]).await?;
    }
    for (id, tenant) in (1..).zip(TENANTS) {
        database.execute(ADD_ENDPOINT, &[&id.to_string(), tenant, &format!("{origin}/shop/{tenant}")]).await?;
    }
    Ok(())
}

/// Publishes orders until it is dropped, or the database fails.
pub(super) async fn trade(database: &Database) -> anyhow::Result<()> {
    for (number, tenant) in TENANTS.into_iter().cycle().enumerate() {
        for topic in ["order.placed", "order.shipped"] {
            database.execute(PUBLISH, &[topic, &format!("order-{}", 100 + number), tenant]).await?;
        }
        // The first orders come at once, so that there is something to see.
        if number >= TENANTS.len() * REFUSED {
            tokio::time::sleep(ORDER_EVERY).await;
        }
    }
    Ok(())
}

/// The receivers and ids of the messages that were refused.
type Refused = Arc<Mutex<HashSet<(String, Vec<u8>)>>>;

/// Plays the warehouse and the customers.
pub(super) fn receivers() -> Router {
    Router::new().route("/shop/{name}", post(receive)).with_state(Refused::default())
}

async fn receive(
    State(refused): State<Refused>,
    extract::Path(name): extract::Path<String>,
    headers: HeaderMap,
    _body: String,
) -> (StatusCode, &'static str) {
    let refusal = match name.as_str() {
        "globex" => return (StatusCode::SERVICE_UNAVAILABLE, "down for maintenance"),
        "initech" => "unknown currency",
        "warehouse" => "unknown article",
        _ => return (StatusCode::OK, ""),
    };
    let (id, mut refused) =
        (headers.get("x-message-id").map(|id| id.as_bytes().to_vec()).unwrap_or_default(), refused.lock());
    let is_refused = refused.iter().filter(|(by, _)| *by == name).count() < REFUSED && refused.insert((name, id));
    if is_refused { (StatusCode::UNPROCESSABLE_ENTITY, refusal) } else { (StatusCode::OK, "") }
}
