//! What a script replaces, what it publishes, and how it writes to the outbox.

use queuebox_core::{
    Fault,
    ports::{
        triggers::{Search, Trigger},
        vanishing::COPY_INSTEAD,
    },
};

use super::{
    Dialect,
    catalog::{Catalog, Column, Id, Publication, Table},
    demand_printable,
    events::{self, Events},
    gaps, list, literal,
    record::{self, Record},
    refusal, warning,
};
use crate::{Names, portable::Portable};

const KEY_MAX: usize = 255;
/// A shortened key needs room for its digest.
const KEY_MIN: usize = 64;

/// The table that the user has named, and its present triggers.
pub(super) struct Target {
    pub catalog: Catalog,
    /// For a removal it may be gone, and then has no columns.
    pub source: Table,
    pub id: Id,
    /// What publishes this table under other names, from before a rename.
    pub former: Vec<Id>,
    /// Schema and name of other tables that have taken the triggers of `id` with them in a rename.
    pub renamed: Vec<(String, String)>,
    /// Lines for the head of the script.
    pub warnings: String,
}

impl Target {
    pub async fn read(
        store: &impl Portable,
        dialect: &'static Dialect,
        names: &Names,
        trigger: &Trigger,
    ) -> Result<Self, Fault> {
        let label = &trigger.table;
        let (schema, name) = label.split_once('.').unwrap_or(("", label));
        let records = record::read(store, dialect, names).await?;
        let catalog = Catalog::read(store, dialect, names, records, Search::All, Some(schema)).await?;
        let source = Table::read(store, dialect, schema, name).await?.unwrap_or_else(|| Table {
            schema: if schema.is_empty() { catalog.default_schema.as_str() } else { schema }.to_owned(),
            name: name.to_owned(),
            columns: Vec::new(),
        });
        let (id, is_gone) = (catalog.id(&source.schema, &source.name), source.columns.is_empty());
        let is_former = |it: &Publication| {
            it.triggers.iter().any(|trigger| trigger.is_on(&source))
                || (is_gone && schema.is_empty() && it.record.as_ref().is_some_and(|it| it.topic_prefix == *label))
        };
        let former = catalog.publications.iter().filter(|(other, it)| **other != id && is_former(it));
        let former: Vec<Id> = former.map(|(id, _)| id.clone()).collect();
        let present = catalog.publications.get(&id);
        let is_published = present.is_some() || !former.is_empty();
        if is_gone && !(trigger.remove && is_published) {
            return Err(refusal(format!("table {label:?} not found; {}", dialect.hint)));
        }
        let own = [catalog.outbox.name.as_str(), "queuebox_worker", "queuebox_lane", record::TABLE];
        if source.schema == catalog.outbox.schema && own.contains(&source.name.as_str()) {
            let hint = format!("; {COPY_INSTEAD}");
            let hint = if trigger.events.is_some() { hint.as_str() } else { "" };
            return Err(refusal(format!(
                "table {label:?} is QueueBox's own, so each message would cause another{hint}"
            )));
        }
        let elsewhere = present.iter().flat_map(|it| &it.triggers).filter(|trigger| !trigger.is_on(&source));
        let mut renamed: Vec<_> = elsewhere.map(|it| (it.schema.clone(), it.table.clone())).collect();
        renamed.sort();
        renamed.dedup();
        [&source.schema, &source.name, &catalog.outbox.schema]
            .into_iter()
            .chain(former.iter().map(|id| &id.schema))
            .chain(renamed.iter().flat_map(|(schema, name)| [schema, name]))
            .try_for_each(|name| demand_printable(name))?;

        let mut warnings = list(&renamed, "", |(_, name)| {
            warning(&format!("the triggers of {label} are on the table {name} now, and the script removes them there"))
        });
        if trigger.remove && !is_published {
            warnings += &warning(&format!("found no triggers on {label}; `queuebox trigger --list` shows all"));
        } else if !trigger.remove && trigger.events.is_none() && !former.is_empty() {
            warnings += &warning(&format!(
                "the script replaces the triggers from before a rename, so topics change to {label}.*"
            ));
        }
        Ok(Self { catalog, source, id, former, renamed, warnings })
    }

    /// All that the script removes or replaces.
    pub fn ids(&self) -> impl Iterator<Item = &Id> {
        std::iter::once(&self.id).chain(&self.former)
    }

    /// The quoted name of a table in this script.
    pub fn table_name(&self, schema: &str, name: &str) -> String {
        self.catalog.table_name(&self.source.schema, schema, name)
    }

