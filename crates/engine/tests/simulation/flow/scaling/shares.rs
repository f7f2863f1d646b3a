//! Several workers under one limit, while the work moves and workers come and go.
//!
//! > A backlog gets 0.8 of the limit within 30 seconds, whichever workers have its keys, and never more than the limit.

use std::time::Duration;

use queuebox_core::message::State;
use queuebox_engine::config::{OutboxSettings, Rate};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::{Instant, sleep};

use super::{
    pick,
    pods::{Pods, Settings},
};
use crate::{
    database::Row,
    faults::Weather,
    flow::{Relay, SECOND, defaults, message, receivers::HANG},
    judge::{Bar, Miss, demand_share, judge_seeds_by},
    tiers::{Tier, in_tiers},
};

/// The keys of the light traffic have numbers from here on.
const FIRST_LIGHT_KEY: usize = 1_000_000;

/// At two requests a second, each light message moves a large share between workers, and a moving share is unused. Such
/// worlds get 0.9 of the limit on average, but about one in eight falls below the promise.
const BAR: Bar = Bar { percentile: 95, floor: 85 };

#[derive(Debug, Clone, Copy)]
enum Event {
    /// The backlog ends, and other keys get one.
    WorkMoves,
    WorkerJoins,
    WorkerLeaves,
    WorkerCrashes,
}

#[derive(Debug)]
struct World {
    workers: usize,
    busy_keys: usize,
    /// Messages with a key each, as a fraction of the limit.
    light_traffic: f64,
    loses_statements: bool,
    events: [Event; 3],
    settings: Settings,
}

impl World {
    fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut settings = Settings::draw(rng);
        let mut busy_keys = pick(rng, &[1, 1, 3, 40]);
        if seed % 4 == 3 {
            // An endpoint gets only a sixteenth of the permits, and a batch joins the keys into fewer requests.
            settings = Settings {
                max_in_flight: 23,
                response_time: SECOND,
                has_endpoints: false,
                has_batch: false,
                ..settings
            };
            busy_keys = 23;
        } else {
            let per_second: u32 = pick(rng, &[2, 12, 40]);
            settings.rate =
                Some(Rate { per_second: per_second.into(), burst: pick(rng, &[1, per_second, per_second]) });
        }
        let mut event =
            || pick(rng, &[Event::WorkMoves, Event::WorkerJoins, Event::WorkerLeaves, Event::WorkerCrashes]);
        Self {
            events: [Event::WorkMoves, event(), event()],
            workers: rng.random_range(3..=8),
            busy_keys,
            light_traffic: pick(rng, &[0.0, 0.05, 0.2]),
            loses_statements: rng.random_bool(0.3),
            settings,
        }
    }

    /// The requests a second that the limit allows.
    fn limit(&self) -> f64 {
        let by_max_in_flight = f64::from(self.settings.max_in_flight) / self.settings.response_time.as_secs_f64();
        self.settings.rate.map_or(by_max_in_flight, |rate| rate.per_second)
    }
}

struct Run<'a> {
    world: &'a World,
    pods: Pods,
    rng: StdRng,
    first_busy_key: usize,
    next_light_key: usize,
}

impl Run<'_> {
    async fn apply(&mut self, event: Event) {
        let workers = self.pods.workers.len();
        match event {
            Event::WorkMoves => {
                self.pods.database.lock().rows.retain(|_, row| row.state != State::Pending);
                self.first_busy_key = self.rng.random_range(0..FIRST_LIGHT_KEY / 2);
            }
            Event::WorkerJoins => self.pods.scale_to(workers + 1),
            Event::WorkerLeaves => self.pods.scale_to(workers - 1),
            Event::WorkerCrashes => {
                self.pods.workers.remove(self.rng.random_range(0..workers)).abort();
                self.run_for(OutboxSettings::default().lease).await;
            }
        }
    }

    /// Keeps the busy keys supplied, and returns the requests a second.
    async fn run_for(&mut self, time: Duration) -> f64 {
        let before = self.pods.receiver.lock().unwrap().arrivals.len();
        let supply = (self.world.limit() * time.as_secs_f64() * 2.5) as usize;
        self.pods.insert((0..supply).map(|number| self.first_busy_key + number % self.world.busy_keys));
        for _ in 0..time.as_secs() * 20 {
            if self.rng.random_bool(self.world.limit() * self.world.light_traffic / 20.0) {
                self.pods.insert([self.next_light_key]);
                self.next_light_key += 1;
            }
            sleep(SECOND / 20).await;
        }
        (self.pods.receiver.lock().unwrap().arrivals.len() - before) as f64 / time.as_secs_f64()
    }

    fn longest_wait_of_light_traffic(&self) -> Duration {
        let is_light = |key: &str| key.trim_end_matches("-order").parse::<usize>().unwrap() >= FIRST_LIGHT_KEY;
        self.pods.waiting().into_iter().filter(|(_, key)| is_light(key)).map(|(wait, _)| wait).max().unwrap_or_default()
    }
}

/// The smallest burst with which a token bucket of this rate would have let all requests pass.
fn needed_burst(arrivals: &[Instant], per_second: f64) -> f64 {
    let levels = arrivals.windows(2).scan(1.0, |level: &mut f64, pair| {
        *level = (*level - (pair[1] - pair[0]).as_secs_f64() * per_second).max(0.0) + 1.0;
        Some(*level)
    });
    levels.fold(1.0, f64::max)
}

