//! Prints the statements that add what the tables lack (contract 2.6).

use queuebox_core::FaultCode;
use queuebox_sql::{
    Dialect, Names,
    schema::Tables,
    tables::{
        Column as ListedColumn, Index, OUTBOX, Table, Unique,
        changes::{Change, Inspection, compare},
    },
};

use super::{
    CATALOG,
    actual::{ActualSchema, Column},
    indexes, takeover, triggers,
};
use crate::{PostgresStore, error::Error};

impl Inspection for ActualSchema {
    type Column = Column;

    const DIALECT: Dialect = Dialect::Postgres;

    fn tables(&self) -> &Tables<Column> {
        self
    }

    fn has_index(&self, names: &Names, table: &Table, index: &Index) -> bool {
        self.indexes.iter().any(|found| found.serves(names, table, index.purpose))
    }

    fn demands_value(column: &Column) -> bool {
        column.is_not_null && column.default.is_none()
    }
}

fn creates_table(change: &Change) -> bool {
    matches!(change, Change::CreateTable(_))
}

/// A new column `sequence` numbers the rows as they are stored. This writes those that `order` puts elsewhere.
fn numbering(order: &[String]) -> String {
    format!(
        "UPDATE {{outbox}} o SET {{o.sequence}} = n.place FROM (SELECT {{o.sequence}} AS stored, \
         row_number() OVER (ORDER BY {}{{o.sequence}}) AS place FROM {{outbox}}) n \
         WHERE o.{{o.sequence}} = n.stored AND n.stored <> n.place",
        takeover::sorted_by(order)
    )
}

impl PostgresStore {
    /// Returns the version of the tables, or an error if this release cannot work on them.
    pub(crate) async fn verify(&self, actual: &ActualSchema) -> Result<u32, Error> {
        self.refuse_foreign(actual)?;
        let version =
            actual.version(&self.names, &CATALOG, self.read_history(&self.names, actual).await?.as_deref())?;
        actual.demand_version(&self.names, version, CATALOG.base())?;
        self.demand(actual)?;
        Ok(version)
    }

    /// Names everything that is missing in one error, with the statements that add it.
    fn demand(&self, actual: &ActualSchema) -> Result<(), Error> {
        let place = format!("schema {:?}", self.schema_of(actual));
        actual.demand_tables(&self.names, &place)?;
        let changes = self.required_changes(actual)?;
        let order = takeover::own_columns(actual).order(&self.names, None).unwrap_or_default();
        let mut statements = Vec::new();
        for change in &changes {
            statements.extend(match *change {
                Change::AddColumn(_, column) if column.name == "sequence" && !order.is_empty() => {
                    self.sequence_column(actual, column, &format!("; {}", numbering(&order)))
                }
                _ => self.statements(actual, *change),
            });
        }
        statements.extend(self.completion(actual, &changes));
        Ok(actual.demand_complete(&self.names, &place, &self.rendered(actual, &statements))?)
    }

    /// Lists the changes without which workers cannot run.
    ///
    /// Fails if no statement could make the tables usable.
    pub(super) fn required_changes(&self, actual: &ActualSchema) -> Result<Vec<Change>, Error> {
        self.demand_mapped_time(actual)?;
        actual.demand_types(&self.names)?;
        let mut changes = compare(actual, &self.names);
        changes.retain(|change| change.is_required());
        let is_for_inbox = |change: &Change| matches!(change, Change::AddUnique(table, _) if table.key == "inbox");
        if actual.is_partitioned("inbox") && changes.iter().any(is_for_inbox) {
            let detail = format!(
                "partitioned tables are not supported as the inbox: {:?} cannot have the unique constraints that \
                 recognize repeats; set database.inboxTableName to a table without partitions",
                self.names.inbox()
            );
            return Err(Error::Misconfigured { code: FaultCode::Other("partitioned"), detail });
        }
        Ok(changes)
    }

    /// Refuses a column that is mapped as the inbox's `updated_at`, and holds no time.
    fn demand_mapped_time(&self, actual: &ActualSchema) -> Result<(), Error> {
        let is_mapped = self.names.inbox_column("updated_at") != "updated_at";
        match actual.column(&self.names, "inbox", "updated_at") {
            Some(column) if is_mapped && !column.is_time() => {
                let detail = format!(
                    "database.columnMapping.inbox.updatedAt names a column of type {}; it must be timestamptz",
                    column.type_name
                );
                Err(Error::Misconfigured { code: FaultCode::Other("column_type"), detail })
            }
            _ => Ok(()),
        }
    }

    /// Returns the templates that make one change.
    pub(super) fn statements(&self, actual: &ActualSchema, change: Change) -> Vec<String> {
        match change {
            Change::CreateTable(table) => self.creation(actual, table),
            Change::AddColumn(_, column) if column.name == "sequence" => self.sequence_column(actual, column, ""),
            Change::AddColumn(table, column) => vec![table.addition(Dialect::Postgres, column)],
            Change::AllowNull(table, column) => {
                vec![format!("ALTER TABLE {{{}}} ALTER COLUMN {} DROP NOT NULL", table.key, table.reference(column))]
            }
            // A unique index of partitions must have the columns that divide them. Ids differ without one.
            Change::AddUnique(table, _) if actual.is_partitioned(table.key) => {
                Vec::from_iter(self.missing_index(actual, table, &indexes::ID, false))
            }
            Change::AddUnique(table, unique) => vec![self.unique_constraint(table, unique)],
            Change::AddIndex(table, index) => Vec::from_iter(self.index_statement(actual, table, index, true)),
        }
    }

