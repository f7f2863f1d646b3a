//! What goes to the server and comes back. Times are ticks of 100 ns since 1970, the precision of their columns, so that a time that was read is
//! compared exactly when it is written (contract 5.1.5).

use std::borrow::Cow;

use jiff::{SignedDuration, civil::DateTime};
use queuebox_core::{LaneSet, Uuid};
use queuebox_sql::{rows::Cells, unreadable::Flaw};
use serde_json::value::RawValue;
use tiberius::{
    ColumnData, IntoSql, Row,
    time::{Date, DateTime2, Time},
};

use crate::error::Error;

const TICKS_PER_US: i64 = 10;
const TICKS_PER_DAY: i64 = 864_000_000_000;
/// From the first day of the server's calendar.
const DAYS_TO_1970: i64 = 719_162;
/// The last moment of the year 9999.
const LAST: i64 = 2_932_897 * TICKS_PER_DAY - 1;

/// Microseconds since 1970.
pub fn us(ticks: i64) -> i64 {
    ticks.div_euclid(TICKS_PER_US)
}

/// Ticks of microseconds since 1970.
pub fn ticks(us: i64) -> i64 {
    us.saturating_mul(TICKS_PER_US)
}

fn from_server(time: DateTime2) -> i64 {
    let scale = 10_i64.pow(7_u32.saturating_sub(time.time().scale().into()));
    (i64::from(time.date().days()) - DAYS_TO_1970) * TICKS_PER_DAY
        + i64::try_from(time.time().increments()).unwrap_or_default() * scale
}

fn to_server(ticks: i64) -> DateTime2 {
    let ticks = ticks.clamp(-DAYS_TO_1970 * TICKS_PER_DAY, LAST);
    let days = u32::try_from(ticks.div_euclid(TICKS_PER_DAY) + DAYS_TO_1970).unwrap_or_default();
    DateTime2::new(Date::new(days), Time::new(ticks.rem_euclid(TICKS_PER_DAY).unsigned_abs(), 7))
}

/// As it stands in a JSON list.
pub fn time_text(ticks: i64) -> String {
    let since = SignedDuration::from_nanos_i128(i128::from(ticks) * 100);
    DateTime::constant(1970, 1, 1, 0, 0, 0, 0).saturating_add(since).to_string()
}

/// Lists go to the server as one JSON text, which `OPENJSON` makes rows of.
pub fn json(values: &impl serde::Serialize) -> Result<String, Error> {
    serde_json::to_string(values).map_err(|error| Error::Value(error.to_string()))
}

/// A JSON text within a list: as it is, not as a text with each quote escaped. `{json …}` in a template takes it out again.
///
/// # Errors
/// It is none.
pub fn json_value(text: &[u8]) -> Result<[&RawValue; 1], Error> {
    serde_json::from_slice(text).map(|value| [value]).map_err(|error| Error::Value(format!("invalid JSON: {error}")))
}

/// Bytes within a list, as `CONVERT` takes them with style 2.
pub fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

/// A JSON array of ids.
pub fn id_list(ids: impl IntoIterator<Item = Uuid>) -> Result<String, Error> {
    json(&ids.into_iter().collect::<Vec<_>>())
}

/// Parameters of a statement, in order.
#[derive(Debug, Default, Clone)]
pub struct Args(Vec<ColumnData<'static>>);

impl Args {
    /// None yet.
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    fn push(mut self, value: ColumnData<'static>) -> Self {
        self.0.push(value);
        self
    }

    /// The next one, a text.
    #[must_use]
    pub fn text(self, value: impl Into<String>) -> Self {
        self.push(ColumnData::String(Some(Cow::Owned(value.into()))))
    }

    /// The next one, bytes.
    #[must_use]
    pub fn binary(self, value: &[u8]) -> Self {
        self.push(ColumnData::Binary(Some(Cow::Owned(value.to_vec()))))
    }

    /// The next one, a number. What is too large for the server becomes its largest one.
    #[must_use]
    pub fn number(self, value: impl TryInto<i64>) -> Self {
        self.push(ColumnData::I64(Some(value.try_into().unwrap_or(i64::MAX))))
    }

    /// The next one, an id.
    #[must_use]
    pub fn uuid(self, value: Uuid) -> Self {
        self.push(ColumnData::Guid(Some(value)))
    }

    /// The next one, a time.
    #[must_use]
    pub fn time(self, ticks: i64) -> Self {
        self.push(ColumnData::DateTime2(Some(to_server(ticks))))
    }

    /// The next one, lanes: a `1` for each, in order, since not every server can shift bits. Empty = all of them.
    #[must_use]
    pub fn lanes(self, lanes: LaneSet) -> Self {
        if lanes.len() == 64 {
            return self.text("");
        }
        self.text((0..64).map(|lane| if lanes.contains(lane) { '1' } else { '0' }).collect::<String>())
    }

    /// Those of another statement behind these.
    pub fn extend(&mut self, more: Self) {
        self.0.extend(more.0);
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = Value<'_>> {
        self.0.iter().map(Value)
    }
}

/// A parameter as the driver takes it. Texts may be megabytes, and a statement may be run again: they are not copied.
pub(crate) struct Value<'a>(&'a ColumnData<'static>);

impl<'a> IntoSql<'a> for Value<'a> {
    fn into_sql(self) -> ColumnData<'a> {
        match self.0 {
            ColumnData::String(Some(text)) => ColumnData::String(Some(Cow::Borrowed(text))),
            other => other.clone(),
        }
    }
}

