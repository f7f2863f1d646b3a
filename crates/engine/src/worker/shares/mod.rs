//! Divides the limits of each Destination among the workers, so that the shares follow the work.
//!
//! > A worker uses no more than its record in the database reserves, and no more than the other records leave.
//!
//! A worker writes a larger share before it uses it, and a smaller one only after it has stopped using the rest. Of two
//! workers that reach for the same part, at least one therefore sees the other.
//!
//! A record without a [`Reservation`] stands for the worker's share of the lanes. That is the normal state.
//! Workers write reservations only while one of them is short. Each then states its [`need`], and all
//! compute the same [division](divide): with 12 requests a second and needs of 12, 2, 1 and 1, they get 8, 2, 1 and 1.

mod need;

use queuebox_core::ports::lanes::LaneOwnership;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::need::{Meter, Need};
use crate::{
    config::DestinationConfig,
    outbox::{LimitUsage, Share},
};

/// Records count a rate in this many parts of the limit, so the number must be the same in all releases.
const RATE_PARTS: u32 = 65_536;

/// What the record of a worker says about the limits of one Destination.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Reservations {
    /// It counts requests.
    in_flight: Option<Reservation>,
    /// It counts [`RATE_PARTS`].
    rate: Option<Reservation>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Reservation {
    reserved: u32,
    need: u32,
    /// The worker has needed more than its share of the lanes for a while.
    is_short: bool,
}

/// The workers of a read of the lanes, as one of them sees them.
pub struct Workers<'a> {
    pub ownership: &'a LaneOwnership,
    pub own_name: &'a str,
    pub lane_count: u8,
    /// The read of the lanes shows the last record of this worker.
    pub is_stored: bool,
}

impl Workers<'_> {
    fn lanes_of(&self, worker: &str) -> usize {
        self.ownership.lanes_of(worker).len() as usize
    }

    /// The part of `limit` that goes with this many lanes.
    fn share_of_lanes(&self, lanes: usize, limit: u32) -> u32 {
        let share = u64::from(limit) * lanes as u64 / u64::from(self.lane_count);
        (share as u32).max(u32::from(lanes > 0))
    }
}

/// This worker's part in the limits of one Destination.
#[derive(Default)]
pub struct DestinationShare {
    meter: Meter,
    in_flight: LimitShare,
    rate: LimitShare,
}

impl DestinationShare {
    /// Takes a read of the lanes, with the reservations of the other live workers by their names.
    pub fn update(
        &mut self,
        config: &DestinationConfig,
        usage: LimitUsage,
        workers: &Workers<'_>,
        others: &[(&str, Reservations)],
        now: Instant,
    ) {
        if others.is_empty() {
            *self = Self::default();
            return;
        }
        self.meter.record(usage, config.settings.rate, now);
        let of_others = |limit: fn(&Reservations) -> Option<Reservation>| -> Vec<(&str, Reservation)> {
            others.iter().filter_map(|(name, all)| Some((*name, limit(all)?))).collect()
        };
        self.in_flight.update(
            config.settings.max_in_flight,
            self.meter.in_flight(),
            workers,
            &of_others(|it| it.in_flight),
        );
        if config.settings.rate.is_some() {
            self.rate.update(RATE_PARTS, self.meter.rate(), workers, &of_others(|it| it.rate));
        }
    }

    /// What the dispatcher may use. It must learn this before the reservations are written.
    pub fn share(&self) -> Share {
        let of_rate = self.rate.usable.map(|parts| f64::from(parts.max(1)) / f64::from(RATE_PARTS));
        Share { in_flight: self.in_flight.usable, of_rate }
    }

    /// What the worker's record is to say, if anything.
    pub fn reservations(&self) -> Option<Reservations> {
        Some(Reservations { in_flight: self.in_flight.reservation, rate: self.rate.reservation })
            .filter(|it| *it != Reservations::default())
    }
}

/// This worker's part in one limit. `None` stands for its share of the lanes.
#[derive(Default)]
struct LimitShare {
    usable: Option<u32>,
    reservation: Option<Reservation>,
}

impl LimitShare {
    fn update(&mut self, limit: u32, need: Need, workers: &Workers<'_>, others: &[(&str, Reservation)]) {
        let own_lanes = workers.lanes_of(workers.own_name);
        let by_lanes = workers.share_of_lanes(own_lanes, limit);
        let is_short = own_lanes > 0 && need.lasting > by_lanes;
        if !is_short && others.is_empty() && self.reservation.is_none() {
            self.usable = None;
            return;
        }
        // The lanes of workers without a reservation keep their share, and so do those that a worker may just be taking.
        let lanes = own_lanes + others.iter().map(|(name, _)| workers.lanes_of(name)).sum::<usize>();
        let pool = workers.share_of_lanes(lanes, limit);
        let free = others.iter().fold(pool, |free, (_, other)| free.saturating_sub(other.reserved));

        // An idle worker keeps a little, from which its need can grow.
        let own_need = if own_lanes == 0 { 0 } else { need.current.max(by_lanes.div_ceil(16)).min(limit) };
        let is_contested = is_short || others.iter().any(|(_, other)| other.is_short);
        let target = if is_contested {
            let needs = others.iter().map(|(name, other)| (other.need, *name));
            divide(pool, needs.chain([(own_need, workers.own_name)]).collect(), workers.own_name)
        } else {
            by_lanes
        };
        let target = target.min(free);

        let usable_before = self.usable.unwrap_or(by_lanes);
        let stored =
            if workers.is_stored { self.reservation.map_or(by_lanes, |it| it.reserved) } else { usable_before };
        self.usable = Some(target.min(stored));
        // The dispatcher may still act on the last share, and its requests have to end first.
        let reserved = target.max(usable_before).max(need.in_use);
        self.reservation =
            (is_contested || reserved > by_lanes).then_some(Reservation { reserved, need: own_need, is_short });
    }
}

/// The part of `pool` for `worker`. Small needs are met in full, and the others get equal parts of the rest. What nobody
/// needs is spread evenly.
fn divide(mut pool: u32, mut needs: Vec<(u32, &str)>, worker: &str) -> u32 {
    needs.retain(|(need, _)| *need > 0);
    needs.sort_unstable();
    let count = needs.len() as u32;
    let spare = needs.iter().fold(pool, |spare, (need, _)| spare.saturating_sub(*need));
    for ((need, name), left) in needs.into_iter().zip((1..=count).rev()) {
        let part = (need + spare / count).min(pool / left);
        if name == worker {
            return part;
        }
        pool -= part;
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_needs_are_met_and_the_rest_is_divided() {
        let names = ["a", "b", "c", "d"];
        let parts =
            |pool, needs: [u32; 4]| names.map(|name| divide(pool, needs.into_iter().zip(names).collect(), name));
        assert_eq!(parts(12, [12, 2, 1, 1]), [8, 2, 1, 1]);
        assert_eq!(parts(10, [10; 4]), [2, 2, 3, 3]);
        assert_eq!(parts(12, [4, 1, 1, 0]), [6, 3, 3, 0]);
    }

    #[test]
    fn stored_reservations_are_read() {
        let stored = r#"{"inFlight": null, "rate": {"reserved": 3, "need": 9, "isShort": true}, "later": 1}"#;
        let rate = Some(Reservation { reserved: 3, need: 9, is_short: true });
        assert_eq!(serde_json::from_str::<Reservations>(stored).unwrap(), Reservations { in_flight: None, rate });
    }
}
