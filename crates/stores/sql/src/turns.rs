//! While statements are rare they take turns, so that an idle worker needs one connection of its pool.
//!
//! Its timers fire together every few seconds. Without turns, that would keep a second connection open for ever.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::OwnedMutexGuard,
    time::{Instant, timeout},
};

/// Statements are rare after a period of this length with at most [`FEW`], until one has more.
const PERIOD: Duration = Duration::from_secs(2);
const FEW: u32 = 20;
/// Then a statement takes another connection, so a slow one holds up no other.
const WAIT_MAX: Duration = Duration::from_millis(25);

/// Held until the connection is free again.
pub type Turn = OwnedMutexGuard<()>;

struct Period {
    began: Instant,
    statements: u32,
    follows_quiet: bool,
}

pub struct Turns {
    period: Mutex<Period>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Turns {
    pub fn new() -> Self {
        let period = Period { began: Instant::now(), statements: 0, follows_quiet: false };
        Self { period: Mutex::new(period), turn: Arc::default() }
    }

    /// To be awaited before each use of a connection. `None` = go on without a turn.
    pub async fn take(&self) -> Option<Turn> {
        if !self.are_rare() {
            return None;
        }
        // Boxed, or the future of every statement would grow by it.
        Box::pin(timeout(WAIT_MAX, self.turn.clone().lock_owned())).await.ok()
    }

    fn are_rare(&self) -> bool {
        let mut period = self.period.lock();
        if period.began.elapsed() >= PERIOD {
            *period = Period { began: Instant::now(), statements: 0, follows_quiet: period.statements <= FEW };
        }
        period.statements = period.statements.saturating_add(1);
        period.follows_quiet && period.statements <= FEW
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_rare_statement_waits_for_a_short_one_but_not_for_a_slow_one() {
        let turns = Turns::new();
        sleep(PERIOD).await;
        let first = turns.take().await.unwrap();
        let ends = async {
            sleep(WAIT_MAX / 2).await;
            drop(first);
        };
        let (second, ()) = tokio::join!(turns.take(), ends);
        assert!(second.is_some());
        assert!(turns.take().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn frequent_statements_take_no_turns() {
        let turns = Turns::new();
        sleep(PERIOD).await;
        for _ in 0..FEW {
            assert!(turns.take().await.is_some());
        }
        assert!(turns.take().await.is_none());
        sleep(PERIOD).await;
        assert!(turns.take().await.is_none(), "the last period was busy");
        sleep(PERIOD).await;
        assert!(turns.take().await.is_some());
    }
}
