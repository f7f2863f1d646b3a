//! Fleets of up to eight workers that roll, scale and crash, next to slow receivers and rows that wait.
//!
//! > When a worker starts or stops as planned, a message waits at most a second longer, unless a request of its own lane
//! > is under way. With a slow database, it waits for the round trips of the hand-over, and is then found again. Nothing
//! > is repeated, and the order holds.
//!
//! "Longer" is measured against the longest wait in the same world before its first event.

mod costs;
mod peers;
mod pod;
mod rest;
mod run;
mod world;

use std::{collections::HashMap, ops::Range, time::Duration};

use queuebox_core::Lane;
use queuebox_engine::config::OutboxSettings;
use tokio::time::Instant;

use self::{
    peers::Attempt,
    run::{History, Message, run},
    world::{Event, Waiting, World},
};
use crate::{
    flow::SECOND,
    invariants::without_panics,
    judge::{Bar, Miss, demand_share, judge_seeds_by},
    tiers::{Tier, in_tiers},
};

const SEEDS: u64 = 60;
/// The round trips from a stop until the next owner has the lanes, next to its pause between two reads of the lanes.
const ROUND_TRIPS: u32 = 15;
/// An owner that still reads older rows spends every other poll on them, and a poll has up to this many statements.
const ROUND_TRIPS_OF_A_POLL: u32 = 5;
/// A lane that still recovers from a kill is taken over as after a crash, instead of being given to its next owner.
const ROUND_TRIPS_IN_RECOVERY: u32 = 10;
/// After the lease of a killed worker has ended, its lanes have this long to recover.
const RECOVERY: Duration = Duration::from_secs(3);

/// The time from which a message had no reason to wait. `previous` is the end of the request before it in its key.
fn free_since(message: &Message, first: &Attempt, previous: Option<Instant>, history: &History) -> Instant {
    let slow = history.attempts.iter().filter(|it| !it.is_healthy && it.lane == first.lane);
    let of_lane = slow.filter(|it| it.began <= first.began).map(|it| it.ends);
    // The broker's reader and the lanes of the inbox may have been those of the killed worker too.
    let kills = history.kills.iter().filter(|it| message.is_received || it.lanes.contains(first.lane));
    let of_kills = kills.filter(|it| it.at <= first.began).map(|it| it.at + OutboxSettings::default().lease + RECOVERY);
    of_lane.chain(of_kills).chain(previous).fold(message.sent_at, Instant::max)
}

/// The time for which a healthy message has waited without a reason.
struct Wait<'a> {
    message: &'a Message,
    lane: Lane,
    span: Range<Instant>,
}

impl Wait<'_> {
    fn length(&self) -> Duration {
        self.span.end.saturating_duration_since(self.span.start)
    }

    /// Lists what has happened to its lane, from a while before the wait.
    fn explain(&self, history: &History) -> String {
        let is_near = |at: Instant| at <= self.span.end && at + self.length() * 2 >= self.span.start;
        let moves = history.moves.iter().filter(|it| it.lane == self.lane);
        let attempts = history.attempts.iter().filter(|it| it.lane == self.lane);
        let attempts = attempts.filter(|it| !it.is_healthy || it.key == self.message.key);
        let mut events: Vec<(Instant, String)> = moves
            .map(|it| (it.at, format!("its lane goes to {:?}", it.owner)))
            .chain(attempts.map(|it| (it.began, format!("a request of key {} begins", it.key))))
            .chain(history.changes.iter().map(|at| (*at, "workers start or stop".to_owned())))
            .chain(history.kills.iter().map(|it| (it.at, "a worker is killed".to_owned())))
            .filter(|(at, _)| is_near(*at))
            .collect();
        events.sort();
        events.iter().map(|(at, what)| format!("\n  {:.2?} {what}", *at - history.began)).collect()
    }
}

/// Fails if a healthy message is missing or has overtaken another.
fn waits(history: &History) -> Result<Vec<Wait<'_>>, String> {
    let mut first_attempts = HashMap::new();
    for (place, attempt) in history.attempts.iter().enumerate() {
        first_attempts.entry(attempt.message).or_insert((place, attempt));
    }
    let mut last_of_key: HashMap<&str, (usize, &Attempt)> = HashMap::new();
    let mut waits = Vec::new();
    for message in &history.messages {
        let first = message.id.and_then(|id| first_attempts.get(&id));
        let &(place, first) = first.ok_or_else(|| format!("{} never arrived", describe(message, history)))?;
        let previous = last_of_key.insert(&message.key, (place, first));
        if previous.is_some_and(|(earlier, _)| earlier > place) {
            return Err(format!("{} has overtaken an earlier one", describe(message, history)));
        }
        let free_since = free_since(message, first, previous.map(|(_, it)| it.ends), history);
        waits.push(Wait { message, lane: first.lane, span: free_since..first.began });
    }
    Ok(waits)
}

