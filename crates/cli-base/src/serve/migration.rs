//! The migration of a worker. It runs as a task of its own, so that the worker can serve while it waits for others.

use std::{sync::Arc, time::Duration};

use queuebox_core::{
    Fault, FaultCode,
    ports::{Store, schema::MigrateOptions},
    retry::Backoff,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use crate::migrate::migrate_and_report;

/// How long a start waits for a migration that nothing blocks, if the tables are usable without it.
const UPGRADE_PATIENCE: Duration = Duration::from_secs(5);
/// The same for tables that only become usable on the way, such as new ones.
const CREATION_PATIENCE: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The pause between two looks at a migration that a user must run.
const USER_PAUSE: Duration = Duration::from_secs(10);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(300));

/// How far a migration is.
#[derive(Debug, Clone)]
pub enum MigrationState {
    Running,
    WaitingFor(String),
    Failed(Fault),
    Done,
}

impl MigrationState {
    /// For users. `None` once it is done.
    pub fn describe(&self) -> Option<String> {
        match self {
            Self::Running => Some("the migration is running, or waits for its turn".to_owned()),
            Self::WaitingFor(blocker) => Some(format!("the migration waits for {blocker}")),
            Self::Failed(fault) => Some(format!("the migration failed: {}", fault.detail)),
            Self::Done => None,
        }
    }
}

/// A migration that has outlasted the start. It ends when it is dropped, and the next start continues it.
pub(super) struct Migration {
    pub state: watch::Receiver<MigrationState>,
    _task: AbortOnDropHandle<()>,
}

impl Migration {
    /// Waits for its end, for a Relay that needs the newest tables.
    pub async fn finish(&mut self, report: impl Fn(&str)) -> Result<(), Fault> {
        let has_ended = |state: &MigrationState| {
            state.describe().iter().for_each(|step| report(step));
            matches!(state, MigrationState::Done | MigrationState::Failed(_))
        };
        match self.state.wait_for(has_ended).await.as_deref() {
            Ok(MigrationState::Failed(fault)) => Err(fault.clone()),
            _ => Ok(()),
        }
    }
}

/// Migrates until the tables are up to date, or until they are usable and the rest would keep the worker waiting.
pub(super) async fn start(store: &Arc<dyn Store>, report: impl Fn(&str)) -> Result<Option<Migration>, Fault> {
    let patience = if store.check().await.is_ok() { UPGRADE_PATIENCE } else { CREATION_PATIENCE };
    let (begun, (sender, mut state)) = (Instant::now(), watch::channel(MigrationState::Running));
    let task = AbortOnDropHandle::new(queuebox_supervisor::spawn("migration", || true, run(store.clone(), sender)));
    loop {
        let has_ended = matches!(timeout(LOOK_EVERY, state.changed()).await, Ok(Err(_)));
        let now = state.borrow_and_update().clone();
        let is_slow = match now {
            MigrationState::Done => return Ok(None),
            MigrationState::Failed(fault) => return Err(fault),
            _ if has_ended => return Err(Fault::transient("migrations", "the migration ended unexpectedly")),
            MigrationState::WaitingFor(_) => true,
            MigrationState::Running => begun.elapsed() >= patience,
        };
        report(&now.describe().unwrap_or_default());
        // On SQLite, the migration has the only connection that writes.
        if is_slow && store.kind() != "sqlite" && store.check().await.is_ok() {
            return Ok(Some(Migration { state, _task: task }));
        }
    }
}

async fn run(store: Arc<dyn Store>, state: watch::Sender<MigrationState>) {
    let (mut backoff, mut is_logged) = (BACKOFF, false);
    let options = MigrateOptions { is_automatic: true, ..MigrateOptions::default() };
    loop {
        let report = |blocker: Option<String>| {
            state.send_replace(blocker.map_or(MigrationState::Running, MigrationState::WaitingFor));
        };
        let fault = match migrate_and_report(&*store, options, report).await {
            Ok(done) => {
                done.applied.iter().for_each(|name| tracing::info!("applied migration {name}"));
                if store.version().is_some_and(|known| known < done.to) {
                    // If this fails, the store notices the migration with its next look for hazards.
                    store.check().await.ok();
                }
                state.send_replace(MigrationState::Done);
                return;
            }
            Err(fault) if fault.code == FaultCode::NeedsUser => {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!("the migration waits for {}", fault.detail);
                }
                state.send_replace(MigrationState::WaitingFor(fault.detail));
                sleep(USER_PAUSE).await;
                continue;
            }
            Err(fault) => fault,
        };
        state.send_replace(MigrationState::Failed(fault.clone()));
        sleep(backoff.pause()).await;
        // A start that is still waiting has reported the failure by now, and ended this task.
        tracing::warn!("cannot migrate, retrying: {}", fault.detail);
    }
}