    /// Whether a removal must also delete from the table of records. Without the outbox, that may be gone too.
    pub fn may_have_record(&self) -> bool {
        !self.catalog.outbox.columns.is_empty() || self.catalog.publications.values().any(|it| it.record.is_some())
    }
}

/// What the new triggers do.
pub(super) struct Plan {
    /// The table's quoted name.
    pub table: String,
    pub primary_key: Vec<Column>,
    /// The columns of the message's key.
    key: Vec<Column>,
    /// Both of these, of which an update is published as a deletion and a creation. For events, the essential columns.
    /// A write fails if one is gone.
    pub identity: Vec<Column>,
    /// Those, then the named columns.
    pub columns: Vec<Column>,
    /// Set if the trigger copies events instead of publishing changes.
    pub events: Option<Events>,
    pub key_prefix: String,
    pub key_max: usize,
    pub payload_type: String,
    /// An `INSERT` up to its values.
    pub insert: String,
    /// The values for the outbox's other columns that have no default, each with its comma.
    other_values: String,
    pub record: Record,
    /// The first lines of the script, with its warnings.
    pub heading: String,
}

impl Plan {
    pub async fn read(store: &impl Portable, target: &Target, names: &Names, trigger: &Trigger) -> Result<Self, Fault> {
        let mut plan = Self::new(target, names, trigger)?;
        let gaps = gaps::read(store, target.catalog.dialect, &target.source, &plan.record).await?;
        let wrong = list(gaps.values().filter(|gap| gap.wrong_column.is_some()), "; ", |gap| gap.text.clone());
        if !wrong.is_empty() {
            return Err(refusal(format!("table {:?}: {wrong}", trigger.table)));
        }
        if !gaps.is_empty() && !trigger.accepts_gaps {
            let texts = list(gaps.values(), "; ", |gap| gap.text.clone());
            return Err(refusal(format!(
                "table {:?}: {texts}. If your receivers can live with that, add --accept-gaps",
                trigger.table
            )));
        }
        for (id, gap) in gaps {
            plan.record.gaps.push(id);
            plan.warn(&gap.text);
        }
        let keys = |it: &Record| {
            let of_events = it.events.as_ref().map(|it| ["topic", "key"].map(|field| it.fields.get(field).cloned()));
            (it.topic_prefix.clone(), it.key_prefix.clone(), it.key_from.clone(), of_events)
        };
        let present = target.catalog.publications.get(&target.id).and_then(|it| it.record.as_ref());
        if present.is_some_and(|present| keys(present) != keys(&plan.record)) {
            plan.warn(
                "topics or keys differ from those of the present triggers, which `queuebox trigger --list` shows",
            );
        }
        Ok(plan)
    }

    fn new(target: &Target, names: &Names, trigger: &Trigger) -> Result<Self, Fault> {
        let (Catalog { dialect, outbox, .. }, source, label) = (&target.catalog, &target.source, &trigger.table);
        let events = trigger.events.as_ref().map(|asked| Events::find(dialect, source, asked)).transpose()?;
        let primary_key = source.primary_key();
        if primary_key.is_empty() && events.is_none() {
            return Err(refusal(format!(
                "table {label:?} has no primary key, which keeps a row's messages in order; add one"
            )));
        }
        let extended = |mut columns: Vec<Column>, more: &[String]| {
            for name in more {
                let column = source.column(dialect, name)?;
                if columns.iter().all(|known| known.name != column.name) {
                    columns.push(column.clone());
                }
            }
            Ok::<_, Fault>(columns)
        };
        let key_from = extended(Vec::new(), &trigger.key_from)?;
        let identity = match &events {
            Some(events) => extended(Vec::new(), &events.essential())?,
            None => extended(primary_key.clone(), &trigger.key_from)?,
        };
        let columns = extended(identity.clone(), &events.as_ref().map_or(trigger.columns.clone(), Events::all))?;
        let key_prefix = trigger.key_prefix.as_ref().unwrap_or(label).clone();
        demand_printable(&key_prefix)?;
        columns.iter().try_for_each(|column| demand_printable(&column.name))?;

        let own = |column| outbox.column(dialect, names.outbox_column(column));
        let (topic, key, payload) = (own("topic")?, own("key")?, own("payload")?);
        for (column, needed) in [(topic, label.chars().count() + ".created".len()), (key, KEY_MIN)] {
            if column.length < needed {
                return Err(refusal(format!(
                    "outbox column {:?} must fit a string of {needed} characters; change its type",
                    column.name
                )));
            }
        }
        let written = if events.is_some() { &events::WRITTEN[..] } else { &["topic", "key", "payload"] };
        let (insert, other_values) = insert(target, names, label, written)?;
        let names_of = |columns: &[Column]| columns.iter().map(|column| column.name.clone()).collect::<Vec<_>>();
        Ok(Self {
            heading: format!(
                "-- Publishes the {} of {label}, with these columns: {}.\n{}",
                if events.is_some() { "events" } else { "changes" },
                names_of(&columns).join(", "),
                target.warnings
            ),
            record: Record {
                format: if events.is_some() { record::FORMAT_OF_EVENTS } else { record::FORMAT_OF_CHANGES },
                revision: dialect.revision,
                table: source.name.clone(),
                topic_prefix: label.clone(),
                columns: columns.iter().map(Into::into).collect(),
                primary_key: names_of(&primary_key),
                key_from: names_of(&key_from),
                key_prefix: trigger.key_prefix.clone(),
                gaps: Vec::new(),
                events: events.as_ref().map(|events| events.recorded.clone()),
            },
            table: target.table_name(&source.schema, &source.name),
            key: if key_from.is_empty() { primary_key.clone() } else { key_from },
            primary_key,
            identity,
            columns,
            events,
            key_prefix,
            key_max: key.length.min(KEY_MAX),
            payload_type: payload.type_name.clone(),
            insert,
            other_values,
        })
    }

