//! Throttles alone, in front of a model of a receiver. No breaker stops a flood here.

use rand::{SeedableRng, rngs::StdRng};

use super::*;

const TICK: Duration = Duration::from_millis(20);
/// Workers exchange their counts after this many ticks, and get those of the exchange before.
const TICKS_OF_A_READ: u32 = 25;
const SECONDS: u32 = 180;
/// The requests a second that all workers together send without a throttle.
const FULL_SPEED: f32 = 200.0;

/// A token bucket, behind which only a share of the requests is accepted.
struct Receiver {
    per_second: fn(u32) -> f32,
    accepted_share: f64,
}

/// Requests a second, from the second `since` on.
fn run(receiver: &Receiver, (workers, busy): (usize, usize), since: u32, seed: u64) -> Requests {
    let (rng, began) = (&mut StdRng::seed_from_u64(seed), Instant::now());
    let cycle = Cycle::new(began, Duration::from_millis(rng.random_range(0..4_000)));
    let fleet = Fleet { others: Counts::default(), cycle, share_of_lanes: 1.0 / workers as f32 };
    let mut throttles = Vec::from_iter((0..busy).map(|_| Throttle::new(fleet, rng, began)));
    let mut records = vec![Counts::default(); busy];
    let (mut tokens, mut judged) = (0.0_f32, Requests::default());
    let ticks = Duration::from_secs(SECONDS.into()).div_duration_f32(TICK) as u32;
    for tick in 0..ticks {
        let (now, second) = (began + TICK * tick, (TICK * tick).as_secs() as u32);
        let limit = (receiver.per_second)(second);
        tokens = (tokens + limit * TICK.as_secs_f32()).min(limit.max(5.0));
        if tick % TICKS_OF_A_READ == 0 {
            let read = records.clone();
            for (number, throttle) in throttles.iter_mut().enumerate() {
                let others = read.iter().enumerate().filter(|(other, _)| *other != number).map(|(_, it)| *it).sum();
                throttle.set_fleet(Fleet { others, ..fleet }, now);
                records[number] = throttle.counts_to_share().unwrap_or_default();
            }
        }
        for _ in 0..(FULL_SPEED * TICK.as_secs_f32()).round() as usize {
            let first = rng.random_range(0..busy);
            let may_start = |number: &usize| throttles[*number].next_start().is_none_or(|at| at <= now);
            let Some(number) = (first..busy).chain(0..first).find(may_start) else { break };
            let request = throttles[number].started(rng, now);
            let is_accepted = tokens >= 1.0 && rng.random_bool(receiver.accepted_share);
            if is_accepted {
                tokens -= 1.0;
            } else {
                throttles[number].refused(request, Duration::ZERO, now);
            }
            if second >= since {
                judged = judged + Requests { sent: 1.0, accepted: is_accepted.into() };
            }
        }
    }
    judged.times(1.0 / (SECONDS - since) as f32)
}

/// All workers, and those of them that have messages.
const FLEETS: [(usize, usize); 4] = [(1, 1), (4, 4), (12, 12), (12, 1)];

/// Each fleet with each of so many seeds.
fn worlds(seeds: u64) -> impl Iterator<Item = ((usize, usize), u64)> {
    (0..seeds).flat_map(|seed| FLEETS.map(|fleet| (fleet, seed)))
}

#[test]
fn limit_is_used_with_few_refusals() {
    let limits: [fn(u32) -> f32; 3] = [|_| 2.0, |_| 10.0, |_| 50.0];
    for (per_second, (fleet, seed)) in limits.into_iter().flat_map(|limit| worlds(10).map(move |it| (limit, it))) {
        let (limit, requests) = (per_second(0), run(&Receiver { per_second, accepted_share: 1.0 }, fleet, 60, seed));
        let most = match fleet {
            (1, _) => 1.3,
            (_, busy) if limit < busy as f32 => 2.5,
            _ => 1.5,
        };
        let world = format!("{fleet:?} behind {limit} with seed {seed}: {requests:?}");
        assert!(requests.accepted >= 0.85 * limit, "{world}");
        assert!(requests.sent <= most * requests.accepted, "{world}");
    }
}

