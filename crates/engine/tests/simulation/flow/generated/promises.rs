//! The promises of flow control, judged by what the receiver saw. Each function names the worlds that are exempt from
//! its promise, as the guide "Retries and overload" does.

use super::{
    run::run,
    server::Request,
    traits::{Failure, LENGTH, Limit, MAX_IN_FLIGHT, Part, SPELL_BEGINS, Trait, World},
};
use crate::judge::{self, Bar, Miss};

/// The default of `breaker.openFor`.
const OPEN_FOR: f64 = 10.0;

/// What happened in a world.
#[derive(Default)]
pub struct History {
    pub requests: Vec<Request>,
    pub writes: usize,
}

/// `None` if the promise says nothing about the world.
pub type Verdict = Option<Result<(), Miss>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    NoSlowdown,
    TroubleEnds,
    TriedBehindBacklog,
    TriedNextToTenants,
    RetriesOnSchedule,
    LittleWaste,
    /// Workers and groups each learn alone, and disturb each other's measurements.
    LittleWasteShared,
    FewRequestsWhenDown,
    WaitingIsFree,
    NeverWorseWithOneTrait,
    NeverWorseWithSeveralTraits,
    /// A burst of refusals turns a backlog into retries, which then wait for their back-off.
    NeverWorseWithLimitAndBacklog,
    /// Responses that take more than half of the time-out leave no time to learn from them.
    NeverWorseWhenVerySlow,
}

impl Promise {
    pub fn judge(self, world: &World, history: &History) -> Verdict {
        let is_shared = world.workers > 1 || world.has_groups;
        let backlog_fails = matches!(world.traits[0], Trait::Failing(Part::Old, _));
        match self {
            Self::NoSlowdown => no_failure_no_slowdown(world, history),
            Self::TroubleEnds => trouble_ends_when_it_ends(world, history),
            Self::TriedBehindBacklog if backlog_fails => new_message_is_tried(world, history),
            Self::TriedNextToTenants if !backlog_fails => new_message_is_tried(world, history),
            Self::RetriesOnSchedule => retries_keep_their_schedule(world, history),
            Self::LittleWaste if !is_shared => small_receiver_wastes_little(world, history),
            Self::LittleWasteShared if is_shared => small_receiver_wastes_little(world, history),
            Self::FewRequestsWhenDown => receiver_that_is_down_gets_few_requests(world, history),
            Self::WaitingIsFree => waiting_is_free(world, history),
            _ if self == comparison_for(world) => adapting_is_never_worse(world, history),
            _ => None,
        }
    }

    pub fn bar(self) -> Bar {
        match self {
            Self::LittleWaste => Bar { percentile: 85, floor: 88 },
            Self::LittleWasteShared => Bar { percentile: 85, floor: 60 },
            Self::NeverWorseWithLimitAndBacklog => Bar { percentile: 80, floor: 60 },
            Self::NeverWorseWhenVerySlow => Bar { percentile: 97, floor: 50 },
            Self::NeverWorseWithSeveralTraits => Bar { percentile: 90, floor: 60 },
            _ => Bar::ALWAYS,
        }
    }

    /// Whether it compares the default with `adaptive: false` and the baseline.
    pub fn is_comparison(self) -> bool {
        matches!(
            self,
            Self::NeverWorseWithOneTrait
                | Self::NeverWorseWithSeveralTraits
                | Self::NeverWorseWithLimitAndBacklog
                | Self::NeverWorseWhenVerySlow
        )
    }

    /// Whether the promise applies to a world, and the engine has to do something to keep it there.
    pub fn is_at_risk_in(self, world: &World) -> bool {
        let is_demanding = match (self, &world.traits[..]) {
            _ if self.is_comparison() => return self == comparison_for(world),
            // No request may time out, and messages must wait for more than a moment.
            (Self::NoSlowdown, [Trait::SomeQuick(_) | Trait::LongTail(3.0)]) => {
                world.backlog > 0 && world.response_time >= 1.0 && world.response_time * 3.3 < world.patience()
            }
            (Self::WaitingIsFree, [Trait::Spell(20.0.., _), _, ..]) => world.stream >= 5.0,
            (Self::NoSlowdown | Self::WaitingIsFree, _) => false,
            // Enough messages must arrive during the trouble to open a breaker.
            (Self::TroubleEnds, [Trait::Spell(length, _)]) => world.stream * length >= 10.0,
            (Self::TriedBehindBacklog, _) => world.backlog > 0,
            // Without a connection, the receiver sees no request whatever the engine does.
            (Self::FewRequestsWhenDown, [Trait::Spell(_, Failure::NoConnection)]) => false,
            _ => true,
        };
        // An exempt world gets no verdict for any history, so it need not run to show that.
        is_demanding && self.judge(world, &History::default()).is_some()
    }
}

fn comparison_for(world: &World) -> Promise {
    match world.traits[..] {
        [Trait::Limited(..)] if world.backlog > 0 => Promise::NeverWorseWithLimitAndBacklog,
        [_] if world.response_time * 2.0 > world.patience() => Promise::NeverWorseWhenVerySlow,
        [_] => Promise::NeverWorseWithOneTrait,
        _ => Promise::NeverWorseWithSeveralTraits,
    }
}