fn most_in_flight(arrivals: &[Instant], response_time: Duration) -> usize {
    let at_end_of = |first: usize| arrivals[first..].partition_point(|at| *at < arrivals[first] + response_time);
    (0..arrivals.len()).map(at_end_of).max().unwrap()
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge(seed: u64) -> Result<(), Miss> {
    let world = &World::generate(seed);
    let require = |holds: bool, what: String| if holds { Ok(()) } else { Err(format!("{what}: {world:?}")) };
    let lost = if world.loses_statements { 0.01 } else { 0.0 };
    let mut pods = Pods::new(world.settings, Weather { lost_request: lost, lost_reply: lost, ..Weather::CALM });
    pods.scale_to(world.workers);
    sleep(10 * SECOND).await;
    let mut run =
        Run { world, pods, rng: StdRng::seed_from_u64(seed), first_busy_key: 0, next_light_key: FIRST_LIGHT_KEY };
    let mut most_workers = world.workers;
    let mut least_share = f64::MAX;
    for event in world.events {
        run.apply(event).await;
        most_workers = most_workers.max(run.pods.workers.len());
        run.run_for(20 * SECOND).await;
        least_share = least_share.min(run.run_for(20 * SECOND).await / world.limit());
        // A single worker would let a message wait for one turn of each busy key too.
        let turns = SECOND.mul_f64(world.busy_keys as f64 / world.limit());
        let wait = run.longest_wait_of_light_traffic();
        require(wait < 10 * SECOND + 3 * turns, format!("another message has waited for {wait:?} after {event:?}"))?;
    }
    let arrivals = &run.pods.receiver.lock().unwrap().arrivals;
    let in_flight = most_in_flight(arrivals, world.settings.response_time);
    require(in_flight <= world.settings.max_in_flight as usize, format!("{in_flight} requests at a time"))?;
    if let Some(rate) = world.settings.rate {
        // Each worker has a burst of at least 1.
        let burst = needed_burst(arrivals, rate.per_second);
        require(burst <= f64::from(rate.burst.max(most_workers as u32)) + 1e-3, format!("a burst of {burst:.1}"))?;
    }
    demand_share(least_share / 0.8, || format!("{least_share:.2} of the limit: {world:?}"))
}

fn shares_follow_the_work_and_stay_within_the_limit(tier: Tier) {
    judge_seeds_by(BAR, tier, 50, judge);
}

in_tiers!(all: shares_follow_the_work_and_stay_within_the_limit);

#[tokio::test(start_paused = true)]
async fn a_message_that_hangs_keeps_only_its_own_permit_from_a_busy_worker() {
    let relay =
        Relay::start(4, defaults, |request| if request.tenant == "hangs" { HANG } else { (SECOND, Ok(())) }).await;
    let database = &relay.database;
    // The keys of one lane belong to one worker.
    let in_lane = |lane: u8, tenant: &'static str| {
        std::iter::repeat_with(move || message(database, tenant.to_owned()))
            .filter(move |row| database.lane(row) == lane)
    };
    let keys: Vec<_> = in_lane(0, "busy").take(100).map(|row| row.key).collect();
    let backlog = keys.into_iter().cycle().take(4_000).map(|key| Row { key, ..message(database, "busy".to_owned()) });
    let hanging = [15, 31, 47, 63].into_iter().flat_map(|lane| in_lane(lane, "hangs").take(1));
    database.commit(hanging.chain(backlog).collect());
    // The first time-outs come after 30 seconds.
    sleep(35 * SECOND).await;
    let before = relay.count(State::Sent);
    sleep(20 * SECOND).await;
    let share = (relay.count(State::Sent) - before) as f64 / 20.0 / 64.0;
    assert!(share >= 0.8, "{share:.2} of the limit");
}

#[tokio::test(start_paused = true)]
async fn more_workers_than_max_in_flight_are_reported() {
    let settings = Settings { max_in_flight: 2, ..Settings::draw(&mut StdRng::seed_from_u64(0)) };
    assert_limit_of_two_is_reported(settings, "maxInFlight").await;
}

#[tokio::test(start_paused = true)]
async fn more_workers_than_the_burst_are_reported() {
    let rate = Some(Rate { per_second: 2.0, burst: 2 });
    assert_limit_of_two_is_reported(Settings { rate, ..Settings::draw(&mut StdRng::seed_from_u64(0)) }, "burst").await;
}

async fn assert_limit_of_two_is_reported(settings: Settings, field: &str) {
    let mut pods = Pods::new(settings, Weather::CALM);
    let expected = format!("limits.{field} is 2, but the receiver gets up to 4 requests");
    for (workers, is_exceeded) in [(2, false), (4, true), (2, false)] {
        pods.scale_to(workers);
        sleep(15 * SECOND).await;
        let limits = pods.workers[0].state().lease.exceeded_limits;
        assert_eq!(limits.len(), usize::from(is_exceeded), "{workers} workers");
        assert!(limits.iter().all(|it| it.detail.contains(&expected)), "{limits:?}");
    }
}
