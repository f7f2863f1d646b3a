//! The texts that an application may give a message, each in a column of the outbox.

use super::{OUTBOX, Selection};

/// The names of their columns, in the order in which statements select them.
pub const ATTRIBUTES: [&str; OUTBOX.count(Selection::Attributes)] = OUTBOX.names(Selection::Attributes);

/// The values of one message. They travel with it to its copies, its deliveries and its export.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Attributes([Option<String>; ATTRIBUTES.len()]);

impl Attributes {
    /// Asks `value_of` for each of the [`ATTRIBUTES`] in turn.
    ///
    /// # Errors
    /// The first error of `value_of`.
    pub fn read<E>(mut value_of: impl FnMut(&'static str) -> Result<Option<String>, E>) -> Result<Self, E> {
        let mut attributes = Self::default();
        for (value, column) in attributes.0.iter_mut().zip(ATTRIBUTES) {
            *value = value_of(column)?;
        }
        Ok(attributes)
    }

    /// Lists the columns that are not NULL, each with its value.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        ATTRIBUTES.into_iter().zip(&self.0).filter_map(|(column, value)| Some((column, value.as_deref()?)))
    }

    /// Returns the value of a column, unless it is NULL.
    pub fn get(&self, column: &str) -> Option<&str> {
        debug_assert!(ATTRIBUTES.contains(&column), "{column} is not an attribute in the list of tables");
        self.iter().find(|(name, _)| *name == column).map(|(_, value)| value)
    }
}
