//! Passes waiting copies on when their destination has left the routes of their topic. The rule is
//! [`Router::successors`], and a [`family`] tells it who has a copy already.
//!
//! > All stranded copies of a message move in one write, after which each successor has exactly one.
//!
//! A copy keeps its row and its id, so a receiver behind both names recognizes a repeat. Nothing about earlier routes is
//! remembered, so a revert is a change like any other.

mod dead_letters;
mod family;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use queuebox_core::{
    Fault, Uuid,
    expansion::ExpansionNote,
    message::{DeadCode, OutboxRow, State},
    ports::{
        MessageHistory, Store,
        endpoints::Recipient,
        history::HistoryRow,
        outbox::{Child, Move},
    },
    routing::{Router, Way},
    settings::OnSent,
};
use tokio::{
    sync::{Mutex, Semaphore},
    time::Instant,
};

use self::family::{Family, companions, is_stranded, recipient, topic};
use super::{copies, routing::Candidates, scheduler::Decision};
use crate::{condition, config::RelayConfig};

/// The router evaluates hundreds of rows at a time, which must leave connections for the lease and the polls.
const LOOKUPS_MAX: usize = 2;
/// A search for [`companions`] may read all waiting rows.
const COMPANIONS_KEPT_FOR: Duration = Duration::from_secs(60);

/// Returns the recipients to which a worker will pass a waiting copy. It is `None` unless that copy is stranded, and its
/// route needs no condition.
///
/// # Errors
/// The database failed.
pub async fn successors_of<R: Router + Sync + ?Sized>(
    history: &dyn MessageHistory,
    routes: &R,
    on_sent: OnSent,
    copy: &HistoryRow,
) -> Result<Option<Vec<String>>, Fault> {
    let route = routes.decided_route(topic(copy), None).filter(|_| is_stranded(copy, routes));
    let Some((route, parent_id)) = route.zip(copy.parent_id) else { return Ok(None) };
    let family = Family::read(history, parent_id, on_sent, State::Pending).await?;
    let companions = companions(history, routes, on_sent, route.index, recipient(copy).name, State::Pending).await?;
    Ok(Some(family.successors(routes, route, copy, &family.served(routes), companions.as_ref())))
}

/// The `last_error` of a stranded copy that goes nowhere.
pub(super) fn without_successor(topic: &str, destination: &str) -> String {
    DeadCode::NoRoute.because(&format!(
        "destination {destination:?} is no longer in a route for topic {topic:?}: add it again, discard the message, or \
         replay it with `--destination {} --to NAME`",
        Recipient::parse(destination).name
    ))
}

/// The result of a search for [`companions`].
struct KnownCompanions {
    route: usize,
    departed: String,
    state: State,
    names: Option<BTreeSet<String>>,
    read_at: Instant,
}

/// Decides for the router of a worker what becomes of stranded copies.
pub(super) struct Mover {
    relay: Arc<RelayConfig>,
    store: Arc<dyn Store>,
    lookups: Semaphore,
    companions: Mutex<Vec<KnownCompanions>>,
    /// The stranded dead letters that have no successor.
    staying: parking_lot::Mutex<foldhash::HashSet<Uuid>>,
    /// The destinations between which the log has reported moves.
    reported: parking_lot::Mutex<BTreeSet<(String, String)>>,
}

impl Mover {
    pub fn new(relay: Arc<RelayConfig>, store: Arc<dyn Store>) -> Self {
        Self {
            relay,
            store,
            lookups: Semaphore::new(LOOKUPS_MAX),
            companions: Mutex::default(),
            staying: Default::default(),
            reported: Default::default(),
        }
    }

    pub fn is_for(&self, row: &OutboxRow) -> bool {
        self.relay.way(&row.topic, row.destination.as_deref(), row.parent_id.is_some()) == Way::Stranded
    }

    pub async fn decide(&self, routes: &Candidates, row: &OutboxRow) -> Decision {
        let route = match condition::first_match(routes, &row.into()).await {
            Ok(Some(route)) if !self.relay.routes[route].destinations.is_empty() => route,
            Ok(dropping_or_none) => return Decision::Route(dropping_or_none),
            Err(why) => return Decision::Dead(DeadCode::Condition.because(&why)),
        };
        let _permit = self.lookups.acquire().await;
        self.look_up(route, row).await.unwrap_or_else(|fault| {
            tracing::warn!(message_id = %row.id, "cannot read the other copies of a message: {fault}");
            Decision::Postponed
        })
    }

