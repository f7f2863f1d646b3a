//! A backlog in requests of 100 messages, to a receiver next door or far away.

use std::time::Duration;

use serde_json::json;

use super::{
    PATIENCE, Stage, Suite,
    workloads::{end, start_with_backlog},
};
use crate::{
    database::Database,
    process::Program,
    relay::TOPIC,
    report::Measured,
    rows::Rows,
    sink::Seen,
    traffic::{Aside, Receiver},
};

const ROUND_TRIP: Duration = Duration::from_millis(20);

pub async fn run(stage: &Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    let (aside, count) = (Aside::start()?, stage.options.messages);
    let keys = if suite == Suite::BatchFarOneKey { 1 } else { stage.options.keys };
    let delay = if suite == Suite::Batch { Duration::ZERO } else { ROUND_TRIP };
    let seen = Seen::new(count, false);
    let counted = seen.clone();
    let on_body = move |body: &[u8]| {
        let payloads =
            str::from_utf8(body).unwrap_or_default().lines().filter_map(|line| line.split_once("\"payload\":"));
        payloads.for_each(|(_, payload)| counted.take_body(payload.as_bytes(), keys));
    };
    let receiver = Receiver::start_far_away(&aside, delay, on_body).await?;
    let settings = json!({ "batch": { "format": "JsonLines" } });
    let program = Program::migrate_with(&stage.options.program, database, &[receiver.address], &settings).await?;
    let inserts = database.inserts(Rows { table: "outbox", count, keys, key_prefix: "k", topic: TOPIC });
    let (mut fleet, spent) = start_with_backlog(stage, &program, database, &inserts).await?;
    fleet.during(seen.complete(PATIENCE)).await?;
    end(Measured::new(suite.name(), count, seen.verdict()?), spent, &fleet, database).await
}
