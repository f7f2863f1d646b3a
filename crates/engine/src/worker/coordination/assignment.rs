//! Who should own which lane: a pure rule that every worker computes alike from the same read of the lanes (contract 5.2).
//!
//! Fair share: about lanes / live workers each; one more for those who own most already, so that a newcomer moves no lane without
//! need (a SQLite file has one lane: its owner keeps it). A worker takes free lanes and lanes of dead owners up to its share, and gives
//! what is above it to the workers below theirs. Since the rule is the same for all and deterministic, no lane is given twice.

use queuebox_core::{
    Lane,
    ports::lanes::{LaneOwnership, Take},
};

/// What a worker should do about the lanes of one scope.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    pub stand_by: Option<StandBy>,
    /// Lanes to take.
    pub take: Vec<Take>,
    /// Lanes to give, with their new owner.
    pub give: Vec<(Lane, String)>,
}

/// Why a worker owns nothing: another Relay or lane hash is at work on this table, or every lane has its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StandBy {
    pub reason: String,
    /// The identity of that other Relay.
    pub other_relay: Option<String>,
}

/// The worker for which a plan is made.
#[derive(Debug, Clone, Copy)]
pub struct Me<'a> {
    /// Its name.
    pub worker: &'a str,
    /// UID of its Relay.
    pub relay_uid: &'a str,
    /// Name of its hash.
    pub lane_hash: &'a str,
    /// 64, or 1.
    pub lane_count: u8,
    /// The workers that stop or have [stepped aside](crate::worker::protocols), and so have no share.
    pub aside: &'a [String],
}

/// The plan of `me`, which gives away the first of its `givable` lanes.
pub fn plan(ownership: &LaneOwnership, me: Me<'_>, givable: &[Lane]) -> Plan {
    if let Some(stand_by) = stranger(ownership, me) {
        return Plan { stand_by: Some(stand_by), ..Plan::default() };
    }
    let mut live: Vec<&str> = ownership
        .workers
        .iter()
        .filter(|worker| worker.live && worker.relay_uid == me.relay_uid && worker.lane_hash == me.lane_hash)
        .map(|worker| worker.worker.as_str())
        .collect();
    live.sort_unstable();
    live.dedup();
    let Some(my_index) = live.iter().position(|worker| *worker == me.worker) else {
        return Plan::default();
    };
    let owned = Vec::from_iter(live.iter().map(|worker| ownership.lanes_of(worker).len() as usize));
    let serving = Vec::from_iter((0..live.len()).filter(|index| !me.aside.iter().any(|it| it == live[*index])));
    let is_serving = serving.contains(&my_index);
    let shares = shares(usize::from(me.lane_count), &owned, serving);
    let stand_by = (shares[my_index] == 0 && owned[my_index] == 0 && is_serving).then(|| {
        let reason = format!(
            "other workers own all lanes ({} lanes for {} workers); this worker takes over when one of them stops",
            me.lane_count,
            live.len()
        );
        StandBy { reason, other_relay: None }
    });
    let missing = |index: usize| shares[index].saturating_sub(owned[index]);
    let surplus = |index: usize| owned[index].saturating_sub(shares[index]);
    // Each worker leaves those to the workers before it that they are missing, so that joiners do not reach for the same lanes.
    let before: usize = (0..my_index).map(missing).sum();
    let mut free = free_lanes(ownership, me.lane_count, &live);
    let before = if before >= free.len() { 0 } else { before };
    free.rotate_left(before);
    free.truncate(missing(my_index));
    // In the same way, the workers before this one give their surplus to the first that are missing lanes.
    let places = (0..live.len()).flat_map(|index| std::iter::repeat_n(live[index], missing(index)));
    let successors = places.skip((0..my_index).map(surplus).sum()).take(surplus(my_index));
    let give = givable.iter().copied().zip(successors.map(str::to_owned)).collect();
    Plan { stand_by, take: free, give }
}

