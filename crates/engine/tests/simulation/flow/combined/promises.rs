//! What holds for any combination of settings. Each promise names the worlds that are exempt from it, as the guide
//! "Retries and overload" does.

use std::collections::{BTreeMap, HashMap, HashSet};

use queuebox_core::{
    message::{DeadCode, State},
    settings::BatchSettings,
};

use super::{
    run::{History, RETRY_AFTER, Request, run},
    settings::{Trouble, World},
};
use crate::database::Row;

/// An error says how the promise was broken.
type Verdict = Result<(), String>;

pub struct Promise {
    pub name: &'static str,
    pub applies_to: fn(&World) -> bool,
    pub judge: fn(&World, &History) -> Verdict,
}

pub const PROMISES: [Promise; 8] = [
    Promise { name: "the guarantees hold", applies_to: |_| true, judge: guarantees_hold },
    Promise {
        name: "a batch is never worse than none",
        applies_to: |it| it.max_messages.is_some(),
        judge: batch_is_never_worse,
    },
    Promise {
        name: "Retry-After holds all messages of its request",
        applies_to: |it| matches!(it.trouble, Trouble::RateLimit | Trouble::BadMessages { status: 429, .. }),
        judge: retry_after_holds,
    },
    Promise {
        name: "a backlog fills requests",
        applies_to: |it| it.max_messages.is_some() && it.trouble == Trouble::None,
        judge: backlog_fills_requests,
    },
    Promise {
        name: "turns are kept",
        applies_to: |it| it.has_groups() && it.trouble == Trouble::None,
        judge: turns_are_kept,
    },
    Promise {
        name: "the rate is used",
        applies_to: |it| it.interval > it.response_time && it.trouble == Trouble::None,
        judge: rate_is_used,
    },
    // A key is read again after each failure, and a group after each outage.
    Promise {
        name: "reading follows sending",
        applies_to: |it| it.trouble == Trouble::None,
        judge: reading_follows_sending,
    },
    Promise {
        name: "no rhythm defeats the probes",
        // At one request a minute, the manifest sets the rhythm.
        applies_to: |it| matches!(it.trouble, Trouble::Rhythm(_)) && it.interval < 10.0,
        judge: |_, history| demand(history.accepted().next().is_some(), || "nothing arrived".to_owned()),
    },
];

fn demand(holds: bool, otherwise: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise()) }
}

fn has_expired(row: &Row) -> bool {
    row.error.as_ref().is_some_and(|error| DeadCode::Expired.begins(error))
}

impl History {
    fn accepted(&self) -> impl Iterator<Item = &Request> {
        self.requests.iter().filter(|request| request.status == 200)
    }

    fn arrived(&self) -> usize {
        self.accepted().map(|request| request.messages.len()).sum()
    }

    /// When the request began that delivered each message.
    fn sent_at(&self, world: &World) -> Vec<f64> {
        let mut times = vec![f64::INFINITY; world.messages().len()];
        self.accepted().for_each(|request| request.messages.iter().for_each(|it| times[*it] = request.began));
        times
    }

    /// The time in which each message waits to be sent.
    fn waits(&self, world: &World) -> Vec<std::ops::Range<f64>> {
        let wait =
            |(it, sent_at): (usize, f64)| world.inserted_at(it)..sent_at.min(world.inserted_at(it) + world.max_age());
        self.sent_at(world).into_iter().enumerate().map(wait).collect()
    }
}

