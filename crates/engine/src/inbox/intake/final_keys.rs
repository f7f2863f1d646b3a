//! Chooses the final keys of a broker's messages before their insert.
//!
//! The insert would find a taken key too. But a message that then gets a key of its own needs a second insert, and the
//! later messages of its aggregate would be stored before it. Nor would the insert find a message that an earlier release
//! has stored under [another key](crate::inbox::fallback_key).
//!
//! Only a candidate whose key may change is looked up, and the keys of a batch are read together.

use std::collections::HashMap;

use queuebox_core::{Class, Fault};

use super::{
    Admissions, SourceConfig,
    candidate::{Candidate, FormerKey},
    evidence::{Distinction, Evidence, Marks},
    key_conflict::{extend_by_content, extended, set_apart},
};
use crate::inbox::attributes::KeyOrigin;

/// Gives each candidate the key under which it is new, or under which it is stored already. It must run before the
/// first insert, after which a candidate could meet its own row.
///
/// # Errors
/// The database failed. The call can be repeated.
pub(super) async fn choose(
    config: &SourceConfig,
    admissions: &Admissions,
    candidates: &mut [&mut Candidate],
) -> Result<(), Fault> {
    let mut has_changed = true;
    while has_changed {
        let mut open: Vec<_> = candidates.iter_mut().filter(|candidate| may_change(config, candidate)).collect();
        let keys: Vec<&str> = open.iter().flat_map(|candidate| candidate.keys()).collect();
        let mut taken = TakenKeys::read(config, admissions, keys).await?;
        has_changed = false;
        for candidate in &mut open {
            if !taken.adopt_former_key(candidate).await? {
                has_changed |= taken.claim_key(candidate).await?;
            }
        }
    }
    Ok(())
}

fn may_change(config: &SourceConfig, candidate: &Candidate) -> bool {
    let may_be_set_apart = |evidence: &Evidence| evidence.sender.is_some() || evidence.is_known_by_delivery(config);
    !candidate.former_keys.is_empty() || candidate.evidence.as_ref().is_some_and(may_be_set_apart)
}

/// The keys that stored rows and the earlier candidates of a batch have.
struct TakenKeys<'a> {
    config: &'a SourceConfig,
    admissions: &'a Admissions,
    /// The digests of the stored rows.
    stored: HashMap<String, String>,
    /// The marks of candidates, and of the stored rows that had to be read.
    marks: HashMap<String, Marks>,
}

impl<'a> TakenKeys<'a> {
    async fn read(config: &'a SourceConfig, admissions: &'a Admissions, mut keys: Vec<&str>) -> Result<Self, Fault> {
        keys.sort_unstable();
        keys.dedup();
        let stored = match admissions.stored_digests(&config.name, &keys).await {
            Ok(stored) => stored,
            // The database cannot hold one of the keys. The insert finds out which.
            Err(fault) if fault.class == Class::Refused => HashMap::new(),
            Err(fault) => return Err(fault),
        };
        Ok(Self { config, admissions, stored, marks: HashMap::new() })
    }

    /// The marks of the message that has `key`. Its row is read only if its digests don't prove a repeat.
    async fn marks(&mut self, key: &str, evidence: &Evidence) -> Result<Option<Marks>, Fault> {
        if let Some(marks) = self.marks.get(key) {
            return Ok(Some(marks.clone()));
        }
        let Some(digests) = self.stored.get(key) else { return Ok(None) };
        if evidence.matches(digests) {
            return Ok(Some(Marks::of_digests(digests)));
        }
        let Some(row) = self.admissions.inbox().stored_message(&self.config.name, key).await? else { return Ok(None) };
        let marks = Marks::of_row(self.config, &row);
        self.marks.insert(key.to_owned(), marks.clone());
        Ok(Some(marks))
    }

    /// Gives the candidate one of its former keys, if an earlier release has stored it there.
    async fn adopt_former_key(&mut self, candidate: &mut Candidate) -> Result<bool, Fault> {
        for former in candidate.former_keys.clone() {
            if let Some(adopted) = self.stored_under(former, &candidate.row.idempotency_key).await? {
                candidate.former_keys.clear();
                candidate.row.idempotency_key = adopted.key;
                candidate.evidence = adopted.evidence;
                return Ok(true);
            }
        }
        candidate.former_keys.clear();
        Ok(false)
    }

    /// Returns `former` if its row is or may be the message that now has the key `current`. The result has evidence
    /// only if the insert must still compare the two.
    async fn stored_under(&mut self, former: FormerKey, current: &str) -> Result<Option<FormerKey>, Fault> {
        if !self.stored.contains_key(&former.key) {
            return Ok(None);
        }
        let Some(evidence) = &former.evidence else { return Ok(Some(former)) };
        let Some(marks) = self.marks(&former.key, evidence).await? else { return Ok(None) };
        if marks.message_id.as_deref() == Some(current) || evidence.has_content_of(&marks) {
            return Ok(Some(FormerKey { evidence: None, ..former }));
        }
        // A row without digests is compared by its payload, which proves nothing if the key is the payload's digest.
        let needs_payload = marks.content.is_none() && evidence.origin != KeyOrigin::Digest;
        Ok(needs_payload.then_some(former))
    }

    /// Sets the candidate apart from the message that has its key, or takes the key if it is free. Returns whether the
    /// key has changed.
    async fn claim_key(&mut self, candidate: &mut Candidate) -> Result<bool, Fault> {
        let Some(evidence) = candidate.evidence.clone() else { return Ok(false) };
        let key = candidate.row.idempotency_key.clone();
        if let Some(marks) = self.marks(&key, &evidence).await? {
            let distinction = set_apart(self.config, candidate, &marks);
            if distinction == Some(Distinction::Sender) && !evidence.content.is_empty() {
                // Up to 0.3, the message of another sender was a dead letter with this key.
                candidate.former_keys.push(FormerKey { key: extended(&key, &evidence.content), evidence: None });
            }
            return Ok(distinction.is_some());
        }
        // Another worker may be about to store an equal body, and this message would then lose its place in its aggregate.
        let is_contested = evidence.origin == KeyOrigin::Digest && evidence.is_known_by_delivery(self.config);
        if is_contested && evidence.has_position && candidate.row.aggregate_id.is_some() {
            candidate.evidence = None;
            extend_by_content(candidate, &evidence);
            return Ok(true);
        }
        self.marks.insert(key, Marks::of_digests(&evidence.digests()));
        Ok(false)
    }
}
