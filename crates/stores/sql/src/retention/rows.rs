//! Decodes what the statements of a cleanup select.

use queuebox_core::{Uuid, ports::cleanup::Routed};

use crate::{
    portable::{Decoder, Times},
    rows::Cells,
};

/// A row that may be due.
pub struct Candidate {
    pub address: Option<String>,
    pub id: Option<Uuid>,
    /// Its time in the index.
    pub sorted_at_us: Option<i64>,
    /// The time from which it ages.
    pub aged_at_us: Option<i64>,
    /// Only for a dead letter that may hold its key.
    pub routed: Option<Routed>,
}

pub struct Candidates {
    pub with_route: bool,
}

impl Decoder for Candidates {
    type Row = Candidate;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let mut row = Candidate {
            address: cells.text()?,
            id: cells.optional_id()?,
            sorted_at_us: Times.decode(cells)?,
            aged_at_us: Times.decode(cells)?,
            routed: None,
        };
        if self.with_route && cells.int()? == Some(1) {
            row.routed = Some(Routed {
                topic: cells.text()?.unwrap_or_default(),
                destination: cells.text()?,
                is_child: cells.int()? == Some(1),
            });
        }
        Ok(row)
    }
}

pub struct Addresses;

impl Decoder for Addresses {
    type Row = String;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        Ok(cells.text()?.unwrap_or_default())
    }
}

pub struct Count;

impl Decoder for Count {
    type Row = u64;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        Ok(cells.bigint()?.unwrap_or_default().unsigned_abs())
    }
}

/// The number of a segment, and the time of its oldest row, if it has one in the state.
pub struct Segments;

impl Decoder for Segments {
    type Row = (i64, Option<i64>);

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let number = cells.bigint()?.unwrap_or_default();
        let has_rows = cells.flag()?;
        // A time that cannot be read must not hide the other rows.
        let oldest_us = Times.decode(cells)?.unwrap_or(i64::MIN);
        Ok((number, has_rows.then_some(oldest_us)))
    }
}
