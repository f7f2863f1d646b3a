//! The migrations make the tables that `queuebox_sql::tables` lists.

use queuebox_conformance::store::listed::assert_migrations_equal_the_list;
use queuebox_mysql::{CATALOG, PAYLOAD_AS_TEXT};
use queuebox_sql::{
    Dialect, Names, Quote,
    tables::{self, for_server},
};

use crate::harness::MysqlHarness;

/// When MySQL alters a table, it gives the constants in expressions the character set of the column that they are compared with.
const COLUMNS: &str = "
SELECT CAST(CONCAT_WS(' ', table_name, column_name, column_type, collation_name, is_nullable, column_default, extra,
                      REPLACE(generation_expression, '_ascii', '_utf8mb4')) AS CHAR)
  FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name <> 'queuebox_schema_history'";

const INDEXES: &str = "
SELECT CAST(CONCAT_WS(' ', table_name, index_name, non_unique, seq_in_index, column_name) AS CHAR)
  FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name <> 'queuebox_schema_history'";

const OPTIONS: &str = "
SELECT CAST(CONCAT_WS(' ', table_name, engine, row_format, table_collation) AS CHAR)
  FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name <> 'queuebox_schema_history'";

/// Migration 16 changes the check of ids only in a new outbox, so no version has one form of that check.
const CHECKS: &str = "
SELECT CAST(CONCAT_WS(' ', constraint_name,
                      IF(constraint_name = 'ck_outbox_id', NULL, REPLACE(check_clause, '_ascii', '_utf8mb4'))) AS CHAR)
  FROM information_schema.check_constraints WHERE constraint_schema = DATABASE()";

async fn assert_equal<const MARIADB: bool>() {
    let listed = |version| {
        let tables = tables::ALL.into_iter().filter(|table| table.since <= version);
        let templates = tables.map(|table| table.creation(Dialect::Mysql, version, |name| Some(name.to_owned())));
        let templates = templates.chain((!MARIADB).then(|| PAYLOAD_AS_TEXT.to_owned()));
        templates.map(|template| Names::new(Quote::Backtick).render(&for_server(&template, MARIADB), &[])).collect()
    };
    let versions = CATALOG.base()..=CATALOG.newest();
    assert_migrations_equal_the_list::<MysqlHarness<MARIADB>>(versions, listed, &[COLUMNS, INDEXES, OPTIONS, CHECKS])
        .await;
}

#[tokio::test]
async fn a_migrated_database_equals_the_list_on_mysql() {
    assert_equal::<false>().await;
}

#[tokio::test]
async fn a_migrated_database_equals_the_list_on_mariadb() {
    assert_equal::<true>().await;
}