fn guarantees_hold(world: &World, history: &History) -> Verdict {
    demand(!history.has_stalled, || "a stall was reported".to_owned())?;
    demand(history.left_for_other == 0, || format!("the other destination lacks {}", history.left_for_other))?;
    let (mut arrived, mut last_of_key) = (HashSet::new(), HashMap::new());
    for (count, request) in history.requests.iter().enumerate() {
        let age = request.messages.iter().map(|it| request.began - world.inserted_at(*it)).fold(0.0, f64::max);
        // An attempt that has started goes on, through one transform or the lookup of its endpoint.
        demand(request.read_age < 2.15 && age < world.max_age() + 0.4, || format!("too old: {request:?}"))?;
        demand(count as f64 * world.interval <= request.began, || format!("above the rate: {request:?}"))?;
        for &message in request.messages.iter().filter(|_| request.status == 200) {
            let before = world.key_of(message).and_then(|key| last_of_key.insert(key, message));
            demand(arrived.insert(message) && before < Some(message), || format!("{message} is out of order"))?;
        }
    }
    history.rows.iter().try_for_each(|row| {
        let message = row.sequence as usize - 1;
        let is_overtaken = world.key_of(message).and_then(|key| last_of_key.get(&key)) > Some(&message);
        let is_right = match row.state {
            State::Sent => arrived.contains(&message),
            State::Dead => !(is_overtaken && world.holds_keys),
            _ => !is_overtaken || arrived.contains(&message),
        };
        demand(is_right, || format!("lost or overtaken: {row:?}"))
    })
}

fn batch_is_never_worse(world: &World, history: &History) -> Verdict {
    let is_about_messages = matches!(world.trouble, Trouble::BadMessages { .. });
    let good = history.rows.iter().filter(|row| !world.is_bad(row.sequence as usize - 1));
    let harmed = good
        .filter(|it| (it.state == State::Dead && !has_expired(it)) || (is_about_messages && it.attempt > 0))
        .count();
    demand(harmed == 0, || format!("{harmed} good messages have lost an attempt"))?;
    // A difference of a few messages is chance.
    let is_not_worse = |other| (history.arrived() + 10) * 5 >= other * 4;
    // Each step of a division waits for its time-out or its `Retry-After`. Frequent ones add up.
    let divides_slowly = matches!(world.trouble, Trouble::BadMessages { every: ..100, status: 429 | 504 });
    // Each group must find out for itself that bad messages are frequent, and its divisions use up the rate.
    let learns_slowly = matches!(world.trouble, Trouble::BadMessages { every: ..100, .. })
        && world.has_group_by
        && world.interval > 0.0;
    // The receiver is down again when a probe succeeds, so it is chance how many messages arrive.
    let is_chance = matches!(world.trouble, Trouble::Rhythm(_)) && world.response_time >= 4.0;
    if divides_slowly || learns_slowly || is_chance || is_not_worse(world.messages().len()) {
        return Ok(());
    }
    let without = run(world, None).arrived();
    demand(is_not_worse(without), || format!("{} arrived, and {without} without batch", history.arrived()))
}

/// A sum of seconds can be this much above the same moment.
const ROUNDING: f64 = 1e-9;

fn retry_after_holds(world: &World, history: &History) -> Verdict {
    let mut held_until = vec![0.0; world.messages().len()];
    for request in &history.requests {
        for &message in &request.messages {
            demand(request.began >= held_until[message], || format!("{message} came at {:.2}", request.began))?;
            held_until[message] = if request.status == 429 { request.ended + RETRY_AFTER - ROUNDING } else { 0.0 };
        }
    }
    Ok(())
}

