//! Positions between the rows of the outbox, from which a scan can begin.

use queuebox_core::{Uuid, message::Position, ports::outbox::Polled};

/// Before every row.
pub const START: Position = Position { sequence: i64::MIN, id: Uuid::nil() };

/// The position just before all rows with the sequence number of this one.
pub fn before(row: Position) -> Position {
    after_sequence(row.sequence.saturating_sub(1))
}

/// The position just after all rows with this sequence number.
pub fn after_sequence(sequence: i64) -> Position {
    Position { sequence, id: Uuid::max() }
}

/// The last row that the scan of a poll has passed, whichever lane it is in.
pub fn last_passed(polled: &Polled) -> Option<Position> {
    let found = polled.scanned.last().map(|row| row.position);
    let is_beyond = |sequence: &i64| polled.scan_ended && found.is_none_or(|found| found.sequence < *sequence);
    polled.last_pending.filter(is_beyond).map(after_sequence).or(found)
}

pub fn earliest(one: Option<Position>, other: Option<Position>) -> Option<Position> {
    one.into_iter().chain(other).min()
}
