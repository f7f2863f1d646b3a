//! Responds to requests as the traits of a world say.

use rand::RngExt;

use super::traits::{Failure, Limit, Part, SPELL_BEGINS, Trait, World};
use crate::store::generator;

/// The time that a refusal takes.
const QUICK: f64 = 0.01;

/// A request with several messages has one of these for each.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Request {
    pub message: usize,
    pub is_first: bool,
    pub size: usize,
    pub began: f64,
    pub ended: f64,
    pub failure: Option<Failure>,
    pub retry_after: Option<f64>,
}

pub struct Server {
    world: World,
    /// How often each message has begun a request.
    tries: Vec<u64>,
    /// When each thread has finished its queue.
    threads: Vec<f64>,
    /// How much of the limit is used, and when that was counted.
    used: (f64, f64),
    pub requests: Vec<Request>,
}

impl Server {
    pub fn new(world: World) -> Self {
        Self { tries: vec![0; world.messages()], world, threads: Vec::new(), used: (0.0, 0.0), requests: Vec::new() }
    }

    pub fn accepts_connections(&self, now: f64) -> bool {
        !matches!(self.world.traits[0], Trait::Spell(length, Failure::NoConnection) if is_in_spell(length, now))
    }

    pub fn respond(&mut self, messages: &[usize], now: f64) -> Request {
        let timed_out = self.world.gateway.map_or(Failure::Hang, |_| Failure::Status(504));
        let (takes, failure, retry_after) = match self.serve(messages, now) {
            Ok(takes) if takes < self.world.patience() => (takes, None, None),
            Ok(_) | Err((Failure::Hang, _)) => (self.world.patience(), Some(timed_out), None),
            Err((failure, lasts)) => {
                let has_header = self.world.sends_retry_after && matches!(failure, Failure::Status(429 | 503));
                (QUICK, Some(failure), has_header.then_some(lasts.ceil()))
            }
        };
        let request = Request {
            message: messages[0],
            is_first: true,
            size: messages.len(),
            began: now,
            ended: now + takes,
            failure,
            retry_after,
        };
        self.requests.extend(messages.iter().map(|&message| Request {
            message,
            is_first: message == messages[0],
            ..request
        }));
        request
    }

    /// Returns the response time, or a failure with the time that it is expected to last.
    fn serve(&mut self, messages: &[usize], now: f64) -> Result<f64, (Failure, f64)> {
        // What chance does to a request does not depend on the requests of other messages.
        self.tries[messages[0]] += 1;
        let mut rng = generator((self.world.seed, messages[0], self.tries[messages[0]]));
        let mut takes = self.world.response_time * rng.random_range(0.9..1.1);
        for it in self.world.traits.clone() {
            match it {
                Trait::Spell(length, failure) if is_in_spell(length, now) => return Err((failure, 1.0)),
                Trait::Failing(Part::Random(share), failure) if rng.random_bool(share) => {
                    return Err((failure, 1.0));
                }
                Trait::Failing(_, failure) if messages.iter().any(|it| self.world.always_fails(*it)) => {
                    return Err((failure, 1.0));
                }
                Trait::Limited(limit, status) => {
                    self.count(limit, now).map_err(|lasts| (Failure::Status(status), lasts))?;
                }
                Trait::SomeQuick(share) if rng.random_bool(share) => takes = QUICK,
                Trait::LongTail(factor) if rng.random_bool(0.1) => takes *= rng.random_range(1.0..factor),
                Trait::Threads(count) => {
                    self.threads.resize(count, 0.0);
                    let thread = self.threads.iter_mut().min_by(|one, other| one.total_cmp(other)).unwrap();
                    *thread = thread.max(now) + takes;
                    takes = *thread - now;
                }
                _ => {}
            }
        }
        Ok(takes)
    }

    /// Counts a request, or returns the time until the limit allows one.
    fn count(&mut self, limit: Limit, now: f64) -> Result<(), f64> {
        let (used, counted_at) = self.used;
        let (used, most, wait) = match limit {
            Limit::Bucket { per_second, burst } => {
                ((used - (now - counted_at) * per_second).max(0.0), burst, 1.0 / per_second)
            }
            Limit::Quota { count, period } => {
                (if counted_at < now - now % period { 0.0 } else { used }, count, period - now % period)
            }
        };
        if used + 1.0 > most {
            return Err(wait);
        }
        self.used = (used + 1.0, now);
        Ok(())
    }
}

fn is_in_spell(length: f64, now: f64) -> bool {
    (SPELL_BEGINS..SPELL_BEGINS + length).contains(&now)
}
