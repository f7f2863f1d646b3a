//! Statements that are written once for all databases, such as [`erasure`](crate::erasure), [`pull`](crate::pull) and
//! [`undelivered`](crate::undelivered).
//!
//! A store brings these fragments:
//! - `{now}`: the database's time. `{clock}` may differ between the rows of a statement, and `{soon}` is a second later.
//! - `{word W}`: a constant text, such as a state, in the form that its partial indexes have.
//! - `{key X}`: a key that is compared with a text. `{as_text X}`: an id as text. `{as_bytes X}`: a constant for a binary column.
//! - `{readable X}`, `{as_number X}` and `{as_time X}`: values for [`Cells::text`], [`Cells::bigint`] and [`Cells::time`].
//! - `{limit N}`, behind an order. `{unlocked}`, behind a table: reads it without waiting for writers.
//!   `{unlocked INDEX}` also names the index, for a server that would scan the table instead.
//!   `{through INDEX}` does the same, and names the index on every server that takes hints.
//! - `{committed}`, behind a table: reads only committed rows, and skips those that it would have to wait for.
//! - `{document X}` and `{binary X}`: a text of any length for [`Cells::text`], and a value for [`Cells::binary`].
//! - `{document_size X}` and `{binary_size X}`: their bytes as the driver gets them, for [`Cells::bigint`]. If the server
//!   cannot send the value, the size is the negative of the server's limit.
//! - `{as_json X}` and `{from_hex X}`: a text as the value of a JSON column, and the bytes that its digits stand for.
//! - `{as_int X}`: a value for [`Cells::int`].
//! - `{of_key}` and `{key_order}`: the condition and the order that lead to the index of keys. Each parameter is the key.
//! - `{in_shared_range}`, `{in_own_range}` and `{in_endpoint_range}`: a row is in one of the [ranges](crate::key_ranges) of that
//!   index. The parameter of the second is the `destination` of an endpoint, and the third stands for those of all endpoints.
//! - `{only_member COLUMN | NAME}`: a JSON object with nothing but that member of the column, if it has it.
//! - `{page SKIP | N}`, behind an order: `N` rows after the first `SKIP`.
//! - `{address T}`: a text by which a row of the table `o` or `i` is found again. `{outbox_rows}` and `{inbox_rows}`: that
//!   table and a `WHERE` for the rows whose addresses are in a parameter. They read and lock no other row.
//! - `{delete T}`, before `FROM`. `{skip_locked T}`, behind a query for such rows.
//! - `{by_parent}`, behind the outbox: the hint for finding children. `{by_ids T}`: the same for a list of ids.
//! - `{dead_of_keys}`, behind `FROM`: the dead rows `o` of a list of keys. `{exact X}`: equals only the very same text.
//! - `{save_record SCOPE | CONTENT}`: the statement that writes a [record](crate::records).

use queuebox_core::{Fault, Uuid};

use crate::Dialect;
use crate::rows::Cells;
use crate::template::{expand, fragment};

/// The value of a parameter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// A text.
    Text(String),
    /// A list of texts: an array on PostgreSQL, and JSON elsewhere.
    Texts(Vec<String>),
    /// A number.
    Number(i64),
    /// Microseconds since 1970.
    Time(i64),
    /// A time as [`Cells::time`] has read it.
    StoredTime(i64),
    /// An id.
    Id(Uuid),
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

/// A store that runs such statements.
pub trait Portable: Sync {
    /// Its database.
    const DIALECT: Dialect;

    /// The fragments that the head of this module lists.
    const FRAGMENTS: &[(&str, &str)];

    /// The parameter with this number, counted from 1.
    fn parameter(number: usize, value: &Value) -> String;

    /// `onSent: Delete`.
    fn deletes_sent(&self) -> bool;

    /// Whether searches in the index of keys name a [range](crate::key_ranges).
    fn has_key_ranges(&self) -> bool {
        false
    }

    /// Runs a statement that changes rows.
    fn change(&self, statement: Statement) -> impl Future<Output = Result<(), Fault>> + Send;

    /// Runs a [prepared](Execution::Prepared) statement, and returns the number of rows that it has changed.
    fn count_changed(&self, statement: Statement) -> impl Future<Output = Result<u64, Fault>> + Send;

    /// Runs a statement, and decodes its rows.
    fn rows<D: Decoder>(
        &self,
        decoder: D,
        statement: Statement,
    ) -> impl Future<Output = Result<Vec<D::Row>, Fault>> + Send;
}