/// A row whose columns are read one after the other.
pub struct RowReader(std::vec::IntoIter<ColumnData<'static>>);

impl RowReader {
    /// From the first column.
    pub fn of(row: Row) -> Self {
        Self(row.into_iter())
    }

    /// The next value.
    pub fn next<T: Cell>(&mut self) -> Result<T, Error> {
        let value = self.0.next().ok_or_else(|| Error::Answer("a column is missing".to_owned()))?;
        let kind = std::mem::discriminant(&value);
        T::read(value)
            .ok_or_else(|| Error::Answer(format!("a column has another type than expected, or no value: {kind:?}")))
    }
}

impl Cells for RowReader {
    type Error = Error;

    fn text(&mut self) -> Result<Option<String>, Error> {
        // In a table of an application it may be a number or an id.
        match self.0.as_slice().first() {
            Some(ColumnData::Guid(_)) => Ok(self.next::<Option<Uuid>>()?.map(|id| id.to_string())),
            Some(ColumnData::U8(_) | ColumnData::I16(_) | ColumnData::I32(_) | ColumnData::I64(_)) => {
                Ok(self.next::<Option<i64>>()?.map(|number| number.to_string()))
            }
            _ => self.next(),
        }
    }

    fn checked_text(&mut self, _: &str, _: &mut Flaw) -> Result<Option<String>, Error> {
        // The driver has decoded it from UTF-16.
        self.text()
    }

    fn binary(&mut self) -> Result<Option<Vec<u8>>, Error> {
        self.next()
    }

    fn optional_id(&mut self) -> Result<Option<Uuid>, Error> {
        self.next()
    }

    fn bigint(&mut self) -> Result<Option<i64>, Error> {
        self.next()
    }

    fn time(&mut self) -> Result<Option<i64>, Error> {
        Ok(self.next::<Option<Ticks>>()?.map(|time| time.0))
    }

    fn unix_us(time: i64) -> i64 {
        us(time)
    }
}

/// A text as the decoders of all stores take it.
pub fn bytes(text: Option<&String>) -> Option<&[u8]> {
    text.map(String::as_bytes)
}

/// A type of a column.
pub trait Cell: Sized {
    /// `None`: no value, or another type.
    fn read(value: ColumnData<'static>) -> Option<Self>;
}

/// A time, in ticks.
pub struct Ticks(pub i64);

impl Cell for Ticks {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        match value {
            ColumnData::DateTime2(time) => time.map(from_server).map(Self),
            _ => None,
        }
    }
}

impl Cell for i64 {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        match value {
            ColumnData::U8(number) => number.map(Self::from),
            ColumnData::I16(number) => number.map(Self::from),
            ColumnData::I32(number) => number.map(Self::from),
            ColumnData::I64(number) => number,
            ColumnData::Bit(bit) => bit.map(Self::from),
            _ => None,
        }
    }
}

impl Cell for i32 {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        i64::read(value)?.try_into().ok()
    }
}

impl Cell for u32 {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        i64::read(value)?.try_into().ok()
    }
}

impl Cell for u8 {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        i64::read(value)?.try_into().ok()
    }
}

impl Cell for String {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        match value {
            ColumnData::String(text) => text.map(Cow::into_owned),
            _ => None,
        }
    }
}

impl Cell for Vec<u8> {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        match value {
            ColumnData::Binary(bytes) => bytes.map(Cow::into_owned),
            _ => None,
        }
    }
}

impl Cell for Uuid {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        match value {
            ColumnData::Guid(id) => id,
            _ => None,
        }
    }
}

impl<T: Cell> Cell for Option<T> {
    fn read(value: ColumnData<'static>) -> Option<Self> {
        let is_null = match &value {
            ColumnData::U8(value) => value.is_none(),
            ColumnData::I16(value) => value.is_none(),
            ColumnData::I32(value) => value.is_none(),
            ColumnData::I64(value) => value.is_none(),
            ColumnData::Bit(value) => value.is_none(),
            ColumnData::String(value) => value.is_none(),
            ColumnData::Binary(value) => value.is_none(),
            ColumnData::Guid(value) => value.is_none(),
            ColumnData::DateTime2(value) => value.is_none(),
            _ => false,
        };
        if is_null { Some(None) } else { T::read(value).map(Some) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_come_back_as_they_went() {
        for ticks in [0, -1, 17_976_931_234_567, -DAYS_TO_1970 * TICKS_PER_DAY, LAST] {
            assert_eq!(from_server(to_server(ticks)), ticks);
        }
        assert_eq!(time_text(17_661_120_001_234_567), "2025-12-19T02:40:00.1234567");
        assert_eq!(time_text(LAST), "9999-12-31T23:59:59.9999999");
        assert_eq!((us(-1), us(19), ticks(-3)), (-1, 1, -30));
    }
}