fn describe(message: &Message, history: &History) -> String {
    format!("the message of key {} at {:.1?}", message.key, message.sent_at - history.began)
}

/// Only a kill may repeat a request that succeeds, or begin one while another of its key is under way.
fn judge_repeats(history: &History) -> Result<(), String> {
    let mut by_key: HashMap<(&str, bool), Vec<&Attempt>> = HashMap::new();
    for attempt in history.attempts.iter().filter(|it| it.succeeds) {
        let earlier = by_key.entry((&attempt.key, attempt.is_healthy)).or_default();
        let was_killed = |it: &Attempt| history.kills.iter().any(|kill| (it.began..attempt.began).contains(&kill.at));
        let clashes =
            |it: &Attempt| it.message == attempt.message || (it.began < attempt.began && attempt.began < it.ends);
        if earlier.iter().any(|it| clashes(it) && !was_killed(it)) {
            let at = attempt.began - history.began;
            return Err(format!("a request of key {} at {at:.1?} repeats or overlaps another", attempt.key));
        }
        earlier.push(attempt);
    }
    Ok(())
}

fn judge_history(world: &World, history: &History) -> Result<(), Miss> {
    if let Some(breach) = history.breaches.first() {
        return Err(breach.clone().into());
    }
    judge_repeats(history)?;
    let least = 64 / history.lanes.len() as u32;
    if history.lanes.iter().any(|(outbox, inbox)| *outbox < least || *inbox < least) {
        return Err(format!("the workers end with these lanes: {:?}", history.lanes).into());
    }
    let waits = waits(history)?;
    let round_trips = ROUND_TRIPS
        + if world.waiting_rows > 0 { ROUND_TRIPS_OF_A_POLL } else { 0 }
        + if history.kills.is_empty() { 0 } else { ROUND_TRIPS_IN_RECOVERY };
    let verdicts = [false, true].map(|is_received| {
        let of_kind = || waits.iter().filter(|it| it.message.is_received == is_received);
        let usual = of_kind().filter(|it| it.span.end < history.first_event_at).map(Wait::length).max().unwrap();
        // The next owner has to find and read the message again, which takes as long as usual.
        let allowance = SECOND.max(SECOND / 2 + round_trips * world.round_trip + usual);
        // A message may meet several starts and stops, one after the other.
        let excess = |wait: &Wait<'_>| {
            let met = history.changes.iter().filter(|at| **at <= wait.span.end && **at + allowance >= wait.span.start);
            wait.length().saturating_sub(usual) / met.count().max(1) as u32
        };
        let worst = of_kind().max_by_key(|wait| excess(wait)).unwrap();
        println!("seed {}, round trips of {:?}: {usual:.2?} + {:.2?}", world.seed, world.round_trip, excess(worst));
        demand_share(allowance.div_duration_f64(excess(worst)), || {
            let (message, length) = (describe(worst.message, history), worst.length());
            format!("{message} has waited {length:.2?} instead of {usual:.2?}{}\n", worst.explain(history))
        })
    });
    verdicts.into_iter().filter_map(Result::err).min_by_key(|miss| miss.reached).map_or(Ok(()), Err)
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn judge(world: &World) -> Result<(), Miss> {
    judge_history(world, &run(world).await).map_err(|miss| Miss { how: format!("{}: {world:?}", miss.how), ..miss })
}

fn no_healthy_message_notices_that_workers_come_and_go(tier: Tier) {
    judge_seeds_by(Bar { percentile: 95, floor: 70 }, tier, SEEDS, |seed| judge(&World::generate(seed)));
}

in_tiers!(all: no_healthy_message_notices_that_workers_come_and_go);

mod large_tables {
    use super::*;

    fn next_to_half_a_million_rows(waiting: Waiting) {
        let mut world = World::generate(0);
        world.settings.has_paused_neighbour = waiting == Waiting::Paused;
        let world = World {
            workers: 2,
            events: vec![Event::RollingUpdate, Event::ScaleTo(1)],
            round_trip: SECOND / 100,
            waiting,
            waiting_rows: 500_000,
            ..world
        };
        assert_eq!(without_panics(|| judge(&world).map_err(|miss| miss.how)), Ok(()));
    }

    #[test]
    fn a_new_owner_delivers_at_once_next_to_scheduled_rows() {
        next_to_half_a_million_rows(Waiting::Scheduled);
    }

    #[test]
    fn a_new_owner_delivers_at_once_next_to_retries() {
        next_to_half_a_million_rows(Waiting::ForRetry);
    }

    #[test]
    fn a_new_owner_delivers_at_once_next_to_paused_rows() {
        next_to_half_a_million_rows(Waiting::Paused);
    }
}
