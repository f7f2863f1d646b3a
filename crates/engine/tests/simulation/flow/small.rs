//! A small receiver gets what it can take, and a large one all that the limits allow.

use queuebox_core::message::State;
use queuebox_engine::outbox::{SharedLimit, Slowdown};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use super::{
    Relay, SECOND, by_tenant, defaults,
    receivers::{OK, rate_limited, status, threads},
};
use crate::database::Row;

#[tokio::test(start_paused = true)]
async fn slowed_destination_says_why_asks_for_no_workers_and_recovers() {
    let relay = Relay::start(1, defaults, rate_limited(20, OK, status(429))).await;
    relay.insert("all", 5_000);
    sleep(20 * SECOND).await;
    let state = relay.state();
    assert_eq!((state.flow.slowdown, state.limited_by), (Some(Slowdown::RateLimited), Some(SharedLimit::Receiver)));
    assert!(state.flow.pace.is_some_and(|pace| pace < 40.0), "{state:?}");
    assert_eq!(relay.workers[0].state().startable.rows, 0);
    relay.receiver.reply_always(OK);
    assert!(relay.drain().await < 20 * SECOND);
    relay.stream("all", 60).await;
    assert_eq!((relay.state().flow.window, relay.state().flow.slowdown), (64, None));
}

#[tokio::test(start_paused = true)]
async fn receiver_that_refuses_everything_with_429_gets_few_requests() {
    let relay = Relay::start(1, defaults, |_| status(429)).await;
    relay.insert("all", 1_000);
    sleep(300 * SECOND).await;
    let requests = relay.receiver.take_requests().len();
    assert!(requests < 160 && relay.state().breaker > 0, "{requests}");
    relay.receiver.reply_always(OK);
    let took = relay.drain().await;
    assert!(took < 15 * SECOND, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn fixed_window_does_not_shrink() {
    let relay = Relay::start(1, |east| east.settings.is_adaptive = false, threads(2, SECOND * 3 / 2)).await;
    relay.insert("all", 300);
    sleep(20 * SECOND).await;
    assert_eq!(relay.state().in_flight, 64);
    sleep(60 * SECOND).await;
    assert_eq!((relay.state().flow.window, relay.state().flow.slowdown), (64, None));
}

#[tokio::test(start_paused = true)]
async fn receiver_that_becomes_slow_but_has_room_gets_the_whole_window_back() {
    let relay = Relay::start(1, defaults, |_| OK).await;
    relay.stream("all", 2).await;
    relay.receiver.reply_always((20 * SECOND, Ok(())));
    relay.insert("all", 2_000);
    sleep(200 * SECOND).await;
    assert_eq!(relay.state().flow.window, 64);
}

/// A gateway's clock begins later than ours, so the slowest success may take longer than a 504.
#[tokio::test(start_paused = true)]
async fn time_out_of_a_gateway_shrinks_the_window() {
    let mut server = threads(2, SECOND / 2);
    let relay = Relay::start(1, defaults, move |request| match server(request) {
        (takes, _) if takes > 5 * SECOND => (SECOND * 49 / 10, status(504).1),
        reply => reply,
    })
    .await;
    relay.insert("all", 1_000);
    sleep(40 * SECOND).await;
    let before = relay.count(State::Sent);
    sleep(60 * SECOND).await;
    assert!(relay.count(State::Sent) - before > 220 && relay.state().flow.slowdown == Some(Slowdown::TimedOut));
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rate_limit_that_responds_with_503_is_found_too() {
        let relay = Relay::start(1, defaults, rate_limited(20, OK, status(503))).await;
        relay.insert("all", 3_000);
        sleep(120 * SECOND).await;
        assert!(relay.count(State::Sent) >= 1_800, "{}", relay.count(State::Sent));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_receiver_with_room_keeps_the_whole_window() {
        for seconds in [0.5..4.0, 10.0..10.1, 20.0..20.1, 18.0..24.0] {
            let (mut rng, range) = (StdRng::seed_from_u64(1), seconds.clone());
            let relay =
                Relay::start(1, defaults, move |_| (SECOND.mul_f64(rng.random_range(range.clone())), Ok(()))).await;
            relay.insert("all", 4_000);
            for _ in 0..20 {
                sleep(5 * SECOND).await;
                assert_eq!(relay.state().flow.window, 64, "{seconds:?}");
            }
        }
    }
}

mod full {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rate_limit_of_all_groups_together_slows_the_destination() {
        for tenants in [1, 5, 100, 3_000] {
            let relay = Relay::start(1, by_tenant, rate_limited(20, OK, status(429))).await;
            relay.insert_each((0..3_000).map(|number| (number % tenants).to_string()));
            sleep(60 * SECOND).await;
            let (before, learning) = (relay.count(State::Sent), relay.receiver.take_requests().len());
            sleep(60 * SECOND).await;
            let (sent, requests) = (relay.count(State::Sent) - before, relay.receiver.take_requests().len());
            println!("{tenants} tenants: {before} in {learning} requests, then {sent} in {requests}");
            assert!(sent >= 960 && requests * 100 < sent * 130, "{tenants} tenants");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn receiver_with_two_threads_does_little_work_twice() {
        for (workers, messages, wasted) in [(1, 300, 72), (3, 300, 85), (3, 1_000, 100)] {
            for change in [defaults, by_tenant] {
                let relay = Relay::start(workers, change, threads(2, SECOND * 3 / 2)).await;
                relay.insert_each((0..messages).map(|number| (number % 20).to_string()));
                let (took, requests) = (relay.drain().await, relay.receiver.take_requests().len());
                println!("{workers} workers, {messages} messages: {requests} requests in {took:?}");
                // The requests until the first time-out are lost, and nearly none after them.
                assert!(requests <= messages + wasted && took < SECOND * ((messages + wasted) as u32 * 3 / 4 + 3));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_that_come_at_any_rate_do_not_slow_a_destination_for_long() {
        for (code, part) in [(503, 0.1), (503, 0.25), (429, 0.05), (429, 0.17), (429, 0.4)] {
            // The first seconds may have a real rate limit.
            for (limited_for, within) in [(0, 3), (5, 60)] {
                let (mut rng, mut limited) = (StdRng::seed_from_u64(1), rate_limited(20, OK, status(429)));
                let relay = Relay::start(1, defaults, move |request| match request.at < limited_for * SECOND {
                    true => limited(request),
                    false if rng.random_bool(part) => status(code),
                    false => OK,
                })
                .await;
                relay.insert("all", 4_000);
                sleep(within * SECOND).await;
                let untried = |row: &&Row| row.state == State::Pending && row.attempt == 0;
                let left = relay.database.lock().rows.values().filter(untried).count();
                assert_eq!(left, 0, "{part} get {code}, after a limit for {limited_for} s");
            }
        }
    }
}
