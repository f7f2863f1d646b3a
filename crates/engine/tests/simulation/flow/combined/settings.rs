//! Draws the settings of a destination, its load and its receiver from a seed. All times are in seconds.

use rand::{RngExt, SeedableRng, rngs::StdRng};

/// How a receiver fails. It takes a request whole or not at all.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Trouble {
    None,
    /// One message in `every` fails its request. Status 504 comes after the time-out, and 429 with `Retry-After`.
    BadMessages {
        every: usize,
        status: u16,
    },
    /// It accepts two requests in each second, and refuses the others with `Retry-After`.
    RateLimit,
    /// It is down at first. From this time on, it is up for four seconds of every ten.
    Rhythm(f64),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Keys {
    None,
    PerMessage,
    PerTenant(usize),
}

#[derive(Debug, Clone, Copy)]
pub struct World {
    pub max_messages: Option<usize>,
    pub has_group_by: bool,
    /// The time between two requests that the manifest demands, or 0.
    pub interval: f64,
    pub has_max_age: bool,
    pub holds_keys: bool,
    pub transform_time: f64,
    pub fans_out: bool,
    pub has_endpoints: bool,
    pub payload_bytes: usize,
    pub max_attempts: i32,
    pub keys: Keys,
    pub tenants: usize,
    pub response_time: f64,
    pub trouble: Trouble,
}

/// The tenants that arrive after the backlog, each with one message.
pub const LATECOMERS: usize = 60;

fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    values[rng.random_range(0..values.len())]
}

impl World {
    pub fn generate(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let bad = Trouble::BadMessages {
            every: pick(rng, &[3, 23, 701]),
            status: pick(rng, &[400, 413, 429, 500, 502, 504]),
        };
        let rhythm = Trouble::Rhythm(rng.random_range(20.0..30.0));
        let trouble = pick(rng, &[Trouble::None, Trouble::None, Trouble::None, bad, bad, Trouble::RateLimit, rhythm]);
        // A manifest with endpoints can have neither `batch` nor `groupBy`.
        let has_endpoints = rng.random_bool(0.2);
        Self {
            max_messages: pick(rng, &[None, Some(20), Some(100)]).filter(|_| !has_endpoints),
            has_group_by: rng.random_bool(0.6) && !has_endpoints,
            interval: pick(rng, &[0.0, 0.2, 3.0, 60.0]),
            has_max_age: rng.random_bool(0.3),
            holds_keys: rng.random_bool(0.3),
            transform_time: pick(rng, &[0.0, 0.0, 0.005, 0.04]),
            fans_out: rng.random_bool(0.3),
            has_endpoints,
            payload_bytes: pick(rng, &[200, 20_000, 500_000]),
            max_attempts: if trouble == bad { pick(rng, &[1, 15]) } else { 15 },
            keys: pick(rng, &[Keys::None, Keys::PerMessage, Keys::PerMessage, Keys::PerTenant(1), Keys::PerTenant(5)]),
            tenants: pick(rng, &[4, 20, 100]),
            response_time: pick(rng, &[0.05, 4.0]),
            trouble,
        }
    }

    /// Says for each setting whether this world has it.
    pub fn settings(&self) -> [(&'static str, bool); 9] {
        [
            ("batch", self.max_messages.is_some()),
            ("groupBy", self.has_group_by),
            ("one a minute", self.interval == 60.0),
            ("maxAge", self.has_max_age),
            ("HoldKey", self.holds_keys),
            ("transform", self.transform_time > 0.0),
            ("fan-out", self.fans_out),
            ("large payloads", self.payload_bytes > 100_000),
            ("endpoints", self.has_endpoints),
        ]
    }

    pub fn length(&self) -> f64 {
        (self.interval * 5.0).max(if matches!(self.trouble, Trouble::Rhythm(_)) { 160.0 } else { 80.0 })
    }

    pub fn max_age(&self) -> f64 {
        if self.has_max_age { self.length() * 0.8 } else { f64::INFINITY }
    }

    pub fn has_groups(&self) -> bool {
        self.has_group_by || self.has_endpoints
    }

    pub fn backlog(&self) -> usize {
        if self.max_messages.is_some() { 1_200 } else { 600 }
    }

    /// Messages are numbered from 0, beginning with the backlog.
    pub fn messages(&self) -> std::ops::Range<usize> {
        0..self.backlog() + LATECOMERS
    }

    pub fn inserted_at(&self, message: usize) -> f64 {
        message.saturating_sub(self.backlog()) as f64 * self.length() / (LATECOMERS + 10) as f64
    }

    pub fn tenant_of(&self, message: usize) -> usize {
        if message < self.backlog() { message % self.tenants } else { message }
    }

    /// Tenants share no keys.
    pub fn key_of(&self, message: usize) -> Option<usize> {
        match self.keys {
            Keys::None => None,
            Keys::PerTenant(keys) if message < self.backlog() => Some(message % (self.tenants * keys)),
            _ => Some(message),
        }
    }

    pub fn is_bad(&self, message: usize) -> bool {
        matches!(self.trouble, Trouble::BadMessages { every, .. } if message % every == 90 % every)
    }
}
