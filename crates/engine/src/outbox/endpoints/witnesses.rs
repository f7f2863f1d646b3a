//! A small sample of the endpoints that worked lately. It does no I/O.
//!
//! The sample is stored, because a mistake in the manifests comes with a restart. It prefers different tenants and hosts, so
//! that a large one does not push the others out.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use foldhash::HashMap;
use queuebox_core::ports::endpoints::Endpoint;
use sha2::{Digest as _, Sha256};

use super::network::host;

/// A stored witness has the digests of its id, tenant and host in 3, 2 and 2 bytes, and its time in 2.
const WITNESS_BYTES: usize = 9;
/// In base64, this many fit into the 255 characters of a record.
const WITNESSES_MAX: usize = 21;
/// Times are hours since 1970, and wrap around. A witness stays for a day, counted back from the latest success of any.
const KEPT_HOURS: u16 = 24;
/// After this time without a success, a witness gives way to a busier endpoint.
const IDLE_HOURS: u16 = 2;

/// Stands for the id of an endpoint.
pub type IdDigest = [u8; 3];

/// The first bytes of SHA-256. They are stored, so they must be the same in all releases.
pub fn digest<const N: usize>(text: &str) -> [u8; N] {
    let hash = Sha256::digest(text);
    std::array::from_fn(|index| hash[index])
}

/// The digests of an endpoint's tenant and host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Owner {
    tenant: [u8; 2],
    host: [u8; 2],
}

impl Owner {
    pub fn of(endpoint: &Endpoint) -> Self {
        Self { tenant: digest(&endpoint.tenant), host: digest(&host(&endpoint.url).to_lowercase()) }
    }
}

/// How many tenants or hosts fail and work. One fails if most of its endpoints do.
#[derive(Clone, Copy)]
pub struct Count {
    pub failing: usize,
    pub working: usize,
}

impl Count {
    fn of(results: impl Iterator<Item = ([u8; 2], bool)>) -> Self {
        let mut balances = HashMap::<[u8; 2], i32>::default();
        for (name, fails) in results {
            *balances.entry(name).or_default() += if fails { -1 } else { 1 };
        }
        let failing = balances.values().filter(|balance| **balance < 0).count();
        Self { failing, working: balances.len() - failing }
    }
}

/// The results of some endpoints, in which each tenant and each host counts once.
pub struct Tally {
    pub tenants: Count,
    hosts: Count,
}

impl Tally {
    /// Takes endpoints, each with whether it fails.
    pub fn of(results: impl Iterator<Item = (Owner, bool)> + Clone) -> Self {
        Self {
            tenants: Count::of(results.clone().map(|(owner, fails)| (owner.tenant, fails))),
            hosts: Count::of(results.map(|(owner, fails)| (owner.host, fails))),
        }
    }

    pub fn do_most_fail(&self) -> bool {
        self.tenants.failing > self.tenants.working && self.hosts.failing > self.hosts.working
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Witness {
    pub id: IdDigest,
    pub owner: Owner,
    /// The hour of its last success.
    pub hour: u16,
}

impl Witness {
    /// The hours since its last success. Another worker may have stored it in the next hour already.
    fn age(&self, hour: u16) -> u16 {
        hour.wrapping_sub(self.hour).cast_signed().unsigned_abs()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Witnesses(Vec<Witness>);

impl Witnesses {
    /// An unreadable record is an empty sample.
    pub fn parse(record: &str) -> Self {
        let bytes = BASE64.decode(record).unwrap_or_default();
        let witness = |it: &[u8; WITNESS_BYTES]| Witness {
            id: [it[0], it[1], it[2]],
            owner: Owner { tenant: [it[3], it[4]], host: [it[5], it[6]] },
            hour: u16::from_be_bytes([it[7], it[8]]),
        };
        Self(bytes.as_chunks().0.iter().map(witness).collect())
    }

    pub fn record(&self) -> String {
        let bytes = |it: &Witness| [&it.id[..], &it.owner.tenant, &it.owner.host, &it.hour.to_be_bytes()].concat();
        BASE64.encode(Vec::from_iter(self.0.iter().flat_map(bytes)))
    }

    pub fn all(&self) -> &[Witness] {
        &self.0
    }

    /// Takes note of a success. A witness that `fails` gives way to no other, because it may be the first of many.
    pub fn add(&mut self, new: Witness, fails: impl Fn(&Witness) -> bool) {
        self.0.retain(|it| it.age(new.hour) <= KEPT_HOURS);
        if let Some(known) = self.0.iter_mut().find(|it| it.id == new.id) {
            *known = new;
        } else if self.0.len() < WITNESSES_MAX {
            self.0.push(new);
        } else {
            let rank = |it: &Witness| (self.crowd(it.owner, it.id), it.age(new.hour) >= IDLE_HOURS);
            let is_worse = |it: &Witness| !fails(it) && rank(it) > (self.crowd(new.owner, it.id), false);
            let worst = self.0.iter().enumerate().filter(|(_, it)| is_worse(it)).max_by_key(|(_, it)| rank(it));
            if let Some((index, _)) = worst {
                self.0[index] = new;
            }
        }
    }

    /// How often the tenant and the host of an `owner` occur among the witnesses, `without` one of them.
    fn crowd(&self, owner: Owner, without: IdDigest) -> usize {
        let others = self.0.iter().filter(|it| it.id != without);
        others.clone().filter(|it| it.owner.tenant == owner.tenant).count()
            + others.filter(|it| it.owner.host == owner.host).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn witness(id: &str, host: &str, hour: u16) -> Witness {
        Witness { id: digest(id), owner: Owner { tenant: digest(id), host: digest(host) }, hour }
    }

    #[test]
    fn a_stored_record_stays_readable() {
        let stored = Witnesses::parse("a4aya4a45wEC");
        assert_eq!(stored.all(), [witness("1", "a.example", 258)]);
        assert_eq!(stored.record(), "a4aya4a45wEC");
    }

    #[test]
    fn a_witness_that_fails_stays_for_a_day_and_idle_ones_give_way() {
        let (mut all, failing) = (Witnesses::default(), witness("failing", "a", u16::MAX));
        all.add(failing, |_| false);
        for (hour, is_kept) in [(0, true), (5, true), (23, true), (25, false)] {
            (0..50).for_each(|n| all.add(witness(&format!("{hour} {n}"), "a", hour), |it| *it == failing));
            assert_eq!(all.all().contains(&failing), is_kept);
            assert!(all.all().iter().all(|it| it.hour == hour || *it == failing) && all.record().len() <= 255);
        }
    }
}
