//! Passes a stranded dead letter to a successor at which it holds its key. Otherwise later messages would overtake it there.

use queuebox_core::{
    Fault,
    message::{DeadCode, State},
    ports::{endpoints::Recipient, outbox::DeadOfKey},
    routing::{Router, Way},
};

use super::{
    Mover,
    family::{Family, recipient, rows},
};

/// Beyond this many dead letters without a successor, each is looked up again.
const STAYING_MAX: usize = 100_000;

impl Mover {
    /// Takes the dead letters of keys that are about to be read. Returns whether one of them has another destination now.
    pub async fn pass_dead_letters(&self, letters: &[DeadOfKey]) -> Result<bool, Fault> {
        let mut has_moved = false;
        for letter in letters {
            let id = letter.position.id;
            let way = self.relay.way(&letter.topic, letter.destination.as_deref(), letter.is_child);
            if way != Way::Stranded || self.staying.lock().contains(&id) {
                continue;
            }
            if let Some(to) = self.holding_successor(letter).await? {
                self.store.set_destinations(&[id], Some(&to)).await?;
                let destination = Recipient::parse(&to).name;
                tracing::info!(message_id = %id, destination, "a dead letter holds its key at a new destination");
                has_moved = true;
            } else {
                let mut staying = self.staying.lock();
                if staying.len() >= STAYING_MAX {
                    staying.clear();
                }
                staying.insert(id);
            }
        }
        Ok(has_moved)
    }

    async fn holding_successor(&self, letter: &DeadOfKey) -> Result<Option<String>, Fault> {
        let relay = &*self.relay;
        let holds_at = |name: &str| relay.holds_key_at(name, &letter.topic);
        let route = relay.decided_route(&letter.topic, None);
        let Some(route) = route.filter(|route| route.destinations.iter().any(|name| holds_at(name))) else {
            return Ok(None);
        };
        // A copy that has died of its route was found to have no successor, and later messages have passed it.
        let copy = rows(&*self.store, vec![letter.position.id]).await?.pop();
        let copy = copy.filter(|copy| copy.code() != Some(DeadCode::NoRoute));
        let Some((parent_id, copy)) = copy.and_then(|copy| Some((copy.parent_id?, copy))) else { return Ok(None) };
        let family = Family::read(&*self.store, parent_id, relay.outbox.on_sent, State::Dead).await?;
        let departed = recipient(&copy).name;
        let of_waiting = self.companions(route.index, departed, State::Pending).await?;
        let of_dead = self.companions(route.index, departed, State::Dead).await?;
        let companions = of_waiting.into_iter().chain(of_dead).reduce(|all, more| &all | &more);
        let successors = family.successors(relay, route, &copy, &family.served(relay), companions.as_ref());
        Ok(successors.into_iter().find(|to| holds_at(Recipient::parse(to).name)))
    }
}
