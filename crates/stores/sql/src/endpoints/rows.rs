//! Decodes the rows of the statements about endpoints.

use queuebox_core::{
    Uuid,
    attempts::FailedAttempts,
    ports::endpoints::{
        Endpoint, EndpointTable, FailingEndpoint, FailureTime, KeyType, NoticeStage, NoticeState, Topics,
    },
};

use super::disabled_at;
use crate::{portable::Decoder, rows::Cells};

/// A binary UUID is read as hexadecimal digits, and gets its usual spelling here.
fn key(text: Option<String>, key_type: KeyType) -> String {
    let text = text.unwrap_or_default();
    if key_type == KeyType::BinaryUuid { Uuid::try_parse(&text).map_or(text, |id| id.to_string()) } else { text }
}

pub(super) struct EndpointRows<'a>(pub &'a EndpointTable);

impl Decoder for EndpointRows<'_> {
    type Row = Endpoint;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Endpoint, C::Error> {
        Ok(Endpoint {
            id: key(cells.text()?, self.0.id),
            tenant: key(cells.text()?, self.0.tenant),
            url: cells.text()?.unwrap_or_default(),
            secret: cells.text()?.unwrap_or_default(),
            previous_secret: cells.text()?.filter(|secret| !secret.is_empty()),
            headers: if self.0.headers_column.is_some() { cells.text()? } else { None },
            topics: Topics::parse(cells.text()?.as_deref()),
            disabled_for: match cells.text()? {
                Some(text) => Some(disabled_at::elapsed(&text, cells.time()?.map_or(0, C::unix_us))?),
                None => None,
            },
        })
    }
}

pub(super) struct FailingRows;

impl Decoder for FailingRows {
    type Row = FailingEndpoint;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<FailingEndpoint, C::Error> {
        Ok(FailingEndpoint {
            destination: cells.text()?.unwrap_or_default(),
            url_digest: cells.text()?.unwrap_or_default(),
            first_error: cells.text()?.unwrap_or_default(),
            failing_for_us: cells
                .time()?
                .zip(cells.time()?)
                .map_or(0, |(now, since)| C::unix_us(now).saturating_sub(C::unix_us(since))),
            notice_id: cells.text()?.and_then(|id| id.parse().ok()).unwrap_or_default(),
            disable_reason: cells.text()?,
            is_announced: cells.bigint()? == Some(1),
        })
    }
}

pub(super) struct FailureTimes;

impl Decoder for FailureTimes {
    type Row = (Uuid, FailureTime);

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let notice_id = cells.text()?.and_then(|id| id.parse().ok()).unwrap_or_default();
        let time = FailureTime {
            first_message: cells.text()?.and_then(|id| id.parse().ok()),
            counted_until_us: cells.bigint()?,
            counted_us: cells.bigint()?.unwrap_or_default(),
        };
        Ok((notice_id, time))
    }
}

pub(super) struct NoticeStates;

impl Decoder for NoticeStates {
    type Row = (Uuid, NoticeState);

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        use NoticeStage::{Announced, Closed, Due, Recovered};
        let (notice_id, number) = (cells.text()?.and_then(|id| id.parse().ok()).unwrap_or_default(), cells.bigint()?);
        let stage =
            [Due, Announced, Recovered, Closed].into_iter().find(|it| Some(*it as i64) == number).unwrap_or_default();
        let last_failure = cells.text()?.and_then(|line| FailedAttempts::parse(&line).kept.pop());
        Ok((notice_id, NoticeState { stage, last_failure }))
    }
}

/// The ids of the rows that have exactly this destination. A collation may have added others.
pub(super) struct IdsFor<'a>(pub &'a str);

impl Decoder for IdsFor<'_> {
    type Row = Option<Uuid>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let (id, destination) = (cells.optional_id()?, cells.text()?);
        Ok(id.filter(|_| destination.as_deref() == Some(self.0)))
    }
}

/// The same with their attempts.
pub(super) struct LogsFor<'a>(pub &'a str);

impl Decoder for LogsFor<'_> {
    type Row = Option<(Uuid, String)>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        Ok(IdsFor(self.0).decode(cells)?.zip(Some(cells.text()?.unwrap_or_default())))
    }
}

pub(super) struct NoColumns;

impl Decoder for NoColumns {
    type Row = ();

    fn decode<C: Cells>(&self, _: &mut C) -> Result<(), C::Error> {
        Ok(())
    }
}
