//! The breaker tells a receiver that is down from one that fails for a part of the messages.

use queuebox_core::{Fault, FaultCode, Signal, message::State};
use queuebox_engine::config::{BreakerSettings, DestinationConfig};
use tokio::time::sleep;

use super::{
    Relay, SECOND, by_tenant, defaults,
    receivers::{HANG, OK, TIMEOUT, failing_for_broken, status},
};
use crate::limits::row;

#[tokio::test(start_paused = true)]
async fn one_lost_connection_is_one_failure() {
    for (lost_for, opens) in [(1, false), (60, true)] {
        let lost = (SECOND, Err(Fault::ambiguous("connection_lost", "reset").tripping()));
        let relay =
            Relay::start(1, defaults, move |it| if it.at < lost_for * SECOND { lost.clone() } else { OK }).await;
        relay.insert("all", 200);
        sleep(4 * SECOND).await;
        assert_eq!((relay.state().breaker > 0, relay.count(State::Sent)), (opens, if opens { 0 } else { 200 }));
    }
}

#[tokio::test(start_paused = true)]
async fn retry_does_not_wait_for_a_backlog_of_first_attempts() {
    let mut failure = Some(status(500));
    let relay = Relay::start(1, defaults, move |request| {
        failure.take_if(|_| request.tenant == "retried").unwrap_or((SECOND, Ok(())))
    })
    .await;
    relay.insert("retried", 1);
    relay.insert("backlog", 3_000);
    sleep(30 * SECOND).await;
    assert!(relay.receiver.longest_wait("retried") < 4 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn retries_of_few_messages_open_the_breaker() {
    let relay = Relay::start(1, defaults, |_| status(503)).await;
    relay.insert("all", 9);
    sleep(30 * SECOND).await;
    assert!(relay.state().breaker > 0 && relay.state().held_because.is_some());
}

#[tokio::test(start_paused = true)]
async fn retries_take_turns_to_be_probed() {
    let relay = Relay::start(1, defaults, |_| status(500)).await;
    relay.insert("broken", 12);
    relay.insert("healthy", 1);
    sleep(100 * SECOND).await;
    relay.receiver.reply_with(failing_for_broken(status(500)));
    sleep(140 * SECOND).await;
    assert_eq!(relay.count(State::Sent), 1);
}

#[tokio::test(start_paused = true)]
async fn bad_messages_that_look_like_an_outage_become_dead_letters_once_others_succeed() {
    let relay = Relay::start(1, |east| east.settings.schedule.max = 20 * SECOND, failing_for_broken(status(500))).await;
    relay.insert("broken", 3);
    sleep(600 * SECOND).await;
    assert!(relay.database.lock().rows.values().all(|row| row.attempt <= 4));
    assert_eq!(relay.count(State::Dead), 0);
    for _ in 0..400 {
        relay.insert("healthy", 1);
        sleep(SECOND).await;
    }
    assert_eq!(relay.count(State::Dead), 3);
}

#[tokio::test(start_paused = true)]
async fn fixed_pause_allows_no_sample() {
    let fixed = |east: &mut DestinationConfig| {
        east.settings.breaker = Some(BreakerSettings { first_probe_after: 10 * SECOND, ..Default::default() })
    };
    let relay = Relay::start(1, fixed, |_| status(500)).await;
    relay.insert("all", 1_000);
    sleep(5 * SECOND).await;
    relay.receiver.take_requests();
    sleep(30 * SECOND).await;
    assert_eq!(relay.receiver.take_requests().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn retry_does_not_wait_for_retries_that_always_fail() {
    for code in [404, 429, 500, 503] {
        let mut failures = 0..2;
        let relay = Relay::start(1, defaults, move |request| match &*request.tenant {
            "broken" => status(code),
            "twice" if failures.next().is_some() => status(code),
            _ => OK,
        })
        .await;
        relay.insert_each(["broken", "healthy"].repeat(40).into_iter().map(str::to_owned));
        sleep(8 * SECOND).await;
        relay.insert("twice", 1);
        sleep(20 * SECOND).await;
        assert!(relay.receiver.longest_wait("twice") < 5 * SECOND, "{code}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_long_run_of_the_same_rejection_is_an_outage() {
    for (statuses, opens) in [([404, 404], true), ([404, 422], false)] {
        let mut statuses = statuses.into_iter().cycle();
        let relay = Relay::start(1, defaults, move |_| status(statuses.next().unwrap())).await;
        relay.insert("all", 300);
        sleep(20 * SECOND).await;
        assert_eq!((relay.state().breaker > 0, relay.receiver.take_requests().len() < 150), (opens, opens));
    }
}

#[tokio::test(start_paused = true)]
async fn permanent_rejections_are_never_an_outage() {
    let relay = Relay::start(1, defaults, |_| (OK.0, Err(Fault::refused(FaultCode::Http(404), "gone")))).await;
    relay.insert("all", 300);
    sleep(2 * SECOND).await;
    assert_eq!((relay.state().breaker, relay.count(State::Dead)), (0, 300));
}

#[tokio::test(start_paused = true)]
async fn run_of_rejections_counts_in_whatever_order_they_arrive() {
    let mut takes = (1..=50).rev().cycle();
    let relay = Relay::start(1, defaults, move |_| (SECOND / 100 * takes.next().unwrap(), status(400).1)).await;
    relay.insert("all", 50);
    sleep(45 * SECOND).await;
    assert!(relay.database.lock().rows.values().all(|row| row.attempt <= 2));
}

mod thorough {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn probes_find_a_receiver_that_is_up_for_four_seconds_of_ten() {
        for from in 20..30 {
            let is_up = move |second: u64| second.checked_sub(from).is_some_and(|since| since % 10 < 4);
            let relay =
                Relay::start(1, defaults, move |it| if is_up(it.at.as_secs()) { OK } else { status(502) }).await;
            relay.insert("all", 100);
            sleep(160 * SECOND).await;
            assert!(relay.count(State::Sent) > 0, "up from second {from}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn probe_takes_a_message_that_arrives_while_the_breaker_is_open() {
        for (keys, arrives_after) in [(5_000, 3), (5_000, 13), (30, 45)] {
            let relay = Relay::start(1, defaults, failing_for_broken(status(500))).await;
            let broken = |number: u32| row(&relay.database, "broken".to_owned(), Some((number % keys).to_string()));
            relay.database.commit((0..5_000).map(broken).collect());
            sleep(arrives_after * SECOND).await;
            relay.insert("healthy", 1);
            sleep(12 * SECOND).await;
            assert_eq!(relay.count(State::Sent), 1, "{keys} keys, after {arrives_after} s");
        }
    }

    /// The pause changes which scan is running when the first probe succeeds.
    #[tokio::test(start_paused = true)]
    async fn healthy_end_of_a_failing_backlog_does_not_open_the_breaker_again() {
        for pause in (0..8).map(|step| SECOND / 1_000 * 37 * step) {
            let relay = Relay::start(1, defaults, failing_for_broken(status(500))).await;
            sleep(pause).await;
            relay.insert("broken", 1_000);
            relay.insert("healthy", 20);
            sleep(5 * SECOND).await;
            relay.insert("later", 1);
            sleep(SECOND).await;
            assert_eq!(relay.count(State::Sent), 21, "after a pause of {pause:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn receiver_that_fails_again_under_its_backlog_is_relieved_again() {
        let relay = Relay::start(1, defaults, |request| match request.at.as_secs() {
            // The third probe comes in the sixth or seventh second.
            5..10 => (SECOND / 4, Ok(())),
            _ => status(500),
        })
        .await;
        relay.insert("all", 3_000);
        sleep(60 * SECOND).await;
        let failed = relay.receiver.take_requests().len() - relay.count(State::Sent);
        assert!(relay.count(State::Sent) > 100 && failed < 400, "{failed}");
        assert!(relay.state().held_because.is_some());
    }
}

mod full {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn failing_tenant_holds_the_others_for_one_pause_of_the_breaker() {
        for workers in [1, 3] {
            for failure in [status(500), status(503), HANG] {
                let (case, noticed_after) = (format!("{workers} workers, {failure:?}"), failure.0.min(TIMEOUT));
                let relay = Relay::start(workers, defaults, failing_for_broken(failure)).await;
                relay.insert("broken", 1_000);
                relay.insert("first", 20);
                sleep(noticed_after + 12 * SECOND).await;
                assert_eq!(relay.count(State::Sent), 20, "{case}");
                relay.stream("later", 10).await;
                sleep(40 * SECOND).await;
                relay.state();
                relay.stream("later", 10).await;
                let wait = relay.receiver.longest_wait("later");
                assert!(wait < SECOND, "{case}: {wait:?}");
                relay.receiver.reply_always(OK);
                relay.drain().await;
                assert_eq!(relay.count(State::Dead), 0, "{case}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn tenth_of_the_keys_that_fails_delays_no_other() {
        for failure in [status(500), status(503), status(429), HANG] {
            let relay = Relay::start(1, defaults, failing_for_broken(failure.clone())).await;
            for _ in 0..150 {
                relay.insert("broken", 1);
                relay.stream("healthy", 2).await;
            }
            let wait = relay.receiver.longest_wait("healthy");
            assert!(wait < SECOND && relay.state().breaker == 0, "{failure:?}: {wait:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn receiver_that_is_down_gets_one_different_message_in_ten_seconds() {
        for (change, tenants, messages, scopes) in
            [(defaults as fn(&mut _), 1, 700, 1), (by_tenant, 3, 700, 3), (by_tenant, 700, 700, 1)]
        {
            for failure in [status(503), HANG] {
                let case = format!("{tenants} tenants, {messages} messages, {failure:?}");
                let relay = Relay::start(1, change, move |_| failure.clone()).await;
                relay.insert_each((0..messages).map(|number| (number % tenants).to_string()));
                sleep(150 * SECOND).await;
                let first = relay.receiver.take_requests().len();
                assert!(first < 130 + 20 * scopes, "{case}: {first}");
                sleep(100 * SECOND).await;
                let probes = relay.receiver.take_requests();
                // With their jitter, probes are nine seconds apart on average.
                assert!((8 * scopes..=12 * scopes).contains(&probes.len()), "{case}: {}", probes.len());
                assert!(probes.windows(2).all(|pair| pair[0].id != pair[1].id), "{case}");
                // With few groups, only their own breakers are open.
                let state = relay.state();
                assert_eq!((state.breaker > 0, state.held_because.is_some()), (scopes == 1, scopes == 1), "{case}");
                assert!(state.flow.always_fails && (scopes == 1 || state.flow.held_groups == scopes), "{case}");
                relay.receiver.reply_always(OK);
                let took = relay.drain().await;
                assert!(took < 80 * SECOND && relay.state().breaker == 0, "{case}: {took:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn part_of_a_broker_that_is_down_costs_no_writes_and_holds_no_other() {
        const HOUR: std::time::Duration = std::time::Duration::from_secs(3_600);
        for (workers, takes) in [(1, OK.0), (3, OK.0), (1, 20 * SECOND)] {
            let full = Fault::transient("nack", "full").with_signal(Signal::Failed);
            let full = (takes, Err(Fault { is_outage: true, part: Some("broken".into()), ..full }));
            let relay = Relay::start(
                workers,
                |east| {
                    east.settings.breaker =
                        Some(BreakerSettings { failures: 10, first_probe_after: HOUR, open_for: HOUR })
                },
                failing_for_broken(full),
            )
            .await;
            relay.insert("broken", 2_000);
            sleep(takes + SECOND).await;
            relay.stream("healthy", 60).await;
            let (writes, wait) = (relay.database.lock().writes, relay.receiver.longest_wait("healthy"));
            assert!(writes < 300 + 64 + 10 * workers && wait < SECOND, "{workers} workers: {writes} writes, {wait:?}");
            assert!(relay.state().flow.unavailable.is_some());
            relay.receiver.reply_always(OK);
            assert!(relay.drain().await < takes + 15 * SECOND);
            assert!(relay.database.lock().rows.values().all(|row| row.state == State::Sent && row.attempt <= 1));
        }
    }
}
