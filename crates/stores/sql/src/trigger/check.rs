//! Compares the records of scripts with the database's catalog. It changes nothing, and reads no row of the application.

use queuebox_core::{
    Fault,
    ports::triggers::{
        EventColumns, PublishedTable, Search,
        TriggerState::{self, Broken, Outdated, Publishing, Unchecked},
    },
    terminal::{shell_option, shell_word},
};

use super::{
    Database, Dialect,
    catalog::{Catalog, Id, Installed, Publication, Table},
    events,
    gaps::{self, Gap},
    grants::Rights,
    list, literal, mysql,
    record::{self, Record, RecordedColumn},
};
use crate::{Names, portable::Portable};

type Problem = (TriggerState, String);

/// Implements [`Schema::published_tables`](queuebox_core::ports::schema::Schema::published_tables).
pub async fn published_tables(
    store: &impl Portable,
    dialect: &'static Dialect,
    names: &Names,
    search: Search,
) -> Result<Vec<PublishedTable>, Fault> {
    let records = record::read(store, dialect, names).await?;
    if records.is_empty() && search == Search::Recorded {
        return Ok(Vec::new());
    }
    let tables = check_all(store, dialect, names, records, search).await;
    // A worker is quiet about other failures, because most have no triggers to check.
    if let (Err(fault), Search::Recorded) = (&tables, search) {
        tracing::warn!(error = %fault, "cannot check the triggers of published tables");
    }
    tables
}

async fn check_all(
    store: &impl Portable,
    dialect: &'static Dialect,
    names: &Names,
    records: Vec<record::Row>,
    search: Search,
) -> Result<Vec<PublishedTable>, Fault> {
    let catalog = Catalog::read(store, dialect, names, records, search, None).await?;
    let needs_rights = dialect.database == Database::Mysql && !catalog.publications.is_empty();
    let mut rights = if needs_rights { Some(Rights::read(store).await?) } else { None };
    let mut tables = Vec::new();
    for (id, publication) in &catalog.publications {
        tables.push(check(store, &catalog, rights.as_mut(), id, publication).await?);
    }
    Ok(tables)
}

async fn check(
    store: &impl Portable,
    catalog: &Catalog,
    rights: Option<&mut Rights>,
    id: &Id,
    publication: &Publication,
) -> Result<PublishedTable, Fault> {
    let (dialect, triggers) = (catalog.dialect, &publication.triggers);
    let table = find_table(store, dialect, id, publication).await?;
    let record = publication.record.clone().unwrap_or_else(|| guess_record(dialect, &table, triggers));
    let argument = argument(catalog, id, &table, &record);
    let report = |state, problem: String, fix: String| PublishedTable {
        table: argument.clone(),
        topic_prefix: record.topic_prefix.clone(),
        columns: record.columns.iter().map(|column| column.name.clone()).collect(),
        key_prefix: record.key_prefix.as_ref().unwrap_or(&record.topic_prefix).clone(),
        key_from: if record.key_from.is_empty() { &record.primary_key } else { &record.key_from }.clone(),
        events: record.events.clone(),
        state,
        problem: (state != Publishing).then_some(problem),
        fix: (state != Publishing).then_some(fix),
    };
    if record.format > record::NEWEST_FORMAT {
        return Ok(report(Unchecked, "a later release has printed its triggers".into(), "upgrade QueueBox".into()));
    }
    let mut problems = Vec::new();
    if let Some(rights) = rights {
        if let Some(grants) = rights.missing(&table.schema, &table.name, &catalog.outbox) {
            let problem = "the user in the manifest may not check its triggers, so their loss would go unnoticed";
            return Ok(report(Unchecked, problem.into(), format!("run as an administrator: {grants}")));
        }
        if let Some(trigger) = triggers.first() {
            problems.extend(rights.defect(store, trigger, &catalog.outbox).await.map(|it| (Broken, it)));
        }
    }
    let removal = format!("run what `queuebox trigger {} --remove` prints", shell_word(&argument));
    if table.columns.is_empty() {
        return Ok(report(Broken, "the table is gone".into(), format!("if that is intended, {removal}")));
    }
    if catalog.outbox.columns.is_empty() {
        let problem = "writes fail, because the outbox is gone";
        return Ok(report(Broken, problem.into(), format!("create it with `queuebox migrate`, or {removal}")));
    }
    if !argument.eq_ignore_ascii_case(&record.topic_prefix) {
        let topics = &record.topic_prefix;
        let change = format!(", and a new script changes its topics, which are {topics}.*");
        problems.push((Outdated, format!("it was renamed{}", if record.events.is_some() { "" } else { &change })));
    }
    problems.extend(trigger_problems(catalog, id, &table, publication, &record));
    problems.extend(column_problems(dialect, &table, &record, triggers));
    let gaps = gaps::read(store, dialect, &table, &record).await?;
    for (id, Gap { text, wrong_column }) in &gaps {
        if wrong_column.is_some() {
            problems.push((Broken, text.clone()));
        } else if publication.record.is_some() && !record.gaps.contains(id) {
            problems.push((Broken, format!("{text} (--accept-gaps accepts that)")));
        }
    }
    let state = problems.iter().map(|(state, _)| *state).max().unwrap_or(Publishing);
    // The new script can't have these columns.
    let mut usable = table;
    usable.columns.retain(|column| gaps.values().all(|gap| gap.wrong_column.as_ref() != Some(&column.name)));
    let options = match &record.events {
        Some(events) => options_of_events(dialect, &usable, events),
        None => options_of_changes(dialect, &argument, &usable, &record),
    };
    let accept = if gaps.values().any(|gap| gap.wrong_column.is_none()) { " --accept-gaps" } else { "" };
    let load = if state == Broken && record.events.is_none() { " --existing-rows" } else { "" };
    let fix = format!("run what `queuebox trigger {} {options}{accept}{load}` prints", shell_word(&argument));
    Ok(report(state, list(problems, "; ", |(_, text)| text), fix))
}

