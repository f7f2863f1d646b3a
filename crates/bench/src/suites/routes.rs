//! One route for each tenant, chosen by the topic or by a condition on the payload.

use serde_json::json;

use super::{
    PATIENCE, Stage, Suite,
    workloads::{end, receiver, start_with_backlog},
};
use crate::{database::Database, process::Program, report::Measured, sink::Seen, traffic::Aside};

pub async fn conditions(stage: &mut Stage<'_>, database: &Database) -> anyhow::Result<Vec<Measured>> {
    database.require_postgres()?;
    let other = stage.database().await?;
    let by_topic = backlog(stage, &other, false).await;
    other.drop().await;
    Ok(vec![by_topic?, backlog(stage, database, true).await?])
}

async fn backlog(stage: &Stage<'_>, database: &Database, has_conditions: bool) -> anyhow::Result<Measured> {
    let (aside, &crate::Options { messages, keys, groups, .. }) = (Aside::start()?, stage.options);
    let seen = Seen::new(messages, false);
    let destinations = vec![(receiver(&aside, &seen, keys).await?, json!({})); usize::try_from(groups)?];
    let route = |tenant| match (has_conditions, [format!("sink-{tenant}")]) {
        (true, to) => json!({ "topics": ["**"], "when": format!("tenant = {tenant}"), "destinations": to }),
        (false, to) => json!({ "topics": [format!("t{tenant}")], "destinations": to }),
    };
    let routes = (0..groups).map(route).collect();
    let program = Program::migrate_routes(&stage.options.program, database, &destinations, routes).await?;
    let fill = format!(
        "INSERT INTO outbox (topic, key, payload)
         SELECT 't' || tenant, 'k' || n % {keys}, jsonb_build_object('n', n, 'tenant', tenant, 'fill', repeat(md5(n::text), 14))
           FROM generate_series(1, {messages}) n, mod(n % {keys}, {groups}) tenant ORDER BY n"
    );
    let (mut fleet, spent) = start_with_backlog(stage, &program, database, &[fill]).await?;
    fleet.during(seen.complete(PATIENCE)).await?;
    let name = if has_conditions { Suite::Conditions.name() } else { "conditions-off" };
    let measured = Measured { threads: fleet.threads(), ..Measured::new(name, messages, seen.verdict()?) };
    end(measured, spent, &fleet, database).await
}
