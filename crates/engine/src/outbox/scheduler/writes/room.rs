//! How many copies one statement makes.
//!
//! > A message gets at most half of the room that is left, unless it is the first.
//!
//! So each statement makes progress with the oldest message, however large it is, and still has room for the small
//! messages behind it. A message that needs more than half is *long*. There is one at a time, so that it can have a
//! statement of its own, and other messages are routed meanwhile.

use queuebox_core::Uuid;

/// What a statement holds. The database takes a fraction of a second for either.
const ROWS: usize = 4_000;
const BYTES: u64 = 16 << 20;

/// The copies of one message.
#[derive(Clone, Copy)]
pub struct Copies {
    pub of: Uuid,
    pub rows: usize,
    /// Of all of them together.
    pub bytes: u64,
}

/// What is left of the next statement.
pub struct Room {
    rows: usize,
    bytes: u64,
    /// The long message, until its statement has ended.
    pub(super) long: Option<Uuid>,
}

impl Default for Room {
    fn default() -> Self {
        Self { rows: ROWS, bytes: BYTES, long: None }
    }
}

impl Room {
    pub fn is_unused(&self) -> bool {
        self.rows == ROWS && self.long.is_none()
    }

    /// Begins the next statement.
    pub(super) fn renew(&mut self) {
        *self = Self { long: self.long, ..Self::default() };
    }

    /// Takes room for the copies of a message, or returns false.
    pub fn take(&mut self, copies: Copies) -> bool {
        let (rows_max, bytes_max) = (self.rows / 2, self.bytes / 2);
        if copies.rows > rows_max || copies.bytes > bytes_max {
            if !self.is_unused() {
                return false;
            }
            self.long = Some(copies.of);
        }
        self.rows -= copies.rows.min(rows_max);
        self.bytes -= copies.bytes.min(bytes_max);
        true
    }
}
