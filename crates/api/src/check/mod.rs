//! Check, then build: manifests become [`crate::checked`] values, or every problem at once (contract 13).
//!
//! ```text
//!   objects ─► structure (schema, unknown fields) ─► rules of each kind ─► rules across objects ─► checked values
//! ```
//!
//! Pure: nothing is read, resolved or connected. `queuebox check`, a local start, and the operator's `Accepted` condition all
//! call this, so they never disagree.

mod batch;
pub(crate) mod body;
mod checker;
mod cloud_events;
mod destination;
pub(crate) mod endpoints;
pub(crate) mod handshake;
mod hmac;
pub(crate) mod http;
mod ignored;
pub(crate) mod inbound_auth;
mod omitted_headers;
mod references;
mod relations;
mod relay;
mod repeats;
pub(crate) mod signing;
pub(crate) mod source;
pub(crate) mod structure;
mod subscriptions;
mod syntax;
mod text_payload;
pub(crate) mod variables;

use serde_json::Value;

pub(crate) use self::checker::Checker;
use self::relations::All;
use crate::{
    checked::{self, UsedReference},
    crd::Kind,
    load::{Manifests, Object},
    names::nearest,
    problem::{Problem, Problems},
};

/// Where the manifests are meant to run. A few rules depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Target {
    /// In one process: SQLite is allowed and is the default, `env` and `file` references are read from here.
    #[default]
    Local,
    /// In pods: no SQLite; `env` and `file` references only as far as `spec.pod` supplies them.
    Cluster,
}

/// What the checks found.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// Every Relay whose own manifest is valid, with the valid Sources and Destinations that belong to it.
    pub relays: Vec<checked::Relay>,
    /// Destinations that no route names, as `(namespace, name)`.
    pub unreferenced: Vec<(String, String)>,
    /// References of all objects, with the fields that hold them.
    pub references: Vec<UsedReference>,
    /// Everything that is wrong.
    pub problems: Vec<Problem>,
    /// What is odd, but works.
    pub warnings: Vec<Problem>,
}

impl Report {
    /// Problems of one object.
    pub fn problems_of(&self, kind: Kind, namespace: &str, name: &str) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(move |problem| {
            problem.kind == kind.as_str() && problem.namespace == namespace && problem.name == name
        })
    }

    /// The one Relay of a local run, with everything valid.
    ///
    /// # Errors
    /// All problems; or that there is no Relay, or several and none of that name.
    pub fn into_relay(self, name: Option<&str>) -> Result<checked::Relay, Problems> {
        if !self.problems.is_empty() {
            return Err(Problems(self.problems));
        }
        let names: Vec<String> = self.relays.iter().map(|relay| relay.name.clone()).collect();
        let mut wanted: Vec<checked::Relay> =
            self.relays.into_iter().filter(|relay| name.is_none_or(|name| relay.name == name)).collect();
        let fail = |message: String, hint: String| Err(Problems(vec![Problem::of_file("", message).hint(hint)]));
        match (wanted.pop(), wanted.is_empty(), name) {
            (Some(relay), true, _) => Ok(relay),
            (None, _, _) if names.is_empty() => {
                fail("no Relay found".to_owned(), "define one with the routes of your messages".to_owned())
            }
            (None, _, name) => fail(
                format!("Relay {:?} not found", name.unwrap_or_default()),
                match nearest(name.unwrap_or_default(), names.iter().map(String::as_str)) {
                    Some(near) => format!("did you mean {near}?"),
                    None => format!("available: {}", names.join(", ")),
                },
            ),
            (Some(_), false, _) => {
                fail(format!("found several Relays: {}", names.join(", ")), "choose one with --relay NAME".to_owned())
            }
        }
    }
}

/// Checks all manifests together.
pub fn check(manifests: &Manifests, target: Target) -> Report {
    let cases: Vec<Checker<'_>> = manifests.objects.iter().map(|object| Checker::new(object, target)).collect();
    let mut report =
        Report { problems: manifests.problems.clone(), warnings: manifests.warnings.clone(), ..Report::default() };
    let mut all = All::default();
    for checker in &cases {
        match checker.kind {
            Kind::Relay => all.relays.push((checker, relay::check(checker))),
            Kind::Destination => all.destinations.push((checker, destination::check(checker))),
            Kind::Source => all.sources.push((checker, source::check(checker))),
        }
    }
    all.join(&mut report);
    for checker in &cases {
        report.references.extend(checker.references.borrow().iter().map(|(path, reference)| UsedReference {
            kind: checker.kind,
            name: checker.object.name.clone(),
            path: path.clone(),
            reference: reference.clone(),
        }));
        report.problems.append(&mut checker.problems.borrow_mut());
        report.warnings.append(&mut checker.warnings.borrow_mut());
    }
    report
}

/// What the schema of the API server refuses in a spec, rules left aside. Unknown fields are none of it: they are pruned there.
pub fn schema_problems(kind: Kind, spec: &Value) -> Vec<String> {
    let object = Object {
        file: String::new(),
        kind,
        namespace: String::new(),
        name: String::new(),
        uid: None,
        spec: spec.clone(),
        single_file: false,
    };
    let checker = Checker::new(&object, Target::Cluster);
    structure::conform(&checker, &object.spec);
    let problems = checker.problems.into_inner().into_iter();
    problems
        .filter(|problem| problem.message != structure::UNKNOWN_FIELD)
        .map(|problem| format!("{}: {}", problem.path, problem.message))
        .collect()
}
