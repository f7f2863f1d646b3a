//! Microsoft's parser, ScriptDom, checks all T-SQL of QueueBox. That proves its syntax, but not its types, locks or plans.
//!
//! The store runs against the mock, which keeps every request. [`variants`] has the servers and tables for which statements
//! differ, and [`operations`] makes the store send the statements that it assembles.

mod operations;
mod script_dom;
mod variants;

use std::{collections::BTreeSet, path::PathBuf};

use queuebox_conformance::store::sources::{self, Literal};
use queuebox_core::ports::schema::Schema as _;
use queuebox_sql::portable::{Portable as _, Statement};
use queuebox_testkit::workspace_root;

use self::{
    script_dom::{assert_valid, find_errors},
    variants::Variant,
};

/// The words with which a statement begins.
const VERBS: [&str; 9] = ["SELECT", "INSERT", "UPDATE", "DELETE", "DECLARE", "CREATE", "BEGIN", "SET", "IF"];

/// The placeholders with which a statement begins.
const FIRST_PLACEHOLDERS: [&str; 4] = ["{lock_as_read}", "{lock_lanes}", "{scan", "{waiting"];

fn stores() -> PathBuf {
    workspace_root().join("crates/stores")
}

/// Lists the constants below `directory` that have SQL.
fn constants(directory: &str) -> Vec<Literal> {
    let has_sql =
        |text: &str| ["SELECT ", "INSERT ", "UPDATE ", "DELETE ", "{o.", "{i."].iter().any(|it| text.contains(it));
    let mut literals = sources::literals(&stores().join(directory));
    literals.retain(|literal| literal.constant.is_some() && has_sql(&literal.text));
    literals
}

/// Lists the store's constants that are whole statements. Some of them run only after a rare answer of the server.
fn whole_statements() -> Vec<Literal> {
    let is_whole = |literal: &Literal| {
        let first = literal.text.split_whitespace().next().unwrap_or_default();
        let begins_statement = VERBS.contains(&first) || FIRST_PLACEHOLDERS.contains(&first);
        // A fragment has arguments.
        begins_statement && !literal.text.contains("{1}")
    };
    constants("sqlserver/src").into_iter().filter(is_whole).collect()
}

/// Lists the constants that all stores share, without those for other databases.
fn shared_constants() -> Vec<Literal> {
    let is_for_others = |literal: &Literal| {
        let name = literal.constant.as_deref().unwrap_or_default();
        let is_trigger = literal.file.starts_with(stores().join("sql/src/trigger"));
        is_trigger || ["POSTGRES", "MYSQL", "SQLITE", "VITESS"].iter().any(|database| name.starts_with(database))
    };
    constants("sql/src").into_iter().filter(|literal| !is_for_others(literal)).collect()
}

/// Returns the longest piece of a template that rendering leaves as it is.
fn longest_plain_piece(template: &str) -> String {
    let mut pieces = vec![String::new()];
    for line in template.lines() {
        let mut depth = 0;
        for character in line.split(" --").next().unwrap().chars() {
            match character {
                '{' => depth += 1,
                '}' => depth -= 1,
                _ => {}
            }
            if depth > 0 || matches!(character, '}' | '?' | '\'' | '0'..='9') {
                pieces.push(String::new());
            } else {
                pieces.last_mut().unwrap().push(character);
            }
        }
        pieces.push(String::new());
    }
    pieces.iter().map(|piece| piece.trim()).max_by_key(|piece| piece.len()).unwrap().to_owned()
}

/// Rewrites a text for SQL Server 2022 so that the grammar of 2019 can check it.
///
/// The store uses one thing that 2019 lacks: `CREATE INDEX` with low priority. 2019 has the same option in `ALTER INDEX`.
fn for_grammar_of_2019(text: String) -> Vec<String> {
    const OPTION: &str = "WITH (ONLINE = ON (WAIT_AT_LOW_PRIORITY";
    let Some((before, rest)) = text.split_once(OPTION) else { return vec![text] };
    let (arguments, after) = rest.split_once(")))").unwrap();
    vec![format!("{before}WITH (ONLINE = ON){after}"), format!("ALTER INDEX i ON t REBUILD {OPTION}{arguments})))")]
}

/// Returns the scripts that the store of a variant prints, and all that it has sent.
async fn texts_of(variant: &Variant) -> Vec<String> {
    let mut texts = operations::printed_scripts(&variant.store).await;
    texts.extend(variant.mock.requests("").into_iter().map(|request| request.sql));
    if variant.is_2022 { texts.into_iter().flat_map(for_grammar_of_2019).collect() } else { texts }
}

/// Collects what the store sends and prints in all variants.
async fn rendered_texts() -> BTreeSet<String> {
    let mut texts = BTreeSet::from_iter(operations::offline_scripts());
    let statements = whole_statements();
    for variant in variants::usable() {
        // The check adapts the statements to the variant.
        variant.store.check().await.unwrap();
        for statement in &statements {
            variant.store.change(Statement { template: statement.text.clone(), ..Statement::default() }).await.ok();
        }
        operations::run_all(&variant.store).await;
        texts.extend(texts_of(&variant).await);
    }
    for variant in variants::incomplete() {
        texts.extend(texts_of(&variant).await);
    }
    texts
}

#[tokio::test]
async fn all_that_the_store_sends_and_prints_is_valid() {
    let texts = Vec::from_iter(rendered_texts().await);
    println!("parsing {} texts", texts.len());
    assert_valid(&texts);

    let is_unreached = |literal: &Literal| {
        let piece = longest_plain_piece(&literal.text);
        !texts.iter().any(|text| text.contains(&piece))
    };
    let all = constants("sqlserver/src").into_iter().chain(shared_constants());
    let unreached: Vec<_> = all.filter(is_unreached).map(|literal| (literal.file, literal.constant)).collect();
    assert!(unreached.is_empty(), "make parser/operations.rs reach these statements: {unreached:#?}");
}

#[test]
fn the_statements_of_the_client_libraries_are_valid() {
    let files = sources::files(&workspace_root().join("clients/sql/sqlserver"), "sql");
    // The libraries turn each `:name` into a parameter of their driver.
    let texts: Vec<String> =
        files.iter().map(|file| std::fs::read_to_string(file).unwrap().replace(':', "@")).collect();
    assert!(!texts.is_empty());
    assert_valid(&texts);
}

#[test]
fn the_parser_refuses_wrong_statements() {
    let wrong = [
        "SELECT id FROM outbox ORDER BY id LIMIT 1",
        "SELECT id, FROM outbox",
        "SELECT key FROM outbox",
        "SELECT {o.mistyped} FROM outbox",
        "SELECT id FROM outbox WITH (NO_SUCH_HINT)",
        "EXEC (N'ALTER TABLE outbox ADD COLUMN tenant INT')",
    ];
    let wrong = wrong.map(str::to_owned);
    for (text, errors) in wrong.iter().zip(find_errors(&wrong)) {
        assert!(!errors.is_empty(), "the parser accepts {text}");
    }
}
