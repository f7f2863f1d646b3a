//! Reads tables, triggers and records from the database, and finds those that belong to this Relay's outbox.

use std::collections::{BTreeMap, BTreeSet};

use queuebox_core::{Fault, ports::triggers::Search};
use sha2::{Digest as _, Sha256};

use super::{
    Database, Dialect, list,
    record::{self, Record},
    refusal,
};
use crate::{
    Names,
    portable::{self, Portable},
};

#[derive(Clone)]
pub(super) struct Column {
    pub name: String,
    pub type_name: String,
    /// Its place in the primary key.
    pub key_place: Option<usize>,
    /// The characters that it holds; 0 if it takes no free text.
    pub length: usize,
    pub has_default: bool,
    pub is_nullable: bool,
    /// The expression of a generated column. Otherwise empty.
    pub generation: String,
}

#[derive(Default)]
pub(super) struct Table {
    pub schema: String,
    pub name: String,
    pub columns: Vec<Column>,
}

impl Table {
    pub async fn read(
        store: &impl Portable,
        dialect: &Dialect,
        schema: &str,
        name: &str,
    ) -> Result<Option<Self>, Fault> {
        let mut found = Self::default();
        for row in portable::texts(store, dialect.columns, &[schema, name]).await? {
            let [schema, table, name, type_name, key_place, length, has_default, is_nullable, generation] = row;
            (found.schema, found.name) = (schema, table);
            found.columns.push(Column {
                name,
                type_name,
                key_place: key_place.parse().ok(),
                length: length.parse().unwrap_or(usize::MAX),
                has_default: has_default == "1",
                is_nullable: is_nullable == "1",
                generation,
            });
        }
        Ok((!found.columns.is_empty()).then_some(found))
    }

    pub fn column(&self, dialect: &Dialect, name: &str) -> Result<&Column, Fault> {
        self.columns.iter().find(|column| (dialect.is_same_name)(&column.name, name)).ok_or_else(|| {
            let known = list(&self.columns, ", ", |column| column.name.clone());
            refusal(format!("table {:?} has no column {name:?}; it has {known}", self.name))
        })
    }

    pub fn primary_key(&self) -> Vec<Column> {
        let mut key: Vec<Column> = self.columns.iter().filter(|it| it.key_place.is_some()).cloned().collect();
        key.sort_by_key(|column| column.key_place);
        key
    }
}

/// A trigger in the database.
pub(super) struct Installed {
    pub name: String,
    /// The schema of its table.
    pub schema: String,
    pub table: String,
    /// Empty if the user may not read it.
    pub body: String,
    /// The user with whose rights it runs, on MySQL.
    pub definer: String,
    /// Why it doesn't publish, if the catalog alone tells. Otherwise empty.
    pub defect: String,
    /// The same for what only harms the application.
    pub drawback: String,
    /// For each recorded column, the name under which the trigger finds it by its number. Empty if the trigger
    /// has no numbers that it can trust, as on other databases than PostgreSQL.
    pub numbered_columns: Vec<Option<String>>,
}

impl Installed {
    pub fn is_on(&self, table: &Table) -> bool {
        self.schema == table.schema && self.table == table.name
    }
}

/// What is left of the objects that one script has created.
#[derive(Default)]
pub(super) struct Publication {
    pub record: Option<Record>,
    pub triggers: Vec<Installed>,
}

/// Identifies a [`Publication`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    /// The schema of its objects.
    pub schema: String,
    /// How their names begin.
    pub stem: String,
}

impl Id {
    pub fn name(&self, purpose: &str) -> String {
        format!("{}_{purpose}", self.stem)
    }
}

/// The outbox, and all that publishes into it.
pub(super) struct Catalog {
    pub dialect: &'static Dialect,
    pub default_schema: String,
    /// It has no columns if it is missing.
    pub outbox: Table,
    pub publications: BTreeMap<Id, Publication>,
}