    pub fn warn(&mut self, text: &str) {
        self.heading += &warning(&format!("{}: {text}", self.record.topic_prefix));
    }

    /// The place of a column in [`Plan::columns`], from 0.
    pub fn place_of(&self, name: &str) -> usize {
        self.columns.iter().take_while(|column| column.name != name).count()
    }

    /// The values for [`Plan::insert`].
    pub fn values(&self, event: &str, key: &str, payload: &str) -> String {
        format!(
            "{},\n            {key},\n            {payload}{}",
            literal(&format!("{}.{event}", self.record.topic_prefix)),
            self.other_values
        )
    }

    /// The values for the insert that a script tries first.
    pub fn trial_values(&self, payload: &str) -> String {
        match self.events {
            Some(_) => format!("'trial', 'trial', 'null'{}{}", events::TRIAL_VALUES, self.other_values),
            None => self.values("created", "'trial'", payload),
        }
    }

    /// The statement that copies an event.
    pub fn copy(&self, events: &Events, spelling: &impl events::Spelling) -> String {
        format!("{} VALUES ({}{})", self.insert, events.values(spelling), self.other_values)
    }

    /// The expressions that give a key when they are joined. In a composite key, colons are escaped as in a URL.
    pub fn key_parts(&self, text: impl Fn(&Column) -> String) -> Vec<String> {
        let part = |column| match self.key.len() {
            1 => [literal(":"), text(column)],
            _ => [literal(":"), format!("replace(replace({}, '%', '%25'), ':', '%3A')", text(column))],
        };
        std::iter::once(literal(&self.key_prefix)).chain(self.key.iter().flat_map(part)).collect()
    }
}

/// An `INSERT` up to its values, which are those of the columns `filled` and then the second text.
fn insert(target: &Target, names: &Names, label: &str, filled: &[&str]) -> Result<(String, String), Fault> {
    let Catalog { dialect, outbox, .. } = &target.catalog;
    let own = filled.iter().map(|column| outbox.column(dialect, names.outbox_column(column)));
    let (mut written, mut other_values) = (own.collect::<Result<Vec<_>, _>>()?, String::new());
    for column in outbox.columns.iter().filter(|column| !column.has_default) {
        let is = |own: &str| (dialect.is_same_name)(&column.name, names.outbox_column(own));
        let value = if is("id") {
            dialect.new_id.to_owned()
        } else if column.is_nullable || filled.iter().any(|own| is(own)) {
            continue;
        } else if is("aggregate_type") {
            literal(label)
        } else if is("headers") {
            literal("{}")
        } else {
            return Err(refusal(format!(
                "a trigger has no value for outbox column {:?}; allow NULL or set a default",
                column.name
            )));
        };
        written.push(column);
        other_values += &format!(", {value}");
    }
    let written = list(written, ", ", |column| dialect.quoted(&column.name));
    Ok((format!("INSERT INTO {} ({written})", target.table_name(&outbox.schema, &outbox.name)), other_values))
}
