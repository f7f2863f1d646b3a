//! The newest rows of a table, for the console. In the outbox only dead letters have an index by time, so the others are
//! read by their `sequence`.

use queuebox_core::{
    message::State,
    ports::{
        Scope,
        history::{Direction, HistoryCursor, HistoryFilter, HistoryRow},
    },
};
use queuebox_sql::rows::history_row;

use super::{OUTBOX_ROW, filter};
use crate::{SqlServerStore, error::Error, values::RowReader};

impl SqlServerStore {
    pub(super) async fn newest_rows(
        &self,
        table: Scope,
        states: &[State],
        after: Option<HistoryCursor>,
        limit: u32,
    ) -> Result<Vec<(HistoryCursor, HistoryRow)>, Error> {
        let of_states = HistoryFilter { states: states.to_vec(), ..HistoryFilter::default() };
        if table == Scope::Inbox || states == [State::Dead] {
            let rows = self.list(table, &of_states, Direction::NewestFirst, after, limit).await?;
            return Ok(rows.into_iter().map(|row| (row.cursor, row)).collect());
        }
        let (mut sql, mut args) = filter(table, &of_states)?;
        // States are no parameters, so these are the first two.
        if let Some(HistoryCursor { created_at: sequence, id }) = after {
            sql.push_str("\n   AND o.{o.sequence} <= ?1 AND (o.{o.sequence} < ?1 OR o.{o.id} < ?2)");
            args = args.number(sequence).uuid(id);
        }
        let args = args.number(limit);
        let sql = format!(
            "SELECT TOP (?{}) {OUTBOX_ROW}\n  FROM {{outbox}} o {{read}}\n WHERE 1 = 1{sql}\n ORDER BY o.{{o.sequence}} DESC, o.{{o.id}} DESC",
            args.len()
        );
        let rows = self.db.rows(&self.templates.render(&sql), args).await?;
        rows.into_iter()
            .map(|row| history_row(&mut RowReader::of(row)).map(|row| (row.place_by_sequence(), row)))
            .collect()
    }
}