fn demand(holds: bool, otherwise: String) -> Verdict {
    demand_share(if holds { 1.0 } else { 0.0 }, otherwise)
}

fn demand_share(share: f64, how: String) -> Verdict {
    Some(judge::demand_share(share, || how))
}

impl History {
    fn delivered_since(&self, since: f64) -> usize {
        self.requests.iter().filter(|it| it.failure.is_none() && (since..LENGTH).contains(&it.ended)).count()
    }

    fn requests_since(&self, since: f64) -> usize {
        self.requests.iter().filter(|it| it.is_first && it.began >= since).count()
    }

    /// When each message was first tried.
    fn first_attempts(&self, world: &World) -> Vec<f64> {
        let mut times = vec![LENGTH; world.messages()];
        self.requests.iter().rev().for_each(|it| times[it.message] = it.began);
        times
    }

    /// Full speed means that no message has waited for a second, or that a worker uses nearly all of its places.
    fn has_full_speed_from(&self, world: &World, from: f64) -> Verdict {
        let places = (MAX_IN_FLIGHT / world.workers as f64).floor() * if world.has_groups { 0.85 } else { 1.0 };
        let first_attempts = self.first_attempts(world);
        let slow_at = (from.ceil() as u32..LENGTH as u32 - 1).map(f64::from).find(|now| {
            let in_flight = self.requests.iter().filter(|it| it.began <= now + 0.2 && *now < it.ended);
            let mut messages = first_attempts.iter().enumerate();
            messages.any(|(message, tried)| world.inserted_at(message) < now - 1.0 && *tried > now + 0.2)
                && (in_flight.count() as f64) < places
        });
        demand(slow_at.is_none(), format!("slow at second {slow_at:?}, but full speed was due at {from}"))
    }
}

fn no_failure_no_slowdown(world: &World, history: &History) -> Verdict {
    let connects = !matches!(world.traits[0], Trait::Spell(_, Failure::NoConnection));
    (connects && history.requests.iter().all(|it| it.failure.is_none()))
        .then(|| history.has_full_speed_from(world, 1.0))?
}

fn trouble_ends_when_it_ends(world: &World, history: &History) -> Verdict {
    let [Trait::Spell(length @ ..LENGTH, failure)] = world.traits[..] else { return None };
    // Requests that hang keep their places until they time out.
    let hanging = if failure == Failure::Hang { world.patience() } else { 0.0 };
    let until_probe = if length <= 1.0 { 2.0 } else { OPEN_FOR + 1.0 };
    history.has_full_speed_from(world, SPELL_BEGINS + length + hanging + until_probe + 4.0 * world.response_time)
}

fn new_message_is_tried(world: &World, history: &History) -> Verdict {
    let [Trait::Failing(part, failure)] = world.traits[..] else { return None };
    let (from, limit) = match part {
        // A slow receiver has no free place for the message, or is late with the response to a probe.
        _ if world.response_time > 1.0 || world.stream == 0.0 => return None,
        Part::Tenants(..=2) if world.has_groups => (0.0, 2.0),
        // Many groups that begin to fail look like an outage. It takes a while until they are known.
        Part::Tenants(_) if world.has_groups => (LENGTH / 2.0, 2.0),
        // Each step of a division pauses the whole group with its `Retry-After`.
        Part::Old
            if world.settings.max_messages.is_some()
                && world.has_groups
                && world.sends_retry_after
                && matches!(failure, Failure::Status(429 | 503)) =>
        {
            (0.0, 5.0 * OPEN_FOR + 2.0)
        }
        // Many groups that fail look like an outage, and its probes go first to the groups that have not failed yet.
        Part::Old if failure != Failure::Hang && world.has_groups && world.tenants >= 10 => (0.0, 2.0 * OPEN_FOR + 2.0),
        // Without groups of their own, messages that hang can take all places.
        Part::Old if failure != Failure::Hang => (0.0, OPEN_FOR + 2.0),
        _ => return None,
    };
    let tried = history.first_attempts(world).into_iter().enumerate();
    let healthy = tried.filter(|(message, _)| !world.always_fails(*message) && world.inserted_at(*message) >= from);
    let waits = healthy.map(|(message, at)| (at - world.inserted_at(message), message));
    let (wait, message) = waits.max_by(|one, other| one.0.total_cmp(&other.0))?;
    let inserted_at = world.inserted_at(message);
    demand(wait <= limit + world.response_time, format!("message {message} of second {inserted_at} waited {wait:.1} s"))
}

fn retries_keep_their_schedule(world: &World, history: &History) -> Verdict {
    // A throttle or `Retry-After` applies to retries too, and only these two statuses cause one.
    let [Trait::Failing(Part::Random(_), Failure::Status(status))] = world.traits[..] else { return None };
    let has_free_places = world.response_time < 1.0 || (world.response_time == 1.0 && world.backlog == 0);
    if matches!(status, 429 | 503) || !has_free_places {
        return None;
    }
    let (mut next, mut latest) = (vec![(0, LENGTH); world.messages()], 0.0_f64);
    for request in &history.requests {
        let (attempts, due) = next[request.message];
        latest = latest.max(request.began - due);
        let due = request.failure.map_or(LENGTH, |_| request.ended + 1.25 * 2.0_f64.powi(attempts));
        next[request.message] = (attempts + i32::from(request.size == 1), due);
    }
    let latest = next.iter().map(|(_, due)| LENGTH - due).fold(latest, f64::max);
    demand(latest <= 2.0 + 2.0 * world.response_time, format!("a retry was {latest:.1} s late"))
}