    /// Returns the templates that follow those of `changes` if these create a table: the later columns of the shared tables,
    /// and the triggers.
    pub(super) fn completion(&self, actual: &ActualSchema, changes: &[Change]) -> Vec<String> {
        let created: Vec<&Table> = changes.iter().filter(|it| creates_table(it)).map(|it| it.table()).collect();
        let mut statements = Vec::new();
        for table in created.iter().filter(|table| !table.holds_messages()) {
            let later = table.columns_after(Dialect::Postgres, CATALOG.base());
            statements.extend(later.map(|column| table.addition(Dialect::Postgres, column)));
        }
        if !created.is_empty() {
            statements.extend(queuebox_sql::anonymous::closing_own(|key| created.iter().any(|table| table.key == key)));
            statements.extend(triggers::missing_wake_up(actual));
            statements.extend(self.missing_updated_at_trigger(actual));
        }
        statements
    }

    /// Returns the templates that create a table of the base version. Its indexes have their newest forms, and the inbox
    /// also gets its later ones, for pull clients.
    fn creation(&self, actual: &ActualSchema, table: &Table) -> Vec<String> {
        let base = CATALOG.base();
        let mut statements =
            vec![table.creation(Dialect::Postgres, base, |name| Some(self.names.with_own_indexes(name)))];
        let version = if *table == OUTBOX { base } else { CATALOG.newest() };
        for (index, definition) in table.indexes_at(Dialect::Postgres, version) {
            let condition = if index.since(Dialect::Postgres) > Some(base) { "IF NOT EXISTS " } else { "" };
            let name = self.names.with_own_indexes(index.name);
            let newest = index.definition(Dialect::Postgres, CATALOG.newest()).unwrap_or(definition);
            let definition = self.adapted_index(actual, newest);
            statements.push(format!("CREATE INDEX {condition}{name} ON {{{}}} {definition}", table.key));
        }
        if *table == OUTBOX && !actual.sequence_taken {
            statements.insert(0, "CREATE SEQUENCE {sequence} AS BIGINT CACHE 1".to_owned());
            statements.push("ALTER SEQUENCE {sequence} OWNED BY {outbox}.{o.sequence}".to_owned());
        }
        statements
    }

    /// Returns the templates that add the column `sequence`. `then` follows the statement that adds it, on the same line.
    fn sequence_column(&self, actual: &ActualSchema, column: &ListedColumn, then: &str) -> Vec<String> {
        if !actual.is_partitioned("outbox") {
            return vec![OUTBOX.addition(Dialect::Postgres, column) + then];
        }
        let addition =
            |next: &str| OUTBOX.addition_as(Dialect::Postgres, column, &format!("BIGINT NOT NULL DEFAULT {next}"));
        self.with_shared_counter(|next| addition(next) + then)
    }

    /// Returns the templates that give partitions one counter. `attach` makes its argument the default of `sequence`.
    pub(super) fn with_shared_counter(&self, attach: impl Fn(&str) -> String) -> Vec<String> {
        // Before PostgreSQL 17, partitions share no identity column. Without the grant, the inserts of applications would fail.
        let counter = format!("{{schema}}\"{:.50}_sequence_seq\"", self.names.outbox());
        vec![
            format!("CREATE SEQUENCE {counter} AS BIGINT CACHE 1"),
            format!("GRANT USAGE ON SEQUENCE {counter} TO PUBLIC"),
            attach(&format!("nextval('{counter}')")),
            format!("ALTER SEQUENCE {counter} OWNED BY {{outbox}}.{{o.sequence}}"),
        ]
    }

    /// Returns the template that adds a unique constraint. The server names one that has a single column.
    fn unique_constraint(&self, table: &Table, unique: &Unique) -> String {
        let name = self.names.with_own_indexes(unique.name);
        let named = if unique.columns.len() > 1 { format!("CONSTRAINT {name} ") } else { String::new() };
        format!("ALTER TABLE {{{}}} ADD {named}UNIQUE ({})", table.key, table.references(unique))
    }

    /// Returns the names with their schema, because the function of the wake-up runs without a search path.
    pub(crate) fn qualified(&self, actual: &ActualSchema) -> Names {
        match self.names.schema() {
            Some(_) => self.names.clone(),
            None => self.names.in_schema(actual.schema.as_deref().unwrap_or("public")),
        }
    }

    /// Renders templates for users to run.
    pub(super) fn rendered(&self, actual: &ActualSchema, templates: &[String]) -> Vec<String> {
        let names = self.qualified(actual);
        templates.iter().map(|template| names.render(template, &[]).trim().to_owned()).collect()
    }
}
