//! Runs migrations for `queuebox migrate` and for a starting worker.

use std::time::Duration;

use queuebox_core::{
    Fault,
    ports::{
        Store,
        blocker::Waiter,
        schema::{MigrateOptions, Migrated},
    },
};

/// Migrates. Meanwhile it logs what the migration waits for, and passes that to `report`.
pub async fn migrate_and_report(
    store: &dyn Store,
    options: MigrateOptions,
    report: impl Fn(Option<String>),
) -> Result<Migrated, Fault> {
    const ASK_EVERY: Duration = Duration::from_secs(2);
    const LOG_EVERY: Duration = Duration::from_secs(60);
    let watching = async {
        let mut logged_at: Option<tokio::time::Instant> = None;
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            let blocker = store.blocker(Waiter::Migration).await.map(|blocker| blocker.to_string());
            if let Some(blocker) = blocker.as_ref().filter(|_| logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY)) {
                tracing::warn!("the migration waits for {blocker}");
                logged_at = Some(tokio::time::Instant::now());
            }
            report(blocker);
        }
    };
    tokio::select! {
        done = store.migrate(options) => done,
        never = watching => never,
    }
}
