//! Judges how fleets of up to eight workers tell an outage from bad messages.
//!
//! > Healthy messages pass bad ones. An outage meets only probes, costs no more attempts than with one worker, and ends
//! > for all messages within 15 seconds. One bad message follows its schedule, and opens no breaker. If its response
//! > describes the Destination, that schedule begins when another message is accepted.
//!
//! `QUEUEBOX_SEED=17` makes the tests of the module `full` run only that world.

mod fleet;

use std::{collections::HashSet, time::Duration};

use queuebox_core::message::State;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use tokio::time::{Instant, sleep, sleep_until};

use self::fleet::{Fleet, Setup};
use super::{
    SECOND,
    receivers::status,
    scaling::{pick, pods::Settings},
};
use crate::{
    judge::{Bar, Miss, demand_share, judge_seeds, judge_seeds_by},
    tiers::{Tier, in_tiers},
};

const BACKLOG: usize = 1_000;
const HEALTHY: usize = BACKLOG / 10;
/// A probe follows the last one after at least this time, once the pauses have stopped doubling.
const PROBE_PAUSE_MIN: Duration = Duration::from_secs(7);

fn demand(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

fn no_dead_letters(fleet: &Fleet) -> Result<(), String> {
    let dead = fleet.rows().iter().filter(|row| row.state == State::Dead).count();
    demand(dead == 0, || format!("{dead} dead letters"))
}

/// The places of the healthy messages in a backlog: in runs of equal length, anywhere behind some bad ones.
fn draw_healthy(rng: &mut StdRng) -> (usize, HashSet<usize>) {
    let (run, first) = (pick(rng, &[HEALTHY, HEALTHY, HEALTHY / 2, 10, 1]), pick(rng, &[0, 300]));
    let mut starts = Vec::from_iter((first..BACKLOG).step_by(run));
    starts.shuffle(rng);
    (run, starts[..HEALTHY / run].iter().flat_map(|start| *start..start + run).collect())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_mixed_backlog(seed: u64) -> Result<(), Miss> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let (setup, (run, healthy)) = (Setup::draw(rng), draw_healthy(rng));
    let keys = pick(rng, &[BACKLOG, BACKLOG, 200, 20]);
    let fleet = Fleet::start(setup).await;
    let began = Instant::now();
    fleet.insert((0..BACKLOG).map(|place| (place % keys, !healthy.contains(&place))));
    // A receiver that responds with 429 or 503 may have a rate limit. The workers find out slowly, above all with batches.
    let (least, seconds) = match (matches!(setup.status, 429 | 503), setup.settings.has_batch) {
        (false, _) => (HEALTHY, 60),
        (true, false) => (HEALTHY, 120),
        (true, true) => (HEALTHY * 4 / 5, 300),
    };
    let arrived = || fleet.rows().iter().filter(|row| row.state == State::Sent).count();
    while arrived() < least && began.elapsed() < seconds * SECOND {
        sleep(SECOND).await;
    }
    let world = format!("runs of {run} from {:?}, {keys} keys, {setup:?}", healthy.iter().min());
    println!("seed {seed}: {} arrived in {:?}: {world}", arrived(), began.elapsed());
    no_dead_letters(&fleet)?;
    demand_share(arrived() as f64 / least as f64, || {
        format!("{} healthy messages arrived in {:?}: {world}", arrived(), began.elapsed())
    })
}

#[derive(Debug, Clone, Copy)]
struct Outage {
    length: Duration,
    keys: usize,
    /// The messages at its beginning, and the time between further ones.
    backlog: usize,
    tick: Option<Duration>,
    has_rolling_update: bool,
}

#[derive(Debug)]
struct Cost {
    /// Of the message that has used the most.
    attempts: i32,
    /// From the end of the outage until each key has had a delivery.
    recovery: Duration,
    requests: usize,
    requests_of_last_minute: usize,
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run_outage(setup: Setup, outage: Outage) -> Result<Cost, String> {
    let mut fleet = Fleet::start(setup).await;
    let (began, mut inserted) = (Instant::now(), outage.backlog);
    let (end, mut rolls_at) = (began + outage.length, outage.has_rolling_update.then_some(began + 20 * SECOND));
    fleet.log().is_down = true;
    fleet.insert((0..outage.backlog).map(|number| (number % outage.keys, false)));
    while Instant::now() < end {
        if rolls_at.take_if(|at| *at <= Instant::now()).is_some() {
            fleet.roll().await;
        }
        if outage.tick.is_some() {
            fleet.insert([(inserted % outage.keys, false)].into_iter());
            inserted += 1;
        }
        sleep_until(end.min(Instant::now() + outage.tick.unwrap_or(SECOND))).await;
    }
    let is_reported = fleet.states().iter().any(|it| it.breaker > 0 || it.flow.held_groups > 0 || it.failing.is_some());
    demand(is_reported, || "no worker reports the outage".to_owned())?;
    let attempts = fleet.rows().iter().map(|row| row.attempt).max().unwrap();
    fleet.log().is_down = false;
    sleep(90 * SECOND).await;

    no_dead_letters(&fleet)?;
    let (rows, log) = (fleet.rows(), fleet.log());
    let sent = rows.iter().filter(|row| row.state == State::Sent).count();
    demand(rows.len() == inserted && sent > 0, || format!("{} of {inserted} rows, {sent} sent", rows.len()))?;
    demand(fleet.states().iter().all(|it| it.breaker == 0), || "a breaker is still open".to_owned())?;
    let (accepted, refused): (Vec<_>, Vec<_>) = log.requests.iter().partition(|it| it.is_accepted);
    let mut waiting: HashSet<&str> = rows.iter().filter_map(|row| row.key.as_deref()).collect();
    let last = accepted.iter().find(|request| {
        waiting.retain(|key| !request.keys.iter().any(|it| it == key));
        waiting.is_empty()
    });
    Ok(Cost {
        attempts,
        recovery: last.map_or(Duration::MAX, |it| it.at - end),
        requests: refused.len(),
        requests_of_last_minute: refused.iter().filter(|it| it.at + 60 * SECOND > end).count(),
    })
}

fn judge_outage(seed: u64) -> Result<(), String> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let (setup, keys) = (Setup::draw(rng), pick(rng, &[2, 3, 8, 16, 30, 200]));
    let (backlog, tick) = pick(rng, &[(keys, None), (keys * 2, None), (0, Some(SECOND)), (0, Some(SECOND / 3))]);
    let length = pick(rng, &[18, 46, 180, 400]) * SECOND;
    let outage = Outage { length, keys, backlog, tick, has_rolling_update: length > 60 * SECOND && rng.random() };
    let judge = || {
        let cost = run_outage(setup, outage)?;
        println!("seed {seed}: {cost:?}: {outage:?}, {setup:?}");
        demand(cost.recovery <= 15 * SECOND, || format!("the last key went on after {:.1?}", cost.recovery))?;
        // Each worker has a breaker for each tenant.
        let probes = setup.workers * setup.tenants.min(9) * (60 * SECOND).div_duration_f64(PROBE_PAUSE_MIN) as usize;
        demand(length < 180 * SECOND || cost.requests_of_last_minute <= probes, || format!("{cost:?}"))?;
        // The failures of a batch use no attempts. So one worker whose few keys share a batch can be luckier than any fleet.
        let settings = Settings { has_batch: setup.settings.has_batch && keys >= 10, ..setup.settings };
        let alone = run_outage(Setup { workers: 1, settings, ..setup }, outage)?;
        demand(cost.attempts <= alone.attempts + 1, || format!("{cost:?}, but {alone:?} with one worker"))?;
        let most = alone.requests * setup.workers + 10 * setup.workers;
        demand(setup.settings.has_batch || cost.requests <= most, || format!("{cost:?}, but {alone:?} with one worker"))
    };
    judge().map_err(|broken| format!("{broken}: {outage:?}, {setup:?}"))
}

/// All back-offs of a message together take about an hour.
fn outage_of_ninety_minutes_makes_no_dead_letter(tier: Tier) {
    let fleets: &[_] = match tier {
        Tier::Quick => &[(1, 1, false)],
        Tier::Thorough => &[(2, 1, true), (2, 3, true)],
        Tier::Full => &[(6, 1, false)],
    };
    for &(workers, tenants, has_group_by) in fleets {
        let drawn = Setup::draw(&mut StdRng::seed_from_u64(1));
        let setup =
            Setup { workers, tenants, status: 503, settings: Settings { has_group_by, ..drawn.settings }, ..drawn };
        let outage = Outage { length: 90 * 60 * SECOND, keys: 12, backlog: 36, tick: None, has_rolling_update: false };
        let cost = run_outage(setup, outage).unwrap();
        assert!(cost.recovery <= 15 * SECOND, "{cost:?}");
    }
}

/// Too few messages fail to open a breaker. Other keys have had messages until the outage begins.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_quiet_outage(seed: u64) -> Result<(), String> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let setup = Setup { status: pick(rng, &[401, 404, 404, 429, 502, 503]), ..Setup::draw(rng) };
    let (keys, has_rolling_update) = (pick(rng, &[1, 1, 12]), rng.random_bool(0.3));
    let world = format!("{keys} keys, rolling update: {has_rolling_update}, {setup:?}");
    let mut fleet = Fleet::start(setup).await;
    fleet.insert((100..200).map(|key| (key, false)));
    while fleet.rows().iter().filter(|row| row.state == State::Sent).count() < 100 {
        sleep(SECOND / 20).await;
    }
    fleet.log().is_down = true;
    fleet.insert((0..keys * 4).map(|number| (number % keys, false)));
    sleep(60 * SECOND).await;
    if has_rolling_update {
        fleet.roll().await;
    }
    sleep(240 * SECOND).await;
    let attempts = fleet.rows().iter().map(|row| row.attempt).max().unwrap();
    demand(attempts <= 1, || format!("a message has used {attempts} attempts: {world}"))?;
    let last_minute = fleet.log().requests.iter().filter(|it| it.at.elapsed() < 60 * SECOND).count();
    let most = keys.max(setup.workers) * if setup.settings.has_batch { 36 } else { 9 };
    demand(last_minute <= most, || format!("{last_minute} requests in a minute: {world}"))?;
    fleet.log().is_down = false;
    sleep(20 * SECOND).await;
    demand(fleet.rows().iter().all(|row| row.state == State::Sent), || format!("messages still wait: {world}"))
}