fn backlog_fills_requests(world: &World, history: &History) -> Verdict {
    // The first requests leave out what they cannot transform in time, and those messages wait for the response.
    if world.transform_time * world.max_messages.unwrap() as f64 > 2.0
        && world.response_time > 2.0
        && world.interval < 1.0
    {
        return Ok(());
    }
    // The transforms of a request have at least one of the two seconds for which its read is trusted.
    let allowed = (BatchSettings::default().max_bytes as usize / world.payload_bytes)
        .min(world.max_messages.unwrap())
        .min((1.0 / world.transform_time) as usize);
    let (waits, mut busy_until, mut sent, mut possible) = (history.waits(world), HashMap::new(), 0, 0);
    let queue_of = |message: &usize| world.key_of(*message).unwrap_or(*message);
    for (index, Request { began, ended, messages, .. }) in history.requests.iter().enumerate() {
        // A request has its keys from its first transform on.
        let is_filled = |it: &&Request| it.began - world.transform_time * (it.messages.len() as f64) < *began;
        let others = history.requests[index + 1..].iter().filter(is_filled);
        let taken: HashSet<usize> = others.flat_map(|it| &it.messages).map(queue_of).collect();
        busy_until.extend(messages.iter().filter_map(|it| world.key_of(*it)).map(|key| (key, 0.0)));
        let could_join = |it: &usize| {
            waits[*it].contains(began)
                && !taken.contains(&queue_of(it))
                && (!world.has_group_by || world.tenant_of(*it) == world.tenant_of(messages[0]))
                && world.key_of(*it).and_then(|key| busy_until.get(&key)) < Some(began)
        };
        // In the first seconds, the worker has not found the whole backlog yet.
        if *began > 2.0 {
            sent += messages.len().min(allowed);
            possible += allowed.min(messages.len() + (0..world.backlog()).filter(could_join).take(allowed).count());
        }
        busy_until.extend(messages.iter().filter_map(|it| world.key_of(*it)).map(|key| (key, *ended)));
    }
    demand(sent * 5 >= possible * 4, || format!("requests had {sent} of {possible} messages"))
}

/// No tenant is served before one that began to wait clearly earlier.
fn turns_are_kept(world: &World, history: &History) -> Verdict {
    let mut tenants = BTreeMap::new();
    for (message, wait) in history.waits(world).into_iter().enumerate() {
        let all = tenants.entry(world.tenant_of(message)).or_insert(wait.clone());
        all.end = all.end.max(wait.end);
    }
    // While requests take all the memory, a new tenant's row is read only after their responses.
    let until_known = 5.0 + if world.payload_bytes > 100_000 { 2.0 * world.response_time } else { 0.0 };
    let mut served_at = HashMap::new();
    for (index, request) in history.requests.iter().enumerate() {
        // A tenant gets its turn before its rows are read again and transformed.
        let has_turn_too = |tenant: usize| {
            let next = history.requests[index..].iter().find(|it| world.tenant_of(it.messages[0]) == tenant);
            next.is_some_and(|it| it.began - world.transform_time * (it.messages.len() as f64) < request.began + 0.1)
        };
        let tenant = world.tenant_of(request.messages[0]);
        let since = served_at.insert(tenant, request.began).unwrap_or(tenants[&tenant].start);
        tenants.get_mut(&tenant).unwrap().start = request.ended;
        let passed = tenants.iter().find(|(other, wait)| {
            wait.start + until_known < since && request.began + 2.5 < wait.end && !has_turn_too(**other)
        });
        demand(passed.is_none(), || format!("tenant {tenant} passed {passed:.1?} at {:.1}", request.began))?;
    }
    Ok(())
}

/// While a part of the backlog waits, requests come at nearly the rate of the manifest.
fn rate_is_used(world: &World, history: &History) -> Verdict {
    let waits = history.waits(world);
    let until = waits[..world.backlog()].iter().map(|wait| wait.end).fold(0.0, f64::max).min(world.length());
    let requests = history.requests.iter().filter(|it| it.began <= until).count();
    // A key also waits for the transforms of its request.
    let interval = world.interval + world.transform_time * world.max_messages.unwrap_or(1) as f64;
    demand(requests as f64 >= 0.9 * (until - 2.0) / interval, || format!("{requests} requests in {until:.1} s"))
}

/// The first read of a message tells its group, and all payloads have the same size.
fn reading_follows_sending(world: &World, history: &History) -> Verdict {
    // When a message expires, the next one of its key is read, and perhaps one more in search of a live message.
    let expired = history.rows.iter().filter(|row| has_expired(row)).count();
    let (reads, sent) = (history.repeated_reads, history.arrived());
    let of_other = if world.fans_out { world.messages().len() } else { 0 };
    demand(reads <= 3 * sent + 2 * expired + of_other, || format!("{reads} further reads for {sent} messages"))
}