#[test]
fn refusals_at_any_rate_cost_little_speed() {
    for (accepted_share, least) in [(0.9, 0.99), (0.6, 0.95), (0.25, 0.75), (0.1, 0.7)] {
        for fleet in FLEETS {
            let receiver = Receiver { per_second: |_| f32::MAX, accepted_share };
            let mean = (0..4).map(|seed| run(&receiver, fleet, 0, seed).sent).sum::<f32>() / 4.0;
            assert!(mean >= least * FULL_SPEED, "{fleet:?} with {accepted_share}: {mean}");
        }
    }
}

#[test]
fn lower_limit_is_followed() {
    for (fleet, seed) in worlds(4) {
        let per_second = |second| if second < 60 { 80.0 } else { 10.0 };
        let requests = run(&Receiver { per_second, accepted_share: 1.0 }, fleet, 100, seed);
        assert!(requests.accepted >= 8.5 && requests.sent <= 1.4 * requests.accepted, "{fleet:?}: {requests:?}");
    }
}

#[test]
fn lifted_limit_is_noticed_within_half_a_minute() {
    for (fleet, seed) in worlds(4) {
        let per_second = |second| if second < 120 { 10.0 } else { f32::MAX };
        let requests = run(&Receiver { per_second, accepted_share: 1.0 }, fleet, 150, seed);
        assert!(requests.accepted >= 0.99 * FULL_SPEED, "{fleet:?}: {requests:?}");
    }
}

#[test]
fn wait_that_reaches_into_a_low_phase_goes_on_at_its_rate() {
    let (rng, began) = (&mut StdRng::seed_from_u64(0), Instant::now());
    // The high phase has a tenth of a second left.
    let cycle = Cycle::new(began, Duration::from_millis(3_900));
    let others = Counts { per_second: Requests { sent: 0.0, accepted: 2.0 }, ..Counts::default() };
    let mut throttle = Throttle::new(Fleet { others, cycle, share_of_lanes: 1.0 }, rng, began);
    throttle.limit_seen_at = Some(began);
    throttle.credit = 0.0;
    let (low, high) = (throttle.rate_in(Phase::Low), throttle.rate_in(Phase::High));
    let wait = (throttle.next_start().unwrap() - began).as_secs_f32();
    assert!((0.1 * high + (wait - 0.1) * low - 1.0).abs() < 0.001, "{wait}");
}

#[test]
fn slow_refusals_do_not_erase_a_success() {
    let (rng, began) = (&mut StdRng::seed_from_u64(0), Instant::now());
    let fleet = Fleet { others: Counts::default(), cycle: Cycle::new(began, Duration::ZERO), share_of_lanes: 1.0 };
    let mut throttle = Throttle::new(fleet, rng, began);
    let requests = Vec::from_iter((0..64).map(|_| throttle.started(rng, began)));
    for request in &requests[2..] {
        throttle.refused(*request, Duration::ZERO, began + 10 * TICK);
    }
    assert!((1.7..2.0).contains(&throttle.own().high.accepted), "{:?}", throttle.own());
}

#[test]
fn throttle_that_began_without_a_success_finds_the_limit() {
    let (rng, began) = (&mut StdRng::seed_from_u64(0), Instant::now());
    let fleet = Fleet { others: Counts::default(), cycle: Cycle::new(began, Duration::ZERO), share_of_lanes: 1.0 };
    let mut throttle = Throttle::new(fleet, rng, began);
    // Requests in flight count as accepted, which begins the throttle.
    for request in Vec::from_iter((0..64).map(|_| throttle.started(rng, began))) {
        throttle.refused(request, Duration::ZERO, began);
    }
    let first = throttle.next_start().unwrap() - began;
    assert!(first < Duration::from_secs(4), "{first:?}");
}

#[test]
fn workers_with_different_clocks_have_the_same_phases() {
    let (now, second) = (Instant::now(), Duration::from_secs(1));
    let (early, late) = (Cycle::new(now, 100 * second), Cycle::new(now + 7 * second, 107 * second));
    assert_eq!(early.phase(now + second), (Phase::Low, now + 2 * second));
    assert_eq!(late.phase(now + second), (Phase::Low, now + 2 * second));
    assert_eq!(late.phase(now + 10 * second), (Phase::High, now + 12 * second));
}
