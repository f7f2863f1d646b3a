//! What a store knows about its tables, and the statements that follow from it.
//!
//! A [`Snapshot`] never changes, and keeps only statements that were rendered from it. The check of the tables replaces it as a
//! whole. Code whose parameters depend on the tables takes them and its statement from one snapshot.
//!
//! [`crate::refresh`] deals with a snapshot that is older than the tables.

use std::{collections::HashMap, sync::Arc};

use parking_lot::{Mutex, RwLock};

use crate::{
    Condition, Names,
    adaptations::Adaptations,
    columns,
    optional::{self, OptionalColumns},
    template::expand,
};

/// What the statements of one database depend on, besides names and optional columns.
pub trait TableLayout: Clone + PartialEq + Send + Sync {
    /// Its database.
    const DIALECT: crate::Dialect;

    /// Fills the store's own placeholders.
    fn expand(&self, template: &str) -> String;

    /// The words of conditional lines, each with whether it holds.
    fn conditions(&self) -> Vec<(bool, Condition)>;
}

/// What a check finds on every database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    /// The version of the tables.
    pub version: u32,
    /// A migration has yet to run on them.
    pub awaits_migration: bool,
    /// [`Refresh::fingerprint`](crate::refresh::Refresh::fingerprint), read before all else.
    pub fingerprint: i64,
}

/// The address and length of each template, and the variant.
type StatementKey = (Vec<(usize, usize)>, u32);

/// The tables at one moment.
pub struct Snapshot<L> {
    names: Names,
    /// What only this database has.
    pub layout: L,
    /// The optional columns that statements use.
    pub optional: OptionalColumns,
    /// How statements adapt to the columns of an application.
    pub adaptations: Adaptations,
    /// `None` until the first check.
    pub checked: Option<Checked>,
    statements: Mutex<HashMap<StatementKey, Arc<str>>>,
}

impl<L: TableLayout> Snapshot<L> {
    /// The conditions that hold for these tables.
    pub fn conditions(&self) -> Vec<Condition> {
        let own = self.layout.conditions().into_iter().filter_map(|(holds, condition)| holds.then_some(condition));
        own.chain(self.optional.conditions().iter().copied()).collect()
    }

    /// The statement of a [template](crate::template). The lines with one of `more_conditions` stay too.
    pub fn render(&self, template: &str, more_conditions: &[Condition]) -> String {
        let conditions = [more_conditions, &self.conditions()].concat();
        let shared = |name: &str, argument: &str| {
            columns::list(&conditions, name, argument)
                .or_else(|| optional::fragment(&conditions, name, argument))
                .or_else(|| self.adaptations.fragment(name, argument))
                .or_else(|| crate::lengths::fragment(L::DIALECT, name, argument))
        };
        self.names.render(&expand(&self.layout.expand(template), &shared), &conditions)
    }

    /// A statement that `make` renders once for each `variant` of these `templates`.
    pub fn statement(&self, templates: &[&'static str], variant: u32, make: impl FnOnce(&Self) -> String) -> Arc<str> {
        let key = (templates.iter().map(|template| (template.as_ptr() as usize, template.len())).collect(), variant);
        if let Some(known) = self.statements.lock().get(&key) {
            return known.clone();
        }
        let statement: Arc<str> = make(self).into();
        self.statements.lock().insert(key, statement.clone());
        statement
    }
}

/// The newest snapshot of a store.
pub struct CurrentTables<L> {
    snapshot: RwLock<Arc<Snapshot<L>>>,
    checking: tokio::sync::Mutex<()>,
}

impl<L: TableLayout> CurrentTables<L> {
    /// What is assumed until the first check.
    pub fn new(names: Names, layout: L) -> Self {
        let snapshot = Snapshot {
            names,
            layout,
            optional: OptionalColumns::default(),
            adaptations: Adaptations::default(),
            checked: None,
            statements: Mutex::default(),
        };
        Self { snapshot: RwLock::new(Arc::new(snapshot)), checking: tokio::sync::Mutex::default() }
    }

    /// The snapshot for one operation.
    pub fn get(&self) -> Arc<Snapshot<L>> {
        self.snapshot.read().clone()
    }

    /// Checks take turns, so that a slow one cannot replace the result of a later one.
    pub async fn begin_check(&self) -> Check<'_, L> {
        Check { tables: self, _turn: self.checking.lock().await }
    }

    /// Replaces the snapshot if `change` changes its layout. This is for what a store finds out between two checks.
    pub fn amend(&self, change: impl FnOnce(&mut L)) {
        let mut current = self.snapshot.write();
        let mut layout = current.layout.clone();
        change(&mut layout);
        if layout != current.layout {
            let (names, optional, checked) = (current.names.clone(), current.optional.clone(), current.checked.clone());
            *current = Arc::new(Snapshot {
                names,
                layout,
                optional,
                adaptations: current.adaptations.clone(),
                checked,
                statements: Mutex::default(),
            });
        }
    }
}

/// A check of the tables that is in progress.
pub struct Check<'t, L> {
    tables: &'t CurrentTables<L>,
    _turn: tokio::sync::MutexGuard<'t, ()>,
}

impl<L> Check<'_, L> {
    /// Makes its findings the current snapshot.
    pub fn finish(self, layout: L, optional: OptionalColumns, adaptations: Adaptations, checked: Checked) {
        let mut current = self.tables.snapshot.write();
        let names = current.names.clone();
        *current = Arc::new(Snapshot {
            names,
            layout,
            optional,
            adaptations,
            checked: Some(checked),
            statements: Mutex::default(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Quote;

    impl TableLayout for bool {
        const DIALECT: crate::Dialect = crate::Dialect::Sqlite;

        fn expand(&self, template: &str) -> String {
            template.to_owned()
        }

        fn conditions(&self) -> Vec<(bool, Condition)> {
            vec![(*self, Condition::Indexes)]
        }
    }

    #[test]
    fn a_statement_that_is_rendered_during_a_change_is_not_kept() {
        let template = "old --unless indexes\nnew --if indexes";
        let tables = CurrentTables::new(Names::new(Quote::Double), false);
        let during = tables.get().statement(&[template], 0, |snapshot| {
            tables.amend(|is_new| *is_new = true);
            snapshot.render(template, &[])
        });
        let after = tables.get().statement(&[template], 0, |snapshot| snapshot.render(template, &[]));
        assert_eq!((during.trim(), after.trim()), ("old", "new"));
    }
}
