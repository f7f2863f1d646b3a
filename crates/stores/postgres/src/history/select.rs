//! The ids of rows in the order of their first delivery.

use queuebox_core::{
    Uuid,
    message::State,
    ports::{
        Scope,
        history::{Place, Select, Selected},
    },
};
use queuebox_sql::{
    history::{column, place_column},
    rows::Cells as _,
    template::fill,
};

use super::{INBOX_FILTER, OUTBOX_FILTER, filter_args};
use crate::{PostgresStore, error::Error, row_reader::RowReader, values::Ticks};

/// One array takes a tenth of the memory that as many rows would.
const SELECT: &str = "
SELECT array_agg(s.id ORDER BY s.number, s.id), max(s.number) FROM (
SELECT {number}::{type} AS number, {id} AS id{filter}{of_endpoint}{childless}
   AND ($13::{type} IS NULL OR ({number}, {id}) > ($13, $14::uuid))
 ORDER BY {number}, {id} LIMIT $15) s";

const CHILDLESS: &str = "
   AND NOT EXISTS (SELECT FROM {outbox} c WHERE c.{o.parent_id} = o.{o.id} AND c.{o.parent_id} IS NOT NULL)";

impl PostgresStore {
    pub(super) async fn select_ids(&self, table: Scope, select: &Select) -> Result<Selected, Error> {
        let is_outbox = table == Scope::Outbox;
        // No parent is dead, and the search for children may read their whole index.
        let without_parents = is_outbox && select.without_parents && select.filter.states != [State::Dead];
        let (filter, kind) = if is_outbox { (OUTBOX_FILTER, "bigint") } else { (INBOX_FILTER, "timestamptz") };
        let (number, id) = (place_column(table), column(table, "id"));
        let childless = if without_parents { CHILDLESS } else { "" };
        let texts = [("type", kind), ("number", &number), ("id", &id), ("filter", filter), ("childless", childless)];
        let (args, after) = (filter_args(&select.filter), select.after.map(|place| place.number));
        let args = if is_outbox { args.bind(after) } else { args.bind(after.map(Ticks)) };
        let args = args.bind(select.after.map(|place| place.id)).bind(i64::from(select.limit));
        let rows = self.filtered_rows(table, &select.filter, &fill(SELECT, &texts), args).await?;
        let Some(mut cells) = rows.first().map(RowReader::of) else { return Ok(Selected::default()) };
        let ids = cells.next::<Option<Vec<Uuid>>>()?.unwrap_or_default();
        let number = if is_outbox { cells.bigint()? } else { cells.time()? };
        let last = number.zip(ids.last()).map(|(number, id)| Place { number, id: *id });
        Ok(Selected { next: last.filter(|_| ids.len() >= select.limit as usize), ids })
    }
}
