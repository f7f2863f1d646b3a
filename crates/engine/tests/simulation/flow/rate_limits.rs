//! Judges 1 to 12 workers behind one rate limit of 2 to 1,000 requests a second.
//!
//! > After a minute, they send at most 1.5 requests for each accepted one in the median world, and 3 in the worst. The
//! > receiver gets at least 70 % of what it can take, and a refusal uses only the first attempt of a message.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use queuebox_core::{Uuid, message::State};
use queuebox_engine::config::RelayConfig;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use super::{
    Relay, SECOND,
    receivers::{Receiver, rate_limited, status, token_bucket},
    scaling::pick,
    start_workers, template,
};
use crate::{
    judge::{Bar, Miss, demand_share, judge_seeds_by},
    tiers::{Tier, in_tiers},
    worker::database,
};

const LEARNING_SECONDS: u32 = 60;

#[derive(Debug, Clone, Copy)]
struct World {
    seed: u64,
    workers: usize,
    per_second: u32,
    /// That of a token bucket. Without one, the receiver counts the requests of each second.
    burst: Option<u32>,
    status: u16,
    /// The messages belong to one tenant of a Destination with `groupBy`.
    has_group: bool,
    response_time: Duration,
    /// So many messages are inserted at once, after which no new ones come for a while.
    import: usize,
}

impl World {
    fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let per_second = pick(rng, &[2, 2, 3, 3, 5, 5, 10, 10, 20, 20, 50, 100, 300, 1_000]);
        Self {
            seed,
            workers: pick(rng, &[1, 2, 3, 4, 6, 8, 12, 12]),
            per_second,
            burst: pick(rng, &[None, Some(per_second / 5), Some(per_second), Some(per_second * 10)])
                .map(|it| it.max(5)),
            status: pick(rng, &[429, 429, 503]),
            has_group: rng.random_bool(0.25),
            response_time: Duration::from_millis(pick(rng, &[2, 10, 50, 200])).min(10 * SECOND / per_second),
            import: pick(rng, &[0, 3_000]),
        }
    }
}

impl Relay {
    async fn behind_limit(world: World) -> Self {
        let (success, refusal) = ((world.response_time, Ok(())), (world.response_time, status(world.status).1));
        let receiver = Arc::new(match world.burst {
            Some(burst) => Receiver::new(token_bucket(world.per_second, burst, success, refusal)),
            None => Receiver::new(rate_limited(world.per_second, success, refusal)),
        });
        let database = database();
        // The number of a line is the seed of its delays, and of its worker.
        database.lines.store(world.seed * 100, Ordering::SeqCst);
        let group_by = template("{{ topic }}").filter(|_| world.has_group);
        let change = |relay: &mut RelayConfig| {
            relay.destinations.get_mut("east").unwrap().settings.group_by.clone_from(&group_by);
        };
        let workers = start_workers(&database, (world.workers, 4_000), receiver.clone(), change).await;
        Self { database, receiver, workers }
    }

    /// Keeps a backlog for this time. Returns the attempts that each message has used, and the number of deliveries.
    async fn keep_busy(&self, backlog: usize, seconds: u32) -> (HashMap<Uuid, i32>, usize) {
        let (mut attempts, mut delivered) = (HashMap::new(), 0);
        for _ in 0..seconds {
            self.insert("all", backlog.saturating_sub(self.count(State::Pending)));
            sleep(SECOND).await;
            delivered += self.count(State::Sent);
            let mut tables = self.database.lock();
            attempts.extend(tables.rows.values().filter(|row| row.attempt > 0).map(|row| (row.id, row.attempt)));
            tables.rows.retain(|_, row| row.state != State::Sent);
        }
        (attempts, delivered)
    }
}

/// `most` is the number of requests for each accepted one.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge(world: World, most: f64) -> Result<(), Miss> {
    let relay = Relay::behind_limit(world).await;
    relay.insert("all", world.import);
    let backlog = 300 + 4 * world.per_second as usize;
    let (before, _) = relay.keep_busy(backlog, LEARNING_SECONDS).await;
    relay.receiver.take_requests();
    // Chance needs longer to even out in few requests.
    let seconds = (2_400 / world.per_second).clamp(12, 180);
    let (after, delivered) = relay.keep_busy(backlog, seconds).await;

    let requests = relay.receiver.take_requests().len() as f64 / delivered as f64;
    let used = delivered as f64 / f64::from(world.per_second * seconds);
    let result = format!("{requests:.2} requests for each accepted one, {used:.2} of the limit: {world:?}");
    println!("{result}");
    if after.iter().any(|(id, attempts)| *attempts > before.get(id).copied().unwrap_or(1)) {
        return Err(format!("refusals have used attempts: {result}").into());
    }
    if used < 0.7 {
        return Err(result.into());
    }
    demand_share(most / requests, || result)
}

fn workers_share_a_rate_limit(tier: Tier) {
    judge_seeds_by(Bar { percentile: 50, floor: 50 }, tier, 75, |seed| judge(World::generate(seed), 1.5));
}

fn one_worker_wastes_little(tier: Tier) {
    let alone = |seed| World { workers: 1, ..World::generate(seed) };
    judge_seeds_by(Bar { percentile: 75, floor: 85 }, tier, 25, |seed| judge(alone(seed), 1.3));
}

in_tiers!(all: workers_share_a_rate_limit, one_worker_wastes_little);
