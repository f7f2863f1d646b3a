//! Stores a batch of received messages although the database refuses some of them.
//!
//! A refused part is halved until the message that causes it is alone, so that one in a thousand costs about ten statements more.

use std::collections::HashSet;

use queuebox_core::{Class, Fault, FaultCode, message::NewInboxRow, ports::Admitted};

use crate::errors::{Driver, Error};

/// Bytes of payloads in one statement: far below the smallest `max_allowed_packet` of MySQL in use (16 MiB), also when many
/// characters are escaped, and few enough that no statement holds its locks for long.
const STATEMENT_BYTES: usize = 2 << 20;

/// Tries to store a batch next to others that store and delete the same keys.
const ROUNDS: usize = 5;

/// Which part of a batch to store next, and what became of each message.
pub struct Admission<'a> {
    /// The next one last.
    parts: Vec<&'a [NewInboxRow]>,
    count: usize,
    answers: Vec<Admitted>,
}

impl<'a> Admission<'a> {
    /// Of a batch in these parts, in order.
    pub fn new(mut parts: Vec<&'a [NewInboxRow]>) -> Self {
        let count = parts.iter().map(|part| part.len()).sum();
        parts.reverse();
        Self { parts, count, answers: Vec::with_capacity(count) }
    }

    /// To be stored in one statement; `None` = all are answered.
    pub fn next_part(&mut self) -> Option<&'a [NewInboxRow]> {
        self.parts.pop()
    }

    /// The database took the part.
    pub fn stored(&mut self, admitted: Vec<Admitted>) {
        self.answers.extend(admitted);
    }

    /// The database refused the part because of one of its messages.
    ///
    /// # Errors
    /// With `fault`, if it may pass and nothing was stored yet.
    pub fn refused(&mut self, part: &'a [NewInboxRow], fault: Fault) -> Result<(), Fault> {
        if fault.class != Class::Refused {
            // A trigger that raises, for instance. Later messages of the aggregate must not overtake this one, so the batch ends here.
            if self.answers.is_empty() {
                return Err(fault);
            }
            self.answers.resize(self.count, Admitted::Refused(fault));
            self.parts.clear();
        } else if part.len() > 1 {
            let (first, second) = part.split_at(part.len() / 2);
            self.parts.extend([second, first]);
        } else {
            self.answers.push(Admitted::Refused(fault));
        }
        Ok(())
    }

    /// Takes the result of storing a part.
    ///
    /// # Errors
    /// The failure is not that of one message, or see [`Admission::refused`].
    pub fn record<D: Driver>(
        &mut self,
        part: &'a [NewInboxRow],
        result: Result<Vec<Admitted>, Error<D>>,
    ) -> Result<(), Fault> {
        match result {
            Ok(admitted) => self.stored(admitted),
            Err(error) if error.is_of_one_row() => self.refused(part, error.into())?,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// One for each message, in the order of the batch.
    pub fn answers(self) -> Vec<Admitted> {
        self.answers
    }
}

/// Parts of a batch in order, each small enough for one statement.
pub fn parts(batch: &[NewInboxRow], rows_max: usize) -> Vec<&[NewInboxRow]> {
    let (mut parts, mut from, mut bytes) = (Vec::new(), 0, 0);
    for (place, row) in batch.iter().enumerate() {
        let size = row.payload.len() + row.headers.len();
        if place > from && (bytes + size > STATEMENT_BYTES || place - from == rows_max) {
            parts.push(&batch[from..place]);
            (from, bytes) = (place, 0);
        }
        bytes += size;
    }
    parts.push(&batch[from..]);
    parts
}

/// The unique key of a message.
pub fn key(row: &NewInboxRow) -> (&str, &str) {
    (&row.source, &row.idempotency_key)
}

/// The statements of a server whose insert cannot skip duplicates. Messages come with their place in the batch.
pub trait PlainInsert<D: Driver>: Sync {
    /// The collation that columns of keys should have.
    const BINARY: &str;
    /// An insert that lost a conflict over locks gets another round.
    const REPEATS_CONFLICTS: bool;

    /// Inserts all rows, or none.
    fn insert(&self, rows: &[(usize, &NewInboxRow)]) -> impl Future<Output = Result<(), Error<D>>> + Send;

    /// What stands under their keys, by the columns' own idea of equality.
    fn stored(
        &self,
        rows: &[(usize, &NewInboxRow)],
    ) -> impl Future<Output = Result<HashSet<(String, String)>, Error<D>>> + Send;
}

/// Stores the new ones of `rows`, or none. Of equal keys the first is new.
///
/// Most batches hold no duplicate: one statement stores them. A batch that meets one is refused as a whole. Then the stored keys are
/// read, and the rest is inserted again.
pub async fn insert_new<D: Driver, S: PlainInsert<D>>(
    store: &S,
    rows: &[NewInboxRow],
) -> Result<Vec<Admitted>, Error<D>> {
    let mut seen = HashSet::with_capacity(rows.len());
    let mut open: Vec<_> = rows.iter().enumerate().filter(|(_, row)| seen.insert(key(row))).collect();
    // Two batches meet in the same order, which avoids deadlocks.
    open.sort_unstable_by_key(|(_, row)| key(row));
    let mut answers = vec![Admitted::Duplicate; rows.len()];
    let mut round = 0;
    while !open.is_empty() {
        round += 1;
        let error = match store.insert(&open).await {
            Ok(()) => break,
            Err(error) if S::REPEATS_CONFLICTS && error.is_conflict() && round < ROUNDS => continue,
            Err(error) if error.is_duplicate() => error,
            Err(error) => return Err(error),
        };
        let stored = store.stored(&open).await?;
        let before = open.len();
        let keys: HashSet<(&str, &str)> = stored.iter().map(|(source, key)| (source.as_str(), key.as_str())).collect();
        open.retain(|(_, row)| !keys.contains(&key(row)));
        if open.len() == before {
            // Nothing equals these keys, byte for byte. Alone, a row shows what it meets; the row that it met may also be gone by now.
            if rows.len() == 1 && !stored.is_empty() {
                let detail = format!(
                    "the unique constraint of the inbox takes another key for this one: the collation of source or \
                     idempotency_key is not binary. Change these columns to COLLATE {}",
                    S::BINARY
                );
                return Ok(vec![Admitted::Collision(Fault::misconfigured("collation", detail))]);
            }
            if rows.len() > 1 || round == ROUNDS {
                return Err(error);
            }
        }
    }
    for (place, row) in open {
        answers[place] = Admitted::New(row.id);
    }
    Ok(answers)
}

/// [`insert_new`] for a batch that must not be divided.
///
/// # Errors
/// Nothing is known to be stored.
pub async fn insert_together<D: Driver, S: PlainInsert<D>>(
    store: &S,
    rows: &[NewInboxRow],
) -> Result<Vec<Admitted>, Fault> {
    insert_new(store, rows).await.map_err(|error| {
        // The row that it met may be deleted since, so the sender must try again.
        let may_pass = error.is_duplicate();
        let fault: Fault = error.into();
        if may_pass { Fault { class: Class::Transient, code: FaultCode::UniqueViolation, ..fault } } else { fault }
    })
}

#[cfg(test)]
mod tests {
    use queuebox_core::{Uuid, message::Consumption};

    use super::*;

    fn batch(count: u128) -> Vec<NewInboxRow> {
        let row = |n| NewInboxRow {
            id: Uuid::from_u128(n),
            source: "orders".to_owned(),
            idempotency_key: n.to_string(),
            aggregate_id: None,
            event_type: None,
            payload: "{}".into(),
            format: Default::default(),
            headers: "{}".to_owned(),
            correlation_id: None,
            consumption: Consumption::Push,
            topic: None,
            trace_parent: None,
            delay_us: 0,
            published_at_us: None,
            dead: None,
        };
        (0..count).map(row).collect()
    }

    /// A database that refuses message `bad`.
    fn store(parts: Vec<&[NewInboxRow]>, bad: u128, fault: &Fault) -> Result<Vec<Admitted>, Fault> {
        let mut admission = Admission::new(parts);
        while let Some(part) = admission.next_part() {
            if part.iter().any(|row| row.id == Uuid::from_u128(bad)) {
                admission.refused(part, fault.clone())?;
            } else {
                admission.stored(part.iter().map(|row| Admitted::New(row.id)).collect());
            }
        }
        Ok(admission.answers())
    }

    #[test]
    fn a_refused_message_is_alone_in_it() {
        let (rows, fault) = (batch(9), Fault::refused("value", "too long"));
        let (first, second) = rows.split_at(4);
        for bad in 0..9 {
            let answers = store(vec![first, second], bad, &fault).unwrap();
            let expected = rows.iter().map(|row| match row.id == Uuid::from_u128(bad) {
                true => Admitted::Refused(fault.clone()),
                false => Admitted::New(row.id),
            });
            assert_eq!(answers, expected.collect::<Vec<_>>());
        }
    }

    #[test]
    fn nothing_overtakes_a_message_that_may_be_stored_later() {
        let (rows, fault) = (batch(4), Fault::transient(FaultCode::Raised, "not now"));
        let (first, second) = rows.split_at(2);
        let waits = Admitted::Refused(fault.clone());
        let answers = store(vec![first, second], 2, &fault).unwrap();
        assert_eq!(answers, [Admitted::New(rows[0].id), Admitted::New(rows[1].id), waits.clone(), waits]);
        assert_eq!(
            store(vec![first, second], 0, &fault),
            Err(fault),
            "nothing is stored, so the batch can be sent again"
        );
    }
}