    /// Logs the first move between two destinations.
    pub fn report(&self, change: &Move) {
        let from = Recipient::parse(&change.from).name;
        for to in change.moved.iter().chain(&change.added).map(|copy| Recipient::parse(&copy.destination).name) {
            if self.reported.lock().insert((from.to_owned(), to.to_owned())) {
                tracing::info!(from, to, "passing waiting copies to a destination that has joined their route");
            }
        }
    }

    async fn look_up(&self, route: usize, row: &OutboxRow) -> Result<Decision, Fault> {
        let Some((parent_id, from)) = row.parent_id.zip(row.destination.as_deref()) else {
            return Ok(Decision::Outdated);
        };
        let (relay, rule) = (&*self.relay, self.relay.routes[route].rule(route));
        let family = Family::read(&*self.store, parent_id, relay.outbox.on_sent, State::Pending).await?;
        let mut stranded = Vec::from_iter(family.stranded(relay));
        stranded.sort_by_key(|copy| copy.id != row.id);
        if stranded.first().is_none_or(|copy| copy.id != row.id || copy.destination != row.destination) {
            return Ok(Decision::Outdated);
        }
        let served = family.served(relay);
        let (mut successors, mut destinations) = (Vec::with_capacity(stranded.len()), served.clone());
        for copy in stranded {
            let companions = self.companions(route, recipient(copy).name, State::Pending).await?;
            successors.push((copy.id, family.successors(relay, rule, copy, &served, companions.as_ref())));
            // Only they may tell who has had the message.
            destinations.extend(companions.into_iter().flatten().filter(|name| rule.destinations.contains(name)));
        }
        if successors.first().is_none_or(|(_, own)| own.is_empty()) {
            return Ok(Decision::Dead(without_successor(&row.topic, from)));
        }
        let Assignment { moved, merged, added } = assign(&family, &successors);
        let may_repeat = served.iter().any(|name| !rule.destinations.contains(name));
        destinations.extend(moved.iter().chain(&added).map(|copy| Recipient::parse(&copy.destination).name.to_owned()));
        let note = ExpansionNote { destinations, has_moved: true }.to_string();
        let (position, version) = (row.position(), row.version());
        let change = Move { position, version, from: from.to_owned(), parent_id, note, moved, merged, added };
        Ok(Decision::Move { change: Box::new(change), may_repeat })
    }

    async fn companions(&self, route: usize, departed: &str, state: State) -> Result<Option<BTreeSet<String>>, Fault> {
        let mut known = self.companions.lock().await;
        known.retain(|it| it.read_at.elapsed() < COMPANIONS_KEPT_FOR);
        if let Some(found) = known.iter().find(|it| it.route == route && it.departed == departed && it.state == state) {
            return Ok(found.names.clone());
        }
        let names = companions(&*self.store, &*self.relay, self.relay.outbox.on_sent, route, departed, state).await?;
        let departed = departed.to_owned();
        known.push(KnownCompanions { route, departed, state, names: names.clone(), read_at: Instant::now() });
        Ok(names)
    }
}

/// The lists of a [`Move`].
#[derive(Default)]
struct Assignment {
    moved: Vec<Child>,
    merged: Vec<Uuid>,
    added: Vec<Child>,
}

/// Gives each successor one copy. `successors` has those of each stranded copy. A copy that has none stays as it is.
fn assign(family: &Family, successors: &[(Uuid, Vec<String>)]) -> Assignment {
    let mut open = BTreeSet::from_iter(successors.iter().flat_map(|(_, recipients)| recipients));
    let mut assignment = Assignment::default();
    for (id, recipients) in successors.iter().filter(|(_, recipients)| !recipients.is_empty()) {
        // After a revert, a copy goes back to the receiver that may know its id.
        let free = recipients.iter().filter(|it| open.contains(it));
        match free.min_by_key(|it| !copies::was_made_for(*id, family.parent_id, it)) {
            Some(recipient) => {
                open.remove(recipient);
                assignment.moved.push(Child::new(*id, recipient.clone()));
            }
            None => assignment.merged.push(*id),
        }
    }
    for recipient in open {
        // A copy that has moved away from this recipient still has its id.
        let mut id = copies::own_id(family.parent_id, recipient);
        while family.copies.iter().any(|copy| copy.id == id) {
            id = copies::own_id(id, recipient);
        }
        assignment.added.push(Child::new(id, recipient.clone()));
    }
    assignment
}
