//! One pull worker of the Rust client library, whose handlers do nothing.

use std::time::Duration;

use anyhow::ensure;
use queuebox_inbox::{InboxWorker, Message, PgTx};
use queuebox_sql_client::postgres_options;
use sqlx::{AssertSqlSafe, Executor, postgres::PgPoolOptions};

use super::{PATIENCE, Spent, Stage, Suite};
use crate::{
    database::Database,
    relay::{Plan, SOURCE, Wish},
    report::Measured,
    sink::Seen,
};

const HANDLERS: u32 = 16;

pub async fn pull(stage: &Stage<'_>, suite: Suite, database: &Database) -> anyhow::Result<Measured> {
    database.require_postgres()?;
    Plan::new(&Wish { database: database.url.clone(), ..Wish::default() })?.migrate().await?;
    let (count, keys) = (stage.options.messages_few.min(stage.options.messages), stage.options.keys);
    let is_hot = if suite == Suite::PullHot { "n % 10 > 0" } else { "false" };
    let fill = format!(
        "INSERT INTO inbox (source, idempotency_key, aggregate_id, consumption, scheduled_at, payload) \
         SELECT '{SOURCE}', n, CASE WHEN {is_hot} THEN 'hot' ELSE 'k' || n % {keys} END, 'pull', \
                now() - ({count} - n) * interval '1 microsecond', jsonb_build_object('n', n, 'fill', repeat(md5(n::text), 14)) \
           FROM generate_series(1, {count}) n"
    );
    let pool =
        PgPoolOptions::new().max_connections(HANDLERS + 1).connect_with(postgres_options(&database.url)?).await?;
    pool.execute(AssertSqlSafe(fill)).await?;
    pool.execute("VACUUM ANALYZE inbox").await?;

    let seen = Seen::new(count, false);
    let handled = seen.clone();
    let handle = move |message: Message, _: PgTx| {
        handled.take(message.aggregate_id, message.idempotency_key.parse().unwrap_or_default());
        std::future::ready(Ok(()))
    };
    let spent = Spent::begin(database).await?;
    let worker = InboxWorker::new(pool.clone(), SOURCE).max_concurrency(HANDLERS as usize);
    Box::pin(worker.run(handle, seen.complete(PATIENCE))).await?;
    pool.close().await;
    let measured = spent.end(Measured::new(suite.name(), count, seen.verdict()?), database, Duration::ZERO).await?;
    let left = database.count("SELECT count(*) FROM inbox WHERE state <> 'processed'").await?;
    ensure!(left == 0, "{left} messages were handled but not marked as processed");
    Ok(measured)
}