/// Lanes that each worker should own. Those that are left over after division go to the workers that own most, then by name.
fn shares(lanes: usize, owned: &[usize], mut serving: Vec<usize>) -> Vec<usize> {
    serving.sort_by_key(|index| std::cmp::Reverse(owned[*index]));
    let mut shares = vec![0; owned.len()];
    for (rank, index) in serving.iter().enumerate() {
        shares[*index] = lanes / serving.len() + usize::from(rank < lanes % serving.len());
    }
    shares
}

/// A live owner of a lane that is not of our kind.
fn stranger(ownership: &LaneOwnership, me: Me<'_>) -> Option<StandBy> {
    let owners = ownership.lanes.iter().filter_map(|lane| lane.worker.as_deref());
    for owner in owners {
        let Some(worker) = ownership.workers.iter().find(|worker| worker.worker == owner && worker.live) else {
            continue;
        };
        if worker.relay_uid != me.relay_uid {
            let reason = format!(
                "{} works these tables; this worker takes over when no worker of that Relay is left ({})",
                title(&worker.relay_uid),
                worker.relay_uid
            );
            return Some(StandBy { reason, other_relay: Some(worker.relay_uid.clone()) });
        }
        if worker.lane_hash != me.lane_hash {
            let reason = format!(
                "worker {:?} computes lanes with {}, this one with {}; it must stop first",
                worker.worker, worker.lane_hash, me.lane_hash
            );
            return Some(StandBy { reason, other_relay: None });
        }
    }
    None
}

/// A Relay as users know it. In a cluster its UID comes first, then its name and that of the cluster.
fn title(relay: &str) -> String {
    let mut words = relay.split(' ');
    match (words.next(), words.next(), words.next()) {
        (_, Some(name), Some(cluster)) => format!("Relay {name} of cluster {cluster}"),
        (_, Some(name), None) => format!("Relay {name}"),
        _ => format!("Relay {relay}"),
    }
}

/// Lanes without a live owner, those of dead owners first: their rows wait longest.
fn free_lanes(ownership: &LaneOwnership, lane_count: u8, live: &[&str]) -> Vec<Take> {
    let mut dead = Vec::new();
    let mut free = Vec::new();
    for lane in 0..lane_count {
        match ownership.lanes.iter().find(|row| row.lane == lane) {
            None => free.push(Take { lane, owner: None, term: 0 }),
            Some(row) => match row.worker.as_deref() {
                None => free.push(Take { lane, owner: None, term: row.term }),
                Some(owner) if live.contains(&owner) => {}
                Some(owner) => dead.push(Take { lane, owner: Some(owner.to_owned()), term: row.term }),
            },
        }
    }
    dead.append(&mut free);
    dead
}

#[cfg(test)]
mod tests {
    use queuebox_core::ports::lanes::{LaneRow, WorkerRow};

    use super::*;

    fn worker(name: &str, relay: &str, hash: &str, live: bool) -> WorkerRow {
        WorkerRow {
            worker: name.to_owned(),
            relay_uid: relay.to_owned(),
            config: "1/a".to_owned(),
            lane_hash: hash.to_owned(),
            live,
            lease_left_ms: 1_000,
            read_at_ms: 0,
            health: None,
        }
    }

