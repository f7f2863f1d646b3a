//! Reads the columns of a row one after the other.

use queuebox_core::Uuid;
use queuebox_sql::{
    rows::Cells,
    unreadable::{Broken, Flaw, hyphenated, lossy},
};
use sqlx::{MySql, Row, mysql::MySqlRow};

use crate::error::Error;

/// A row and the column that comes next.
pub struct RowReader<'r> {
    row: &'r MySqlRow,
    at: usize,
}

impl<'r> RowReader<'r> {
    /// From the first column.
    pub fn of(row: &'r MySqlRow) -> Self {
        Self { row, at: 0 }
    }

    /// The next value. Its type is not compared with that of the column: servers differ in the width of computed integers, and a text
    /// that comes out of a function may be called binary.
    pub fn next<T: sqlx::Decode<'r, MySql>>(&mut self) -> Result<T, Error> {
        let value = self.row.try_get_unchecked(self.at)?;
        self.at += 1;
        Ok(value)
    }

    /// The bytes of the next value, if the row has one more.
    pub fn bytes_if_there(&mut self) -> Result<Option<&'r [u8]>, Error> {
        if self.at < self.row.len() { self.bytes() } else { Ok(None) }
    }

    /// The next value as the id of a row that an application wrote.
    pub fn id(&mut self) -> Result<Result<Uuid, Broken>, Error> {
        let text = self.bytes()?;
        Ok(hyphenated(text).ok_or_else(|| Broken::id(text)))
    }

    /// The next value as an id.
    pub fn uuid(&mut self) -> Result<Uuid, Error> {
        self.optional_uuid()?.ok_or_else(|| decode("an id is null"))
    }

    /// The next value as an id, or null.
    pub fn optional_uuid(&mut self) -> Result<Option<Uuid>, Error> {
        let Some(text) = self.next::<Option<&str>>()? else { return Ok(None) };
        text.parse().map(Some).map_err(|_| decode(&format!("{text:?} is not a UUID")))
    }

    /// The bytes of the next value as they came; of a text, the text.
    pub fn bytes(&mut self) -> Result<Option<&'r [u8]>, Error> {
        self.next()
    }
}

fn decode(reason: &str) -> Error {
    sqlx::Error::Decode(reason.into()).into()
}

impl Cells for RowReader<'_> {
    type Error = Error;

    fn text(&mut self) -> Result<Option<String>, Error> {
        self.bytes().map(lossy)
    }

    fn checked_text(&mut self, column: &str, flaw: &mut Flaw) -> Result<Option<String>, Error> {
        Ok(flaw.utf8(column, self.bytes()?))
    }

    fn binary(&mut self) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.bytes()?.map(<[u8]>::to_vec))
    }

    fn optional_id(&mut self) -> Result<Option<Uuid>, Error> {
        Ok(self.id()?.ok())
    }

    fn bigint(&mut self) -> Result<Option<i64>, Error> {
        self.next()
    }

    fn time(&mut self) -> Result<Option<i64>, Error> {
        self.next()
    }
}
