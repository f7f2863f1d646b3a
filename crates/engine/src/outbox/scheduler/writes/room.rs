//! How many copies one statement makes.
//!
//! > A message gets at most half of the room that is left, unless it is the first.
//!
//! So each statement makes progress with the oldest message, however large it is, and still has room for the small
//! messages behind it.

/// What a statement holds. The database takes a fraction of a second for either.
const ROWS: usize = 4_000;
const BYTES: u64 = 16 << 20;

/// The copies of one message.
#[derive(Clone, Copy)]
pub struct Copies {
    pub rows: usize,
    /// Of all of them together.
    pub bytes: u64,
}

/// What is left of the next statement.
pub struct Room {
    rows: usize,
    bytes: u64,
}

impl Default for Room {
    fn default() -> Self {
        Self { rows: ROWS, bytes: BYTES }
    }
}

impl Room {
    pub fn is_unused(&self) -> bool {
        self.rows == ROWS
    }

    /// Takes room for the copies of a message, or returns false.
    pub fn take(&mut self, copies: Copies) -> bool {
        let (rows_max, bytes_max) = (self.rows / 2, self.bytes / 2);
        let fits = self.is_unused() || (copies.rows <= rows_max && copies.bytes <= bytes_max);
        if fits {
            self.rows -= copies.rows.min(rows_max);
            self.bytes -= copies.bytes.min(bytes_max);
        }
        fits
    }
}