/// The table that has the recorded name, or else the one that has the triggers. It has no columns if it is gone.
async fn find_table(
    store: &impl Portable,
    dialect: &Dialect,
    id: &Id,
    publication: &Publication,
) -> Result<Table, Fault> {
    let recorded = publication.record.as_ref().map(|record| (&id.schema, &record.table));
    let actual = publication.triggers.first().map(|trigger| (&trigger.schema, &trigger.table));
    let mut table = Table::default();
    for place in [recorded, actual] {
        let Some((schema, name)) = place else { continue };
        let found = Table::read(store, dialect, schema, name).await?;
        table = found.unwrap_or_else(|| Table { schema: schema.clone(), name: name.clone(), columns: Vec::new() });
        // A view may stand in for a renamed table. It has no primary key.
        if !table.primary_key().is_empty() {
            break;
        }
    }
    Ok(table)
}

/// Whether the code of the triggers reads this column.
fn is_read(dialect: &Dialect, triggers: &[Installed], column: &str) -> bool {
    let uses = ["new", "NEW", "OLD"].map(|row| format!("{row}.{}", dialect.quoted(column)));
    triggers.iter().any(|trigger| uses.iter().any(|it| trigger.body.contains(it)))
}

/// What triggers without a record publish, as far as their code tells.
fn guess_record(dialect: &Dialect, table: &Table, triggers: &[Installed]) -> Record {
    let has_topic =
        |prefix: &String| triggers.iter().any(|it| it.body.contains(&literal(&format!("{prefix}.created"))));
    let from_code =
        || triggers.iter().find_map(|it| Some(it.body.split_once(".created'")?.0.rsplit_once('\'')?.1.to_owned()));
    let prefix = [table.name.clone(), format!("{}.{}", table.schema, table.name)].into_iter().find(has_topic);
    let columns = table.columns.iter().filter(|column| is_read(dialect, triggers, &column.name));
    Record {
        table: table.name.clone(),
        topic_prefix: prefix.or_else(from_code).unwrap_or_else(|| table.name.clone()),
        columns: columns.map(Into::into).collect(),
        primary_key: table.primary_key().into_iter().map(|column| column.name).collect(),
        events: triggers.iter().any(|it| it.body.contains(events::TOMBSTONE)).then(EventColumns::default),
        ..Record::default()
    }
}

fn trigger_problems(
    catalog: &Catalog,
    id: &Id,
    table: &Table,
    publication: &Publication,
    record: &Record,
) -> Vec<Problem> {
    let (dialect, triggers) = (catalog.dialect, &publication.triggers);
    let Some(first) = triggers.first() else {
        return vec![(Broken, "its triggers are gone, so its changes publish nothing".into())];
    };
    let mut problems = Vec::new();
    if !triggers.iter().any(|trigger| trigger.is_on(table)) {
        problems
            .push((Broken, format!("its triggers are on the table {}, so its changes publish nothing", first.table)));
    }
    let purposes = if record.events.is_some() { &dialect.purposes[..1] } else { dialect.purposes };
    for purpose in purposes.iter().filter(|it| !triggers.iter().any(|trigger| trigger.name.ends_with(**it))) {
        problems.push((Broken, format!("its {purpose} trigger is gone")));
    }
    if !triggers.iter().all(|trigger| catalog.is_written_by(trigger)) {
        problems.push((Broken, "its triggers don't insert into this Relay's outbox".into()));
    }
    if catalog.publications.iter().any(|(other, it)| other != id && it.triggers.iter().any(|it| it.is_on(table))) {
        problems.push((Broken, "it also has the triggers of another script, which publish its changes too".into()));
    }
    let from_catalog = [(Broken, first.defect.clone()), (Outdated, first.drawback.clone())];
    problems.extend(from_catalog.into_iter().filter(|(_, text)| !text.is_empty()));
    if publication.record.is_none() {
        let options =
            if record.events.is_some() { "--map and --header-columns" } else { "--key-from and --key-prefix" };
        problems
            .push((Outdated, format!("its record is gone, so no worker checks its triggers (repeat any {options})")));
    } else if record.revision < dialect.revision {
        problems.push((Outdated, format!("its triggers are from an earlier release, and {}", dialect.earlier_flaw)));
    }
    problems
}