/// The bad message comes alone, or next to healthy ones, or during an outage that ends after a minute.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge_bad_message(seed: u64) -> Result<(), String> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let (setup, tick, has_outage) = (Setup::draw(rng), pick(rng, &[None, Some(2), Some(45)]), rng.random_bool(0.5));
    let world = format!("a message each {tick:?} s, outage: {has_outage}, {setup:?}");
    let fleet = Fleet::start(setup).await;
    if has_outage {
        fleet.log().is_down = true;
        fleet.insert((1..6).map(|key| (key, false)));
        sleep(5 * SECOND).await;
    }
    fleet.insert([(0, true)].into_iter());
    if has_outage {
        sleep(55 * SECOND).await;
        fleet.log().is_down = false;
        sleep(35 * SECOND).await;
    }
    let bad_row = || fleet.rows().into_iter().find(|row| row.state != State::Sent && row.attempt > 0);
    let (began, before) = (Instant::now(), bad_row().map_or(0, |row| row.attempt));
    for second in 1..=1_100 {
        if tick.is_some_and(|tick| second % tick == 0) {
            fleet.insert([(second, false)].into_iter());
        }
        sleep(SECOND).await;
        let is_held = fleet.states().iter().any(|it| it.breaker > 0 || it.held_because.is_some());
        demand(!is_held, || format!("a breaker is shown as open in second {second}: {world}"))?;
    }
    let log = fleet.log();
    let tries = log.requests.iter().filter(|it| !it.is_accepted && it.keys.len() == 1 && it.at >= began).count();
    let attempts = bad_row().map_or(0, |row| row.attempt);
    // A request may have been under way at the beginning.
    let uncounted = tries as i32 - (attempts - before);
    let waits_for_another = status(setup.status).1.is_err_and(|it| it.describes_destination) && !has_outage;
    let is_right = match tick.filter(|_| waits_for_another) {
        None if waits_for_another => attempts == 1,
        None => (-1..=0).contains(&uncounted) && (10..=11).contains(&attempts),
        // It is tried every two seconds at most, until its worker has heard of the first success.
        Some(tick) => (-1..=(tick as i32 + 10) / 2).contains(&uncounted) && (10..=11).contains(&attempts),
    };
    demand(is_right, || format!("{tries} tries took it from {before} to {attempts} attempts: {world}"))
}

fn healthy_tenth_of_a_backlog_arrives_within_a_minute(tier: Tier) {
    judge_seeds_by(Bar { percentile: 90, floor: 50 }, tier, 100, judge_mixed_backlog);
}

fn outage_ends_for_all_workers(tier: Tier) {
    judge_seeds(tier, 50, judge_outage);
}

fn outage_that_few_messages_meet_uses_no_attempts(tier: Tier) {
    judge_seeds(tier, 30, judge_quiet_outage);
}

fn one_bad_message_follows_its_schedule(tier: Tier) {
    judge_seeds(tier, 16, judge_bad_message);
}

in_tiers!(
    all: healthy_tenth_of_a_backlog_arrives_within_a_minute,
    outage_ends_for_all_workers,
    outage_that_few_messages_meet_uses_no_attempts,
    one_bad_message_follows_its_schedule,
    outage_of_ninety_minutes_makes_no_dead_letter,
);