    fn me(name: &str) -> Me<'_> {
        Me { worker: name, relay_uid: "r", lane_hash: "h/64", lane_count: 64, aside: &[] }
    }

    /// The plan of a worker that may give away all its lanes.
    fn plan(ownership: &LaneOwnership, me: Me<'_>) -> Plan {
        super::plan(ownership, me, &Vec::from_iter(ownership.lanes_of(me.worker).iter()))
    }

    fn owned(lanes: std::ops::Range<u8>, by: &str) -> Vec<LaneRow> {
        lanes.map(|lane| LaneRow { lane, worker: Some(by.to_owned()), term: 1 }).collect()
    }

    #[test]
    fn the_first_worker_takes_everything() {
        let ownership = LaneOwnership { workers: vec![worker("a", "r", "h/64", true)], lanes: vec![] };
        let plan = plan(&ownership, me("a"));
        assert_eq!((plan.take.len(), plan.give.len(), plan.stand_by), (64, 0, None));
    }

    #[test]
    fn a_joining_worker_is_given_its_share_once() {
        let workers = ["a", "b", "c"].map(|name| worker(name, "r", "h/64", true)).to_vec();
        let lanes = [owned(0..32, "a"), owned(32..64, "b")].concat();
        let ownership = LaneOwnership { workers, lanes };
        let from_a = plan(&ownership, me("a")).give;
        let from_b = plan(&ownership, me("b")).give;
        assert_eq!(from_a.len() + from_b.len(), 21);
        assert!(from_a.iter().chain(&from_b).all(|(_, to)| to == "c"));
        assert!(plan(&ownership, me("c")).take.is_empty(), "live owners are never robbed");
    }

    #[test]
    fn lanes_of_the_dead_are_shared_by_the_living() {
        let workers =
            vec![worker("a", "r", "h/64", true), worker("b", "r", "h/64", true), worker("x", "r", "h/64", false)];
        let lanes = [owned(0..22, "a"), owned(22..43, "b"), owned(43..64, "x")].concat();
        let ownership = LaneOwnership { workers, lanes };
        let a = plan(&ownership, me("a")).take;
        let b = plan(&ownership, me("b")).take;
        assert_eq!((a.len(), b.len()), (10, 11));
        assert!(a.iter().all(|take| take.owner.as_deref() == Some("x")));
    }

    #[test]
    fn one_lane_stays_with_its_owner() {
        let one = |name| Me { lane_count: 1, ..me(name) };
        let workers = ["a", "b"].map(|name| worker(name, "r", "h/64", true)).to_vec();
        let ownership = LaneOwnership { workers: workers.clone(), lanes: owned(0..1, "b") };
        let of_owner = plan(&ownership, one("b"));
        assert_eq!(of_owner, Plan::default(), "it is given to nobody");
        let of_other = plan(&ownership, one("a"));
        assert!(of_other.take.is_empty() && of_other.stand_by.is_some());
        let ownership = LaneOwnership { workers: vec![workers[0].clone()], lanes: owned(0..1, "b") };
        let of_other = plan(&ownership, one("a"));
        assert_eq!((of_other.take.len(), of_other.stand_by), (1, None));
    }

    #[test]
    fn workers_of_another_relay_are_waited_for_and_named() {
        for (relay, title) in [
            ("uid-1 team/shop east", "Relay team/shop of cluster east works these tables; "),
            ("uid-1 team/shop", "Relay team/shop works these tables; "),
            ("local/default/other", "Relay local/default/other works these tables; "),
        ] {
            let ownership = LaneOwnership {
                workers: vec![worker("a", "r", "h/64", true), worker("x", relay, "h/64", true)],
                lanes: owned(0..1, "x"),
            };
            let reason = plan(&ownership, me("a")).stand_by.unwrap().reason;
            assert!(reason.starts_with(title) && reason.contains(relay), "{reason}");
        }
        let ownership = LaneOwnership {
            workers: vec![worker("a", "r", "h/64", true), worker("x", "r", "old/64", true)],
            lanes: owned(0..1, "x"),
        };
        assert!(plan(&ownership, me("a")).stand_by.is_some_and(|it| it.reason.contains("old/64")));
        let ownership = LaneOwnership {
            workers: vec![worker("a", "r", "h/64", true), worker("x", "other", "h/64", false)],
            lanes: owned(0..64, "x"),
        };
        assert_eq!(plan(&ownership, me("a")).take.len(), 64, "a dead stranger is no hindrance");
    }
}
