//! Users of `HoldKey`: they replay most dead letters, and discard some. The oracle then finds any message that overtook a replay.

use std::{sync::Arc, time::Duration};

use queuebox_core::{Uuid, message::State};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{Situation, World, short};
use crate::database::Row;

/// A dead letter that a receiver has refused.
pub fn is_refused(row: &Row) -> bool {
    row.state == State::Dead && row.error.as_ref().is_some_and(|error| error.starts_with("refused:"))
}

/// Runs until it is dropped.
pub async fn repair(world: Arc<World>) {
    let mut rng = StdRng::seed_from_u64(world.plan.seed ^ 0x401d);
    loop {
        // Mostly while the key is still being read, and sometimes later than a watchdog would wait.
        let pause_ms = if rng.random_bool(0.01) { 20_000 } else { rng.random_range(1..300) };
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        let now = world.database.now();
        let mut tables = world.database.lock();
        let dead: Vec<Uuid> = tables.rows.values().filter(|row| is_refused(row)).map(|row| row.id).collect();
        let Some(&id) = dead.choose(&mut rng) else { continue };
        // The oracle counts the children of a parent.
        let discards = rng.random_bool(0.2) && tables.find(id).is_some_and(|row| row.parent_id.is_none());
        if discards {
            world.deleted.lock().unwrap().extend(tables.remove(id));
        } else if let Some(row) = tables.find(id) {
            // A manual `UPDATE` may leave the time as it is. No scan for due rows shows the row then.
            let is_manual = world.plan.weather.old_snapshot && rng.random_bool(0.3);
            row.scheduled_at = if is_manual { row.scheduled_at } else { now };
            (row.state, row.attempt, row.crashes, row.error) = (State::Pending, 0, 0, None);
            let dead = row.clone();
            let is_behind = |row: &Row| {
                (&row.key, &row.destination) == (&dead.key, &dead.destination) && row.sequence > dead.sequence
            };
            world.note(Situation::HeldKey, dead.key.is_some() && tables.rows.values().any(is_behind));
        }
        drop(tables);
        world.trace(|| format!("dead letter {} is {}", short(id), if discards { "discarded" } else { "replayed" }));
    }
}
