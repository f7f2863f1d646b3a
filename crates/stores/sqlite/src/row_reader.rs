//! Reads the columns of a row one after the other. A column may hold any type, so a value of another one counts as NULL.

use queuebox_core::{Fault, Uuid};
use queuebox_sql::{
    rows::Cells,
    unreadable::{Flaw, Text, lossy},
};
use sqlx::sqlite::SqliteRow;

use crate::{read, ticks};

/// A row and the column that comes next.
pub(crate) struct RowReader<'r> {
    row: &'r SqliteRow,
    at: usize,
}

impl<'r> RowReader<'r> {
    /// From column `at`, counted from 0.
    pub(crate) fn at(row: &'r SqliteRow, at: usize) -> Self {
        Self { row, at }
    }

    /// The bytes of the next value.
    pub(crate) fn bytes(&mut self) -> Text<'r> {
        self.at += 1;
        read::bytes(self.row, self.at - 1)
    }
}

impl Cells for RowReader<'_> {
    type Error = Fault;

    fn text(&mut self) -> Result<Option<String>, Fault> {
        Ok(lossy(self.bytes()))
    }

    fn checked_text(&mut self, column: &str, flaw: &mut Flaw) -> Result<Option<String>, Fault> {
        Ok(flaw.utf8(column, self.bytes()))
    }

    fn binary(&mut self) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.bytes().map(<[u8]>::to_vec))
    }

    fn optional_id(&mut self) -> Result<Option<Uuid>, Fault> {
        Ok(self.bytes().and_then(|text| Uuid::try_parse_ascii(text).ok()))
    }

    fn bigint(&mut self) -> Result<Option<i64>, Fault> {
        self.at += 1;
        Ok(read::number(self.row, self.at - 1))
    }

    fn time(&mut self) -> Result<Option<i64>, Fault> {
        Ok(self.text()?.and_then(|text| ticks::parse(&text)))
    }
}