/// Reads the rows of one statement, whatever the driver.
pub trait Decoder: Send + Sync {
    /// What a row becomes.
    type Row: Send;

    /// Reads one row.
    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error>;
}

/// Runs a statement [by ids](Statement::by_ids) that selects ids.
pub(crate) async fn select_ids<P: Portable>(store: &P, text: &str, ids: &[Uuid]) -> Result<Vec<Uuid>, Fault> {
    Ok(store.rows(Ids, Statement::by_ids::<P>(text, [], ids)).await?.into_iter().flatten().collect())
}

pub(crate) struct Ids;

impl Decoder for Ids {
    type Row = Option<Uuid>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        cells.optional_id()
    }
}

/// Reads the database's clock, in microseconds since 1970.
///
/// # Errors
/// The database failed.
pub async fn now_us<P: Portable>(store: &P) -> Result<i64, Fault> {
    let statement = Statement::new::<P>("SELECT {as_time {now}}", []).run_as(Execution::Prepared);
    let now_us = store.rows(Times, statement).await?.pop().flatten();
    now_us.ok_or_else(|| Fault::transient("clock", "the database returned no time"))
}

pub(crate) struct Times;

impl Decoder for Times {
    type Row = Option<i64>;

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        Ok(cells.time()?.map(C::unix_us))
    }
}

/// How a store runs a statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Execution {
    /// It is planned for its values, and its text may differ from call to call.
    #[default]
    AdHoc,
    /// Its text is run again and again, and it must use an index whatever the statistics say.
    Prepared,
    /// It reads a whole table, and may take minutes.
    FullScan,
}

/// A template for the store to render, and its values.
#[derive(Debug, Default)]
pub struct Statement {
    /// It has the names of tables and columns and `--if` lines left to fill.
    pub template: String,
    /// Each is used once, in this order.
    pub values: Vec<Value>,
    pub execution: Execution,
}

impl Statement {
    /// Begins a statement with its first [piece](Self::push).
    pub(crate) fn new<P: Portable>(piece: &str, values: impl IntoIterator<Item = Value>) -> Self {
        let mut statement = Self::default();
        statement.push::<P>(piece, values);
        statement
    }

    pub(crate) fn run_as(self, execution: Execution) -> Self {
        Self { execution, ..self }
    }

    /// `text`, which ends with the column of ids, and the list that this column must be in.
    pub(crate) fn by_ids<P: Portable>(text: &str, values: impl IntoIterator<Item = Value>, ids: &[Uuid]) -> Self {
        let list = if ids.is_empty() { "NULL".to_owned() } else { vec!["{?}"; ids.len()].join(", ") };
        let mut statement = Self::default();
        statement.push::<P>(text, values);
        statement.push::<P>(&format!(" IN ({list})"), ids.iter().copied().map(Value::Id));
        statement
    }

    /// Appends a piece. Each `{?}` in it stands for the next of `values`.
    pub(crate) fn push<P: Portable>(&mut self, piece: &str, values: impl IntoIterator<Item = Value>) {
        let piece = in_dialect::<P>(piece);
        let mut values = values.into_iter();
        for (index, text) in piece.split("{?}").enumerate() {
            if index > 0
                && let Some(value) = values.next()
            {
                self.template.push_str(&P::parameter(self.values.len() + 1, &value));
                self.values.push(value);
            }
            self.template.push_str(text);
        }
    }
}

/// Fills the store's fragments into a template.
pub(crate) fn in_dialect<P: Portable>(template: &str) -> String {
    expand(template, &|name, arguments| fragment(P::FRAGMENTS, name, arguments))
}

/// Runs a query whose columns are `{readable}`; NULL becomes an empty text. The `values` repeat if it has more parameters.
pub(crate) async fn texts<P: Portable, const N: usize>(
    store: &P,
    query: &str,
    values: &[&str],
) -> Result<Vec<[String; N]>, Fault> {
    let mut statement = Statement::default();
    statement.push::<P>(query, values.iter().cycle().map(|text| Value::Text((*text).to_owned())));
    store.rows(TextColumns::<N>, statement).await
}

pub(crate) struct TextColumns<const N: usize>;

impl<const N: usize> Decoder for TextColumns<N> {
    type Row = [String; N];

    fn decode<C: Cells>(&self, cells: &mut C) -> Result<Self::Row, C::Error> {
        let mut row = [const { String::new() }; N];
        for text in &mut row {
            *text = cells.text()?.unwrap_or_default();
        }
        Ok(row)
    }
}
