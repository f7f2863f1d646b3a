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
