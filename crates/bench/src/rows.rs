//! Describes the rows that a suite inserts before it runs.

/// Rows to insert into the outbox.
#[derive(Debug, Clone, Copy)]
pub struct Rows<'a> {
    /// Table.
    pub table: &'a str,
    /// How many.
    pub count: u64,
    /// Over this many keys; 0 = without a key.
    pub keys: u64,
    /// What they begin with.
    pub key_prefix: &'a str,
    /// Topic of all.
    pub topic: &'a str,
}

impl Rows<'_> {
    /// The first and the last number of each statement that inserts up to `step` of these rows.
    pub fn steps(self, step: u64) -> impl Iterator<Item = (u64, u64)> {
        (0..self.count.div_ceil(step)).map(move |index| (index * step + 1, self.count.min((index + 1) * step)))
    }
}