impl Catalog {
    /// With `only_schema`, which is empty for the default, the triggers of other schemas may be left out.
    pub async fn read(
        store: &impl Portable,
        dialect: &'static Dialect,
        names: &Names,
        records: Vec<record::Row>,
        search: Search,
        only_schema: Option<&str>,
    ) -> Result<Self, Fault> {
        let [default_schema] =
            portable::texts::<_, 1>(store, dialect.default_schema, &[]).await?.pop().unwrap_or_default();
        let outbox = Table::read(store, dialect, names.schema().unwrap_or_default(), names.outbox()).await?;
        let outbox = outbox.unwrap_or_else(|| Table {
            schema: names.schema().unwrap_or(&default_schema).to_owned(),
            name: names.outbox().to_owned(),
            columns: Vec::new(),
        });
        let mut catalog = Self { dialect, default_schema, outbox, publications: BTreeMap::new() };
        let mut of_other_outboxes = BTreeMap::new();
        for [schema, stem, json] in records {
            let Ok(record) = serde_json::from_str::<Record>(&json) else { continue };
            let id = catalog.id(if schema.is_empty() { &catalog.outbox.schema } else { &schema }, &record.table);
            if id.stem == stem {
                catalog.publications.entry(id).or_default().record = Some(record);
            } else {
                of_other_outboxes.insert(Id { stem, ..id }, record);
            }
        }
        let schemas = match (only_schema, search) {
            (Some(""), _) => Some(BTreeSet::from([catalog.default_schema.clone()])),
            (Some(schema), _) => Some(BTreeSet::from([schema.to_owned()])),
            (None, Search::Recorded) => Some(catalog.publications.keys().map(|id| id.schema.clone()).collect()),
            (None, Search::All) => None,
        };
        for row in catalog.triggers(store, schemas).await? {
            let [home, name, schema, table, body, definer, defect, drawback, numbered_columns] = row;
            let Some(stem) = stem_of(dialect, &name) else { continue };
            let id = Id { schema: home, stem: stem.to_owned() };
            let numbered_columns = serde_json::from_str(&numbered_columns).unwrap_or_default();
            let trigger = Installed { name, schema, table, body, definer, defect, drawback, numbered_columns };
            let is_own = id == catalog.id(&id.schema, &trigger.table) || catalog.is_written_by(&trigger);
            // Otherwise no Relay would report or remove a trigger whose outbox was moved or renamed.
            if !is_own
                && !catalog.publications.contains_key(&id)
                && has_lost_its_outbox(store, dialect, &trigger).await?
            {
                catalog.publications.entry(id.clone()).or_default().record = of_other_outboxes.remove(&id);
            }
            if catalog.publications.contains_key(&id) || (search == Search::All && is_own) {
                catalog.publications.entry(id).or_default().triggers.push(trigger);
            }
        }
        Ok(catalog)
    }

    /// Each row begins with the schema in which the trigger was created.
    async fn triggers(
        &self,
        store: &impl Portable,
        schemas: Option<BTreeSet<String>>,
    ) -> Result<Vec<[String; 9]>, Fault> {
        let (Some(schemas), Database::Mysql) = (schemas, self.dialect.database) else {
            return portable::texts(store, self.dialect.triggers, &[&self.outbox.schema, &self.outbox.name]).await;
        };
        // MariaDB looks at the files of all databases unless the query names one.
        let query = format!("{} AND event_object_schema = {{?}}", self.dialect.triggers);
        let mut rows = Vec::new();
        for schema in schemas {
            rows.append(&mut portable::texts(store, &query, &[&schema]).await?);
        }
        Ok(rows)
    }

    /// The id that a script gives to a table. Its digest keeps long names apart, and Relays that publish the same table.
    pub fn id(&self, schema: &str, table: &str) -> Id {
        // A database of MySQL may be restored under another name.
        let other_schema = if self.outbox.schema == schema { "" } else { &self.outbox.schema };
        let digest = Sha256::digest([table, other_schema, &self.outbox.name].join("\n"));
        let table = table.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        let stem = format!("queuebox_{table:.30}_{}", hex::encode(&digest[..4]));
        Id { schema: schema.to_owned(), stem }
    }

    /// The quoted name of a table, for a script about a table in the schema `from`. On MySQL it has no needless database,
    /// so that a restored copy never writes to the original.
    pub fn table_name(&self, from: &str, schema: &str, name: &str) -> String {
        let is_implied = self.dialect.database == Database::Mysql && from == schema;
        self.dialect.qualified(if is_implied { "" } else { schema }, name)
    }

    /// Whether the trigger inserts into this outbox.
    pub fn is_written_by(&self, trigger: &Installed) -> bool {
        let Table { schema, name, .. } = &self.outbox;
        [self.dialect.qualified(schema, name), self.table_name(&trigger.schema, schema, name)]
            .iter()
            .any(|outbox| trigger.body.contains(&format!("INSERT INTO {outbox} (")))
    }
}

/// Whether the table into which a trigger inserts is gone. MySQL cannot tell that from a table that the user may not see, and
/// SQLite renames a table in its triggers too.
async fn has_lost_its_outbox(store: &impl Portable, dialect: &Dialect, trigger: &Installed) -> Result<bool, Fault> {
    let outbox = || trigger.body.split_once(r#"INSERT INTO ""#)?.1.split_once(r#"" ("#)?.0.split_once(r#"".""#);
    let (Some((schema, name)), Database::Postgres) = (outbox(), dialect.database) else { return Ok(false) };
    let [schema, name] = [schema, name].map(|it| it.replace("\"\"", "\""));
    Ok(Table::read(store, dialect, &schema, &name).await?.is_none())
}

/// The stem of a trigger's name, unless a user has chosen that name.
fn stem_of<'n>(dialect: &Dialect, name: &'n str) -> Option<&'n str> {
    let (stem, purpose) = name.rsplit_once('_')?;
    let (table, digest) = stem.strip_prefix("queuebox_")?.rsplit_once('_')?;
    let is_generated = table.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
        && digest.len() == 8
        && digest.chars().all(|it| it.is_ascii_hexdigit());
    (is_generated && dialect.purposes.contains(&purpose)).then_some(stem)
}
