//! Reads the columns of a row one after the other.

use queuebox_core::Uuid;
use queuebox_sql::{
    rows::Cells,
    unreadable::{Flaw, lossy},
};
use sqlx::{
    Postgres, Row, ValueRef,
    postgres::{PgRow, PgValueFormat},
};

use crate::{error::Error, values::Ticks};

/// A row and the column that comes next.
pub struct RowReader<'r> {
    row: &'r PgRow,
    at: usize,
}

impl<'r> RowReader<'r> {
    /// From the first column.
    pub fn of(row: &'r PgRow) -> Self {
        Self::at(row, 0)
    }

    /// From column `at`, counted from 0.
    pub fn at(row: &'r PgRow, at: usize) -> Self {
        Self { row, at }
    }

    /// The next value.
    pub fn next<T: sqlx::Decode<'r, Postgres> + sqlx::Type<Postgres>>(&mut self) -> Result<T, Error> {
        let value = self.row.try_get(self.at)?;
        self.at += 1;
        Ok(value)
    }

    /// The bytes of the next value as they came; of a text, the text.
    pub fn bytes(&mut self) -> Result<Option<&'r [u8]>, Error> {
        let value = self.row.try_get_raw(self.at)?;
        self.at += 1;
        if value.is_null() {
            return Ok(None);
        }
        value.as_bytes().map(Some).map_err(|error| sqlx::Error::Decode(error).into())
    }

    /// The bytes of column `at`, if the row has so many.
    pub fn bytes_if_there(&self, at: usize) -> Result<Option<&'r [u8]>, Error> {
        if at < self.row.len() { Self::at(self.row, at).bytes() } else { Ok(None) }
    }

    /// The next value as a time.
    pub fn ticks(&mut self) -> Result<Option<Ticks>, Error> {
        let at = self.at;
        let value = self.row.try_get_raw(at)?;
        self.at += 1;
        if value.is_null() {
            return Ok(None);
        }
        let binary = value.format() == PgValueFormat::Binary;
        let bytes = value.as_bytes().map_err(sqlx::Error::Decode)?;
        match <[u8; 8]>::try_from(bytes) {
            Ok(bytes) if binary => Ok(Some(Ticks(i64::from_be_bytes(bytes)))),
            _ => Err(sqlx::Error::Decode(format!("column {at} must have the type timestamptz").into()).into()),
        }
    }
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
        self.next()
    }

    fn bigint(&mut self) -> Result<Option<i64>, Error> {
        self.next()
    }

    fn time(&mut self) -> Result<Option<i64>, Error> {
        Ok(self.ticks()?.map(|time| time.0))
    }

    fn unix_us(time: i64) -> i64 {
        Ticks(time).unix_us()
    }

    fn int(&mut self) -> Result<Option<i32>, Error> {
        self.next()
    }

    fn flag(&mut self) -> Result<bool, Error> {
        Ok(self.next::<Option<bool>>()? == Some(true))
    }
}