fn column_problems(dialect: &Dialect, table: &Table, record: &Record, triggers: &[Installed]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (place, RecordedColumn { name, type_name: old, generation }) in record.columns.iter().enumerate() {
        let column = table.column(dialect, name).ok();
        let option = match &record.events {
            Some(events) if events.fields.values().any(|it| it == name) => "--map",
            Some(_) => "--header-columns",
            None if record.key_from.contains(name) => "--key-from",
            None => "--columns",
        };
        let is_followed = match dialect.database {
            Database::Postgres => triggers.iter().any(|it| it.numbered_columns.get(place).is_some_and(Option::is_some)),
            Database::Mysql => false,
            // SQLite renames a column in the triggers too.
            Database::Sqlite => !triggers.is_empty() && !is_read(dialect, triggers, name),
        };
        let mut numbered = triggers.iter().filter_map(|it| it.numbered_columns.get(place));
        let is_replaced = numbered.any(|now| now.as_ref() != Some(name));
        let spoils_values = |new: &str| match dialect.database {
            Database::Mysql => mysql::Conversion::of(old) != mysql::Conversion::of(new),
            _ => record.events.is_some() && events::is_binary(dialect, old) != events::is_binary(dialect, new),
        };
        problems.push(match column.map(|it| (&it.type_name, &it.generation)) {
            None if is_followed => (
                Outdated,
                format!("the column {name} was renamed, and messages keep that name (add the new one to {option})"),
            ),
            None => (Broken, format!("the column {name} is gone (if it was renamed, add the new name to {option})")),
            Some(_) if record.events.is_none() && is_replaced => {
                (Broken, format!("the column {name} was replaced by another, whose values were not published"))
            }
            Some((new, _)) if spoils_values(new) => {
                (Broken, format!("the column {name} has changed from {old} to {new}, so its values may be wrong"))
            }
            Some((_, new))
                if record.events.is_none() && !generation.is_empty() && !new.is_empty() && generation != new =>
            {
                (Broken, format!("the column {name} has another expression, whose values were not published"))
            }
            Some((new, _)) if dialect.database == Database::Postgres && old != new => (
                Outdated,
                format!("the column {name} has changed from {old} to {new}, which slows connections from before"),
            ),
            Some(_) => continue,
        });
    }
    if record.events.is_some() {
        return problems;
    }
    let key = table.primary_key();
    let is_same_or_reported = |name: &String| table.column(dialect, name).ok().is_none_or(|it| it.key_place.is_some());
    if key.len() != record.primary_key.len() || !record.primary_key.iter().all(is_same_or_reported) {
        problems.push((Broken, "its primary key has changed".into()));
    }
    problems
}

/// The table as the command must name it today. That is the user's own spelling if it still leads to this table.
fn argument(catalog: &Catalog, id: &Id, table: &Table, record: &Record) -> String {
    let has_schema = record.topic_prefix.contains('.') && !table.schema.is_empty();
    if !has_schema && *id == catalog.id(&table.schema, &table.name) {
        record.topic_prefix.clone()
    } else if has_schema || table.schema != catalog.default_schema {
        format!("{}.{}", table.schema, table.name)
    } else {
        table.name.clone()
    }
}

/// The options that print the script of a trigger for events again.
fn options_of_events(dialect: &Dialect, table: &Table, events: &EventColumns) -> String {
    let mut options = "--events".to_owned();
    for (option, columns) in [("--map", &events.fields), ("--header-columns", &events.headers)] {
        let pairs = list(columns, ",", |(name, column)| {
            let is_gone = !column.is_empty() && table.column(dialect, column).is_err();
            format!("{name}={}", if is_gone { "NEW_NAME" } else { column })
        });
        if !pairs.is_empty() {
            options += &format!(" {}", shell_option(option, &pairs));
        }
    }
    options
}

/// The same for changes, with the columns that are left.
fn options_of_changes(dialect: &Dialect, argument: &str, table: &Table, record: &Record) -> String {
    let left = record.columns.iter().filter_map(|column| table.column(dialect, &column.name).ok());
    let mut columns = list(left.filter(|column| column.key_place.is_none()), ",", |column| column.name.clone());
    if columns.is_empty() {
        columns = list(table.primary_key(), ",", |column| column.name);
    }
    let mut options = shell_option("--columns", &columns);
    if !record.key_from.is_empty() {
        let present = |name: &String| table.column(dialect, name).map_or("NEW_NAME", |it| it.name.as_str()).to_owned();
        options += &format!(" {}", shell_option("--key-from", &list(&record.key_from, ",", present)));
    }
    // Keys stay the same after a rename, because other tables may share them.
    let former_prefix = (argument != record.topic_prefix).then_some(&record.topic_prefix);
    if let Some(prefix) = record.key_prefix.as_ref().or(former_prefix) {
        options += &format!(" {}", shell_option("--key-prefix", prefix));
    }
    options
}
