//! Each lookup of an endpoint takes seconds, while users cancel messages or pause the destination.
//!
//! > Nothing leaves later than two seconds after such a change, and all other messages arrive without a failed attempt.

use std::collections::BTreeMap;

use queuebox_core::message::State;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IteratorRandom};
use tokio::time::{Instant, sleep};

use super::{Customers, SECOND, in_worlds, start_calm};
use crate::{
    database::Row,
    freshness::count,
    limits::row,
    tiers::{Tier, in_tiers},
};

/// Two seconds, and the time of a statement and a request.
const TAKES_EFFECT_US: i64 = 2_100_000;

fn a_slow_lookup_sends_nothing_that_was_stopped_meanwhile(tier: Tier) {
    in_worlds(tier.seeds(40), async |seed| {
        let (customers, rng) = (Customers::new(), &mut StdRng::seed_from_u64(seed));
        let database = &customers.database;
        customers.add(1, "a", "well", None);
        database.lock().endpoints.lookup_time = SECOND * rng.random_range(3..8);
        // The copies exist already, so no lookup of their tenant fills the cache. In some worlds they must be claimed.
        for _ in 0..30 {
            let key = Some(rng.random_range(0..12).to_string());
            let (destination, parent_id) = (Some("east/1".to_owned()), Some(uuid::Uuid::from_u128(rng.random())));
            let crashes = (seed % 2 == 1).into();
            database.commit(vec![Row { destination, parent_id, crashes, ..row(database, "a".to_owned(), key) }]);
        }
        let pause_begins = Instant::now() + 8 * SECOND;
        let paused_us = database.now() + 8_000_000 + TAKES_EFFECT_US..database.now() + 20_000_000;
        let _worker = start_calm(&customers, |_| {});
        let mut cancelled_at = BTreeMap::new();
        for _ in 0..8 {
            sleep(SECOND).await;
            let mut tables = database.lock();
            let open = tables.rows.values().filter(|row| matches!(row.state, State::Pending | State::Processing));
            let id = open.choose(rng).unwrap().id;
            tables.find(id).unwrap().state = State::Dead;
            cancelled_at.insert(id, database.now());
        }
        database.pauses.lock().unwrap().insert("east", (pause_begins, pause_begins + 12 * SECOND));
        sleep(150 * SECOND).await;
        assert_eq!(count(database, State::Sent), 22, "seed {seed}");
        for arrival in customers.arrivals.lock().unwrap().iter() {
            let is_late = cancelled_at.get(&arrival.row.id).is_some_and(|at| arrival.at_us > at + TAKES_EFFECT_US);
            assert!(!is_late && !paused_us.contains(&arrival.at_us), "seed {seed}: {:?}", arrival.row);
            assert_eq!(arrival.row.attempt, 0, "seed {seed}");
        }
    });
}

in_tiers! {
    all:
    a_slow_lookup_sends_nothing_that_was_stopped_meanwhile,
}
