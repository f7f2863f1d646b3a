//! What a running worker is doing: its attempts, and the abandoned handlers that have outlived theirs.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use tokio::{task::JoinHandle, time::Instant};

use crate::ClaimedMessage;

/// With this number of abandoned handlers, a worker claims nothing.
const MAX_ABANDONED: usize = 100;
/// After this number of leases, a handler without a time limit probably hangs.
const STUCK_LEASES: u32 = 10;

/// No change under these locks can be left half done, so a panic spoils nothing.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The place of one attempt. Dropping it frees the place.
pub(crate) struct Place {
    pub(crate) row: ClaimedMessage,
    pub(crate) claimed_at: Instant,
    pub(crate) renewed_at: Mutex<Instant>,
    activity: Arc<Activity>,
}

impl Place {
    pub(crate) fn was_renewed(&self) -> bool {
        *lock(&self.renewed_at) > self.claimed_at
    }

    /// Counts the handler of this attempt until `ending` has finished.
    pub(crate) fn abandon(&self, ending: JoinHandle<()>) {
        self.activity.abandoned().push((self.row.id.clone(), ending));
    }
}

pub(crate) struct Activity {
    lease: Duration,
    /// The number of old attempts that stops the worker. With a time limit there is none.
    stuck_at: Option<usize>,
    pub(crate) read_error: Mutex<Option<String>>,
    // In both lists the oldest comes first.
    places: Mutex<Vec<Weak<Place>>>,
    abandoned: Mutex<Vec<(String, JoinHandle<()>)>>,
}

impl Activity {
    pub(crate) fn new(lease: Duration, stuck_at: Option<usize>) -> Self {
        Self { lease, stuck_at, read_error: Mutex::default(), places: Mutex::default(), abandoned: Mutex::default() }
    }

    pub(crate) fn take_place(self: &Arc<Self>, row: ClaimedMessage, claimed_at: Instant) -> Arc<Place> {
        let place = Arc::new(Place { row, claimed_at, renewed_at: Mutex::new(claimed_at), activity: self.clone() });
        let mut places = lock(&self.places);
        places.retain(|place| place.strong_count() > 0);
        places.push(Arc::downgrade(&place));
        place
    }

    pub(crate) fn places(&self) -> Vec<Arc<Place>> {
        lock(&self.places).iter().filter_map(Weak::upgrade).collect()
    }

    fn abandoned(&self) -> MutexGuard<'_, Vec<(String, JoinHandle<()>)>> {
        let mut abandoned = lock(&self.abandoned);
        abandoned.retain(|(_, ending)| !ending.is_finished());
        abandoned
    }

    /// Says whether an attempt may still regain a lease that has ended. A claim would take over from this very worker then.
    pub(crate) fn is_overdue(&self) -> bool {
        self.places().iter().any(|place| lock(&place.renewed_at).elapsed() > self.lease)
    }

    pub(crate) fn may_claim(&self) -> bool {
        !self.is_overdue() && self.abandoned().len() < MAX_ABANDONED
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let unreadable = lock(&self.read_error).as_ref().map(|error| format!("cannot read the inbox: {error}"));
        unreadable.or_else(|| self.stall())
    }

    /// Says which handlers keep the worker from taking messages.
    pub(crate) fn stall(&self) -> Option<String> {
        let mut stuck = self.places();
        stuck.retain(|place| place.claimed_at.elapsed() / STUCK_LEASES > self.lease);
        let abandoned = self.abandoned();
        let (reason, oldest) = if abandoned.len() >= MAX_ABANDONED {
            (format!("{MAX_ABANDONED} abandoned handlers still run"), &abandoned.first()?.0)
        } else if stuck.len() >= self.stuck_at? {
            (format!("all handlers have run for more than {STUCK_LEASES} leases"), &stuck.first()?.row.id)
        } else {
            return None;
        };
        Some(format!("takes no messages: {reason}, the oldest for message {oldest}"))
    }
}