fn small_receiver_wastes_little(world: &World, history: &History) -> Verdict {
    let since = match world.traits[..] {
        _ if (world.backlog as f64) < world.capacity() * LENGTH => return None,
        // Responses that take more than half of the time-out leave no time to learn from them.
        _ if world.response_time * 2.0 > world.patience() => return None,
        // Nothing slows down before the first failure, and the receiver must first work off what it got until then.
        [Trait::Threads(_)] => {
            ((MAX_IN_FLIGHT + 10.0 * world.workers as f64) / world.capacity() + 2.0 * world.patience()).max(60.0)
        }
        // A limit that allows no burst refuses any two requests that come close together, at whatever rate.
        [Trait::Limited(Limit::Bucket { burst: 1.0, .. }, _)] => return None,
        [Trait::Limited(..)] => 60.0,
        _ => return None,
    };
    if since > LENGTH - 60.0 {
        return None;
    }
    let (delivered, requests) = (history.delivered_since(since) as f64, history.requests_since(since) as f64);
    // Batches can finish the backlog early.
    let left = world.backlog as f64 - (history.delivered_since(0.0) as f64 - delivered);
    let possible = world.capacity() * (LENGTH - since);
    if world.settings.max_messages.is_some() && left < possible {
        return None;
    }
    // A quota by the minute is used up in a burst. Only refusals show its end, in each minute again.
    let has_long_quota = matches!(world.traits[0], Trait::Limited(Limit::Quota { period: 60.0, .. }, _));
    let thrift = if has_long_quota { 1.0 } else { 1.3 * delivered / requests };
    let how = format!("{delivered} of {possible:.0} in {requests} requests");
    demand_share(thrift.min(delivered / (0.8 * possible)), how)
}

fn receiver_that_is_down_gets_few_requests(world: &World, history: &History) -> Verdict {
    // Only first attempts open a breaker, so a trickle of messages takes long to do it.
    if !matches!(world.traits[..], [Trait::Spell(LENGTH, _)]) || world.stream < 5.0 {
        return None;
    }
    // A few groups that fail are no outage of their destination, so each has its own probes.
    let scopes = world.workers * if world.has_groups && world.tenants < 10 { world.tenants } else { 1 };
    let requests = history.requests_since(LENGTH - 6.0 * OPEN_FOR);
    demand(requests <= 7 * scopes, format!("{requests} requests in the last minute"))
}

fn waiting_is_free(world: &World, history: &History) -> Verdict {
    let of_other_destination = if world.settings.fans_out { world.messages() } else { 0 };
    let (writes, requests) = (history.writes, history.requests.len() + of_other_destination);
    demand(writes <= requests, format!("{writes} writes for {requests} requests"))
}

/// Compares the default with `adaptive: false`, and both with the baseline.
fn adapting_is_never_worse(world: &World, history: &History) -> Verdict {
    let (adaptive, baseline) = (history.delivered_since(0.0), baseline(world.seed));
    if baseline.is_none() && compare(adaptive, world.deliverable()) >= 1.0 {
        return Some(Ok(()));
    }
    let fixed = run(world, false).delivered_since(0.0);
    demand_share(
        compare(adaptive, fixed).min(baseline.map_or(1.0, |baseline| compare(adaptive.min(fixed), baseline))),
        format!("{adaptive} messages by default, {fixed} without adapting, {baseline:?} in the baseline"),
    )
}

pub fn batch_is_never_worse(world: &World, history: &History) -> Verdict {
    let (arrived, mut other) = (history.delivered_since(0.0), world.clone());
    other.settings.max_messages.take()?;
    // Without groups, a tenant that hangs is in every batch, and each step of a division waits for its time-out.
    if !world.has_groups && world.traits.iter().any(|it| matches!(it, Trait::Failing(Part::Tenants(_), Failure::Hang)))
    {
        return None;
    }
    if compare(arrived, world.deliverable()) >= 1.0 {
        return Some(Ok(()));
    }
    let without = run(&other, true).delivered_since(0.0);
    demand_share(compare(arrived, without), format!("{arrived} arrived, and {without} without batch"))
}

/// What a released build has delivered with `adaptive: false`, if that was recorded for this seed.
fn baseline(seed: u64) -> Option<usize> {
    let lines = include_str!("baseline.txt").lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(str::split_whitespace).nth(seed as usize).map(|count| count.parse().unwrap())
}

/// At least 1 if `delivered` is at least 0.8 times `other`. A difference of a few messages is chance.
fn compare(delivered: usize, other: usize) -> f64 {
    ((delivered + 10) * 5) as f64 / (other * 4) as f64
}
