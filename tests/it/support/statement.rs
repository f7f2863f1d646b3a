//! Published statements with their parameters.

use std::collections::BTreeSet;

use super::{Bound, Db, Kind, Tx, rows::ids};

/// A statement with parameters `:name`, as files of `clients/sql` have them. Where a database needs several for it, they run one after the
/// other in one transaction.
#[derive(Debug)]
pub struct Statement(Vec<Part>);

#[derive(Debug)]
struct Part {
    sql: String,
    /// The name of each parameter, in order.
    parameters: Vec<String>,
}

impl Part {
    fn new(kind: Kind, text: &str) -> Part {
        let numbered = kind.dialect().parameter(1) != kind.dialect().parameter(2);
        let (mut sql, mut parameters) = (String::new(), Vec::<String>::new());
        let mut rest = text;
        while let Some(at) = rest.find(':') {
            let name: String = rest[at + 1..].chars().take_while(|c| c.is_ascii_lowercase() || *c == '_').collect();
            sql.push_str(&rest[..at]);
            rest = &rest[at + 1 + name.len()..];
            if name.is_empty() {
                sql.push(':');
                continue;
            }
            let known = parameters.iter().position(|known| numbered && *known == name);
            let number = known.unwrap_or_else(|| {
                parameters.push(name);
                parameters.len() - 1
            });
            sql.push_str(&kind.dialect().parameter(number + 1));
        }
        sql.push_str(rest);
        Part { sql: kind.adapt(&sql), parameters }
    }

    fn values(&self, given: &[(&str, Bound)]) -> Vec<Bound> {
        let of = |name: &String| given.iter().find(|(given, _)| given == name).map(|(_, value)| value.clone());
        self.parameters.iter().map(|name| of(name).unwrap_or_else(|| panic!("{name} is not given"))).collect()
    }
}

impl Statement {
    /// Reads the text of a file.
    pub fn new(kind: Kind, text: &str) -> Statement {
        match kind {
            // The claim is one text with variables.
            Kind::SqlServer => Statement(vec![Part::new(kind, text)]),
            _ => Statement(text.split(";\n").map(|part| Part::new(kind, part)).collect()),
        }
    }

    /// Names of all parameters.
    pub fn parameters(&self) -> BTreeSet<String> {
        self.0.iter().flat_map(|part| part.parameters.clone()).collect()
    }

    /// All but the last one have run, and nothing is given that no part takes.
    async fn prepare(&self, tx: &mut Tx, given: &[(&str, Bound)]) -> &Part {
        assert_eq!(given.len(), self.parameters().len(), "{:?}", self.parameters());
        let (last, before) = self.0.split_last().unwrap();
        for part in before {
            let done = tx.0.connection.execute(&part.sql, &part.values(given)).await;
            done.unwrap_or_else(|error| panic!("{error}\n{}", part.sql));
        }
        last
    }

    /// Runs it in a transaction of its own; returns the changed rows.
    pub async fn run(&self, db: &Db, given: &[(&str, Bound)]) -> u64 {
        let mut tx = db.begin().await;
        let changed = self.run_in(&mut tx, given).await;
        tx.commit().await;
        changed
    }

    /// Runs it in this transaction.
    pub async fn run_in(&self, tx: &mut Tx, given: &[(&str, Bound)]) -> u64 {
        let last = self.prepare(tx, given).await;
        let done = tx.0.connection.execute(&last.sql, &last.values(given)).await;
        done.unwrap_or_else(|error| panic!("{error}\n{}", last.sql))
    }

    /// Runs a text with its own transaction; returns the column `id` of its rows.
    pub async fn try_ids(&self, db: &Db, given: &[(&str, Bound)]) -> anyhow::Result<Vec<String>> {
        let [only] = &self.0[..] else { panic!("several statements") };
        db.pool.rows(&only.sql, &only.values(given)).await.map(ids)
    }

    /// Runs it in a transaction of its own; returns the column `id` of its rows.
    pub async fn ids(&self, db: &Db, given: &[(&str, Bound)]) -> Vec<String> {
        if db.kind == Kind::SqlServer {
            loop {
                match self.try_ids(db, given).await {
                    // The turn did not come in time.
                    Err(error) if error.to_string().contains("51000") => {}
                    ids => return ids.unwrap_or_else(|error| panic!("{error}\n{}", self.0[0].sql)),
                }
            }
        }
        let mut tx = db.begin().await;
        let last = self.prepare(&mut tx, given).await;
        let ids = tx.0.connection.rows(&last.sql, &last.values(given)).await.map(ids);
        tx.commit().await;
        ids.unwrap_or_else(|error| panic!("{error}\n{}", last.sql))
    }
}
