//! `database.movedFrom`: a new worker asks the running ones whether it names their database. They also send their
//! records, which it cannot read from its own tables.

use std::net::SocketAddr;

use axum::{Json, Router, routing::get};
use queuebox_engine::worker::WorkerView;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::others::OtherWorkers;
use crate::manifests::Loaded;

const PATH: &str = "/rollout/record";

#[derive(Serialize, Deserialize)]
struct Response {
    /// The names of the database. They are hashed, because they may come from a Secret and the route needs no login.
    names: Vec<String>,
    record: String,
}

fn hash(name: &str) -> String {
    hex::encode(&Sha256::digest(name)[..8])
}

/// The hashes of `HOST:PORT/DATABASE`, `HOST/DATABASE` and `DATABASE`.
fn names(address: Option<&str>) -> Vec<String> {
    let Some((server, database)) = address.and_then(|it| it.rsplit_once('/')) else { return Vec::new() };
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
    vec![hash(&format!("{server}/{database}")), hash(&format!("{host}/{database}")), hash(database)]
}

pub fn router(Loaded { relay, secrets, .. }: &Loaded, worker: WorkerView) -> Router {
    let mut names = names(queuebox_catalog::database_address(relay, secrets).as_deref());
    // A value that is left from the last move must not permit another one.
    names.retain(|name| relay.database.moved_from.as_deref().is_none_or(|former| hash(former) != *name));
    let respond =
        move || async move { Json(Response { names, record: worker.state().lease.health.summary.to_string() }) };
    Router::new().route(PATH, get(respond))
}

/// The records of these workers, if all of them use the database of this name.
pub async fn workers_on(
    name: &str,
    others: &OtherWorkers,
    running: impl Iterator<Item = &SocketAddr>,
) -> Option<Vec<String>> {
    let mut records = Vec::new();
    for address in running {
        let Response { names, record } = serde_json::from_str(&others.get(*address, PATH).await?).ok()?;
        records.push(names.contains(&hash(name)).then_some(record)?);
    }
    Some(records)
}
