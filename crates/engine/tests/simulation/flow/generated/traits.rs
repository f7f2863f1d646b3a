//! Draws a receiver and its load from a seed.

use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};

use super::settings::Settings;

/// The length of each world. All times of these worlds are in seconds.
pub const LENGTH: f64 = 240.0;
pub const SPELL_BEGINS: f64 = 60.0;
pub const TIMEOUT: f64 = 30.0;
pub const MAX_IN_FLIGHT: f64 = 64.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Failure {
    Status(u16),
    Hang,
    NoConnection,
}

/// The messages that fail.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Part {
    /// Those of the first tenants, who also own the backlog.
    Tenants(usize),
    /// The backlog.
    Old,
    /// Each request, with this probability.
    Random(f64),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Limit {
    /// A token bucket, as in nginx.
    Bucket { per_second: f64, burst: f64 },
    /// A counter that begins again in each period.
    Quota { count: f64, period: f64 },
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Trait {
    /// This share of the responses takes no time.
    SomeQuick(f64),
    /// A tenth of the responses takes up to this many times as long.
    LongTail(f64),
    /// Requests queue for threads, which also work on those whose sender has given up.
    Threads(usize),
    Limited(Limit, u16),
    Failing(Part, Failure),
    /// Everything fails from [`SPELL_BEGINS`] on, for this long.
    Spell(f64, Failure),
}

#[derive(Debug, Clone)]
pub struct World {
    pub seed: u64,
    /// In the order in which a request meets them.
    pub traits: Vec<Trait>,
    pub response_time: f64,
    /// A gateway responds with 504 after this time.
    pub gateway: Option<f64>,
    pub sends_retry_after: bool,
    pub backlog: usize,
    /// New messages a second.
    pub stream: f64,
    pub tenants: usize,
    pub has_groups: bool,
    pub workers: usize,
    pub settings: Settings,
}

pub fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    *values.choose(rng).unwrap()
}

fn draw_trait(kind: u8, tenants: usize, rng: &mut StdRng) -> Trait {
    let status = Failure::Status(pick(rng, &[404, 429, 429, 500, 502, 503]));
    let failure = pick(rng, &[status, status, status, Failure::Hang]);
    match kind {
        0 => {
            let length = pick(rng, &[1.0, 20.0, 60.0, LENGTH]);
            Trait::Spell(length, if rng.random_bool(0.15) { Failure::NoConnection } else { failure })
        }
        1 => {
            let (tenants, share) = (pick(rng, &[1, 2, tenants * 3 / 4]), pick(rng, &[0.1, 0.4]));
            Trait::Failing(pick(rng, &[Part::Tenants(tenants), Part::Old, Part::Random(share)]), failure)
        }
        2 => {
            let (per_second, burst) = (pick(rng, &[3.0, 10.0]), pick(rng, &[1.0, 5.0, 50.0]));
            let period = pick(rng, &[1.0, 60.0]);
            let limits = [Limit::Bucket { per_second, burst }, Limit::Quota { count: per_second * period, period }];
            Trait::Limited(pick(rng, &limits), pick(rng, &[429, 429, 503]))
        }
        3 => pick(rng, &[Trait::SomeQuick(0.1), Trait::SomeQuick(0.5), Trait::LongTail(3.0), Trait::LongTail(20.0)]),
        _ => Trait::Threads(pick(rng, &[1, 2, 4, 16])),
    }
}

impl World {
    pub fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut kinds = vec![0, 1, 2, 3, 4];
        kinds.shuffle(rng);
        kinds.truncate(pick(rng, &[1, 1, 2, 3]));
        kinds.sort_unstable();
        let (tenants, response_time) = (pick(rng, &[4, 24]), pick(rng, &[0.02, 0.2, 1.0, 1.0, 4.0, 18.0]));
        let (has_backlog, stream) = pick(rng, &[(true, 0.0), (true, 0.5), (true, 5.0), (false, 0.5), (false, 5.0)]);
        let mut world = Self {
            seed,
            traits: kinds.into_iter().map(|kind| draw_trait(kind, tenants, rng)).collect(),
            response_time,
            gateway: pick(rng, &[None, None, Some(10.0), Some(20.0)]).filter(|after| *after > response_time * 2.0),
            sends_retry_after: rng.random_bool(0.4),
            backlog: 0,
            stream,
            tenants,
            has_groups: rng.random_bool(0.4),
            workers: pick(rng, &[1, 1, 3]),
            settings: Settings::default(),
        };
        // A backlog lasts to the end, unless that would take too long to simulate.
        let lasting = (world.capacity() * LENGTH * 1.1) as usize + 200;
        if has_backlog {
            world.backlog = if lasting <= 3_000 { lasting } else { 700 };
        }
        world
    }

    /// The messages a second that the receiver can take.
    pub fn capacity(&self) -> f64 {
        let limits = self.traits.iter().filter_map(|it| match *it {
            Trait::Threads(count) => Some(count as f64 / self.response_time),
            Trait::Limited(Limit::Bucket { per_second, .. }, _) => Some(per_second),
            Trait::Limited(Limit::Quota { count, period }, _) => Some(count / period),
            _ => None,
        });
        limits.fold(MAX_IN_FLIGHT / self.response_time, f64::min)
    }

    /// The time after which a request times out.
    pub fn patience(&self) -> f64 {
        self.gateway.unwrap_or(TIMEOUT)
    }

    /// Messages are numbered from 0, beginning with the backlog.
    pub fn tenant_of(&self, message: usize) -> usize {
        let owners = self.traits.iter().find_map(|it| match it {
            Trait::Failing(Part::Tenants(count), _) if message < self.backlog => Some(*count),
            _ => None,
        });
        message * 7 % self.tenants % owners.unwrap_or(self.tenants)
    }

    pub fn always_fails(&self, message: usize) -> bool {
        self.traits.iter().any(|it| match it {
            Trait::Failing(Part::Tenants(count), _) => self.tenant_of(message) < *count,
            Trait::Failing(Part::Old, _) => message < self.backlog,
            _ => false,
        })
    }

    pub fn messages(&self) -> usize {
        self.backlog + (self.stream * LENGTH) as usize
    }

    pub fn deliverable(&self) -> usize {
        (0..self.messages()).filter(|it| !self.always_fails(*it)).count()
    }

    pub fn inserted_at(&self, message: usize) -> f64 {
        message.checked_sub(self.backlog).map_or(0.0, |number| number as f64 / self.stream)
    }
}
