//! A message with all its copies, which tell who has had it.

use std::collections::BTreeSet;

use queuebox_core::{
    Fault, Uuid,
    expansion::ExpansionNote,
    message::State,
    ports::{
        MessageHistory, Scope,
        endpoints::Recipient,
        history::{Direction, HistoryFilter, HistoryRow},
    },
    routing::{Router, Rule, Way},
    settings::OnSent,
};

use crate::outbox::copies;

/// No message gets more copies than this.
const COPIES_MAX: u32 = 100_000;
const PAGE: u32 = 1_000;

pub struct Family {
    pub parent_id: Uuid,
    /// The state of the copies that are to move.
    state: State,
    /// The oldest first.
    pub copies: Vec<HistoryRow>,
    /// The destinations that have got a copy. `None` if copies may have been deleted without a trace.
    recorded: Option<BTreeSet<String>>,
    /// The [note](ExpansionNote::has_moved) of the parent says so.
    has_moved: bool,
    /// The application has addressed the message to one endpoint.
    is_addressed: bool,
}

impl Family {
    /// Reads the parent first, so that the copies show each move that its note has.
    pub async fn read(
        history: &dyn MessageHistory,
        parent_id: Uuid,
        on_sent: OnSent,
        state: State,
    ) -> Result<Self, Fault> {
        let parent = rows(history, vec![parent_id]).await?.pop();
        // A copy for a destination with endpoints may have copies of its own.
        let original = rows(history, Vec::from_iter(parent.iter().filter_map(|row| row.parent_id))).await?.pop();
        let filter = HistoryFilter { parent_id: Some(parent_id), includes_locked: true, ..HistoryFilter::default() };
        let copies = history.page(Scope::Outbox, &filter, Direction::OldestFirst, None, COPIES_MAX).await?;
        let recorded = match parent.as_ref().map(note_of) {
            Some(Some(note)) => Some(note.destinations),
            Some(None) if on_sent != OnSent::Delete => {
                Some(copies.iter().map(|it| recipient(it).name.to_owned()).collect())
            }
            _ => None,
        };
        let earlier = original.as_ref().and_then(note_of).into_iter().flat_map(|note| note.destinations);
        Ok(Self {
            parent_id,
            state,
            recorded: recorded.map(|names| names.into_iter().chain(earlier).collect()),
            has_moved: parent.as_ref().and_then(note_of).is_some_and(|note| note.has_moved),
            is_addressed: parent.is_some_and(|row| row.endpoint().is_some()),
            copies,
        })
    }

    /// The copies that are to move, because their destination has left their route.
    pub fn stranded<'a, R: Router + ?Sized>(&'a self, routes: &'a R) -> impl Iterator<Item = &'a HistoryRow> {
        self.copies.iter().filter(|copy| copy.state == self.state && is_stranded(copy, routes))
    }

    /// The destinations that have had the message, or whose copy is not stranded. A rename leaves the former name in the
    /// note, so the id of a stranded copy tells which name stands for it.
    pub fn served<R: Router + ?Sized>(&self, routes: &R) -> BTreeSet<String> {
        let stranded = Vec::from_iter(self.stranded(routes));
        let stands_for = |name: &str, copy: &HistoryRow| {
            let own = recipient(copy);
            routes.current_name(name) == routes.current_name(own.name)
                || copies::was_made_for(copy.id, self.parent_id, &Recipient { name, ..own }.column())
        };
        let names = self.recorded.iter().flatten().filter(|name| !stranded.iter().any(|copy| stands_for(name, copy)));
        names.map(|name| routes.current_name(name).to_owned()).collect()
    }

    /// Who gets a stranded copy, as the column `destination`. The [`served`](Self::served) destinations need none, and
    /// neither do the [`companions`]. Nobody gets it if both are unknown.
    pub fn successors<R: Router + ?Sized>(
        &self,
        routes: &R,
        route: Rule<'_>,
        copy: &HistoryRow,
        served: &BTreeSet<String>,
        companions: Option<&BTreeSet<String>>,
    ) -> Vec<String> {
        if self.recorded.is_none() && companions.is_none() {
            return Vec::new();
        }
        let has_copy = |wanted: Recipient<'_>| {
            let is_for_it = |other: &HistoryRow| {
                let Recipient { name, endpoint } = recipient(other);
                endpoint == wanted.endpoint && routes.current_name(name) == wanted.name
            };
            served.contains(wanted.name)
                || companions.is_some_and(|names| names.contains(wanted.name))
                || self.copies.iter().any(is_for_it)
                || (self.is_addressed && wanted.endpoint.is_none())
        };
        let successors = routes.successors(route, copy.destination.as_deref().unwrap_or_default(), has_copy);
        successors.into_iter().map(Recipient::column).collect()
    }
}

/// Returns the destinations that were in a route together with `departed`, by the newest copy in this state that tells.
///
/// They are no successors, even if they joined too late for an older copy. They have had later messages of its key.
pub async fn companions<R: Router + Sync + ?Sized>(
    history: &dyn MessageHistory,
    routes: &R,
    on_sent: OnSent,
    route: usize,
    departed: &str,
    state: State,
) -> Result<Option<BTreeSet<String>>, Fault> {
    let filter = HistoryFilter { states: vec![state], ..HistoryFilter::default() };
    let is_of_route = |row: &HistoryRow| routes.candidates(topic(row), None).any(|rule| rule.index == route);
    let mut after = None;
    loop {
        let page = history.page(Scope::Outbox, &filter, Direction::HighestSequenceFirst, after, PAGE).await?;
        let alike =
            page.iter().filter(|row| recipient(row).name == departed && is_of_route(row) && is_stranded(row, routes));
        let mut parents = rows(history, alike.filter_map(|row| row.parent_id).collect()).await?;
        parents.retain(|parent| note_of(parent).map_or(on_sent != OnSent::Delete, |note| !note.has_moved));
        if let Some(newest) = parents.iter().max_by_key(|parent| parent.sequence) {
            let family = Family::read(history, newest.id, on_sent, state).await?;
            // Another worker has moved or ended that copy meanwhile, so this page is read again.
            if family.has_moved || !family.stranded(routes).any(|copy| recipient(copy).name == departed) {
                continue;
            }
            return Ok(Some(family.served(routes)));
        }
        if page.len() < PAGE as usize {
            return Ok(None);
        }
        after = page.last().map(HistoryRow::place_by_sequence);
    }
}

pub async fn rows(history: &dyn MessageHistory, ids: Vec<Uuid>) -> Result<Vec<HistoryRow>, Fault> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let filter = HistoryFilter { ids, includes_locked: true, ..HistoryFilter::default() };
    history.page(Scope::Outbox, &filter, Direction::OldestFirst, None, PAGE).await
}

fn note_of(parent: &HistoryRow) -> Option<ExpansionNote> {
    ExpansionNote::parse(parent.last_error.as_deref()?)
}

pub fn recipient(copy: &HistoryRow) -> Recipient<'_> {
    Recipient::parse(copy.destination.as_deref().unwrap_or_default())
}

pub fn topic(row: &HistoryRow) -> &str {
    row.topic.as_deref().unwrap_or_default()
}

pub fn is_stranded<R: Router + ?Sized>(row: &HistoryRow, routes: &R) -> bool {
    routes.way(topic(row), row.destination.as_deref(), row.parent_id.is_some()) == Way::Stranded
}
