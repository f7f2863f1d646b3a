//! Looks for signs of [rows that are deleted at once](queuebox_core::ports::vanishing).

use queuebox_core::{Fault, ports::vanishing::COPY_INSTEAD};

use crate::{
    Dialect, Names,
    portable::{self, Portable},
};

/// What PostgreSQL has counted in the outbox and its partitions.
pub const POSTGRES_STATISTICS: &str = "
SELECT sum(pg_stat_get_tuples_inserted(t.id)) AS inserted, sum(pg_stat_get_tuples_updated(t.id)) AS updated,
       sum(pg_stat_get_tuples_deleted(t.id)) AS deleted, sum(pg_relation_size(t.id)) AS bytes
  FROM (SELECT relid FROM pg_partition_tree(to_regclass('{outbox}')) UNION SELECT to_regclass('{outbox}')) AS t(id)";

/// Whether the outbox is an application's own table, in which a delivered row stays.
pub fn is_watched(store: &impl Portable, names: &Names) -> bool {
    !store.deletes_sent() && !names.renamed().is_empty()
}

/// Refuses the takeover of a table with this many rows, unless it shows that they stay.
pub(super) async fn demand_staying_rows<P: Portable>(store: &P, names: &Names, rows: i64) -> Result<(), Fault> {
    let sign = if P::DIALECT == Dialect::Postgres && has_only_deletes(store).await? {
        "has had nearly as many deletes as inserts"
    } else if rows == 0 {
        "is empty"
    } else {
        return Ok(());
    };
    let way_out = match P::DIALECT {
        Dialect::Postgres | Dialect::Mysql => COPY_INSTEAD.replace("TABLE", names.outbox()),
        Dialect::Sqlite | Dialect::SqlServer => "change it to leave its rows".to_owned(),
    };
    let detail = format!(
        "table {:?} {sign}, so your application may delete each row in the transaction that inserts it, and QueueBox \
         would deliver none. If it does, {way_out}. If the rows stay, add --rows-stay",
        names.outbox()
    );
    Err(Fault::misconfigured("takeover", detail))
}

/// A program that marks delivered rows updates them, so those have stayed.
async fn has_only_deletes(store: &impl Portable) -> Result<bool, Fault> {
    let query = format!(
        "SELECT {{readable ''}} FROM ({POSTGRES_STATISTICS}) s WHERE s.deleted > s.inserted * 0.9 AND s.updated < s.inserted * 0.5"
    );
    Ok(!portable::texts::<_, 1>(store, &query, &[]).await?.is_empty())
}
