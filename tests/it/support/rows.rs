//! Turns the rows of all databases into the same JSON.

use jiff::{ToSpan, civil};
use queuebox_sql_client::Row;
use serde_json::{Value, json};
use sqlx::{Column, Row as _, TypeInfo, ValueRef};
use tiberius::{ColumnData, time::DateTime2};

/// Times are text that [`super::time`] reads, and JSON columns are values. PostgreSQL must send the object itself.
pub fn object(row: &Row) -> Value {
    match row {
        Row::Postgres(row) => serde_json::from_str(row.get(0)).unwrap(),
        Row::Mysql(row) => of_mysql(row),
        Row::Sqlite(row) => of_sqlite(row),
        Row::SqlServer(row) => of_sqlserver(row),
    }
}

/// The column `id` of each row.
pub fn ids(rows: Vec<Row>) -> Vec<String> {
    let id = |row| match row {
        Row::Postgres(row) => row.get::<uuid::Uuid, _>("id").to_string(),
        Row::Mysql(row) => row.get("id"),
        Row::Sqlite(row) => row.get("id"),
        Row::SqlServer(row) => row.get::<uuid::Uuid, _>("id").unwrap().to_string(),
    };
    rows.into_iter().map(id).collect()
}

/// A row by the names of its columns. Without parameters every value comes as text.
fn of_mysql(row: &sqlx::mysql::MySqlRow) -> Value {
    let cell = |column: &sqlx::mysql::MySqlColumn| {
        let raw = row.try_get_raw(column.ordinal()).unwrap();
        if raw.is_null() {
            return Value::Null;
        }
        let text: String = row.try_get_unchecked(column.ordinal()).unwrap();
        match column.type_info().name() {
            "DATETIME" => Value::String(format!("{}Z", text.replace(' ', "T"))),
            name if name.contains("INT") || ["BOOLEAN", "DECIMAL", "DOUBLE"].contains(&name) => {
                serde_json::from_str(&text).unwrap()
            }
            _ if ["payload", "headers"].contains(&column.name()) => serde_json::from_str(&text).unwrap(),
            _ => Value::String(text),
        }
    };
    Value::Object(row.columns().iter().map(|column| (column.name().to_owned(), cell(column))).collect())
}

/// A row by the names of its columns; JSON is stored as text.
fn of_sqlite(row: &sqlx::sqlite::SqliteRow) -> Value {
    let cell = |column: &sqlx::sqlite::SqliteColumn| {
        let index = column.ordinal();
        let raw = row.try_get_raw(index).unwrap();
        if raw.is_null() {
            return Value::Null;
        }
        match raw.type_info().name() {
            "INTEGER" => json!(row.get::<i64, _>(index)),
            "REAL" => json!(row.get::<f64, _>(index)),
            "BLOB" => json!(row.get::<Vec<u8>, _>(index)),
            _ => {
                let text: String = row.get(index);
                let is_json = ["payload", "headers"].contains(&column.name());
                if is_json { serde_json::from_str(&text).unwrap() } else { Value::String(text) }
            }
        }
    };
    Value::Object(row.columns().iter().map(|column| (column.name().to_owned(), cell(column))).collect())
}

/// A row by the names of its columns.
fn of_sqlserver(row: &tiberius::Row) -> Value {
    let cell = |name: &str, cell: &ColumnData<'_>| match cell {
        ColumnData::String(Some(text)) if ["payload", "headers"].contains(&name) => serde_json::from_str(text).unwrap(),
        ColumnData::String(text) => json!(text),
        ColumnData::Guid(id) => json!(id.map(|id| id.to_string())),
        ColumnData::I32(number) => json!(number),
        ColumnData::I64(number) => json!(number),
        ColumnData::Bit(bit) => json!(bit),
        ColumnData::Binary(bytes) => json!(bytes),
        ColumnData::DateTime2(at) => json!(at.map(time)),
        other => panic!("convert {name}: {other:?}"),
    };
    Value::Object(row.cells().map(|(column, data)| (column.name().to_owned(), cell(column.name(), data))).collect())
}

fn time(at: DateTime2) -> String {
    let nanoseconds = at.time().increments() * 10_u64.pow(9 - u32::from(at.time().scale()));
    let day = civil::date(1, 1, 1) + i64::from(at.date().days()).days();
    format!("{}Z", day.at(0, 0, 0, 0) + (nanoseconds as i64).nanoseconds())
}
