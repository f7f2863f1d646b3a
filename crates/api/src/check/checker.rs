//! One object under check, and what was found in it.

use std::cell::RefCell;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{Target, structure};
use crate::{
    crd::Kind,
    load::Object,
    names::nearest,
    problem::{Problem, Reason},
    secret::Reference,
};

/// Collects the problems of one object.
pub(crate) struct Checker<'o> {
    pub(super) object: &'o Object,
    pub(super) kind: Kind,
    pub(super) target: Target,
    pub(super) problems: RefCell<Vec<Problem>>,
    pub(super) warnings: RefCell<Vec<Problem>>,
    pub(super) references: RefCell<Vec<(String, Reference)>>,
}

impl<'o> Checker<'o> {
    pub(crate) fn new(object: &'o Object, target: Target) -> Self {
        Self {
            object,
            kind: object.kind,
            target,
            problems: RefCell::default(),
            warnings: RefCell::default(),
            references: RefCell::default(),
        }
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.problems.borrow().is_empty()
    }

    pub(crate) fn found(
        &self,
        to: &RefCell<Vec<Problem>>,
        path: &str,
        message: String,
        hint: Option<String>,
        reason: Reason,
    ) {
        let problem = Problem {
            file: self.object.file.clone(),
            kind: self.kind.as_str().to_owned(),
            namespace: self.object.namespace.clone(),
            name: self.object.name.clone(),
            path: path.to_owned(),
            message,
            hint,
            reason,
        };
        let mut list = to.borrow_mut();
        if !list.contains(&problem) {
            list.push(problem);
        }
    }

    pub(crate) fn error(&self, path: &str, message: impl Into<String>) {
        self.found(&self.problems, path, message.into(), None, Reason::InvalidSpec);
    }

    pub(crate) fn error_with_hint(&self, path: &str, message: &str, hint: &str) {
        self.found(&self.problems, path, message.to_owned(), Some(hint.to_owned()), Reason::InvalidSpec);
    }

    pub(crate) fn warning(&self, path: &str, message: impl Into<String>) {
        self.found(&self.warnings, path, message.into(), None, Reason::InvalidSpec);
    }

    pub(crate) fn missing<'n>(
        &self,
        path: &str,
        reason: Reason,
        kind: &str,
        name: &str,
        names: impl Iterator<Item = &'n str>,
    ) {
        let names: Vec<&str> = names.collect();
        let hint = match nearest(name, names.iter().copied()) {
            Some(near) => format!("did you mean {near}?"),
            None if names.is_empty() => format!("there is no {kind}"),
            None => format!("available: {}", names.join(", ")),
        };
        let message = format!("{kind} {name:?} not found in namespace {}", self.object.namespace);
        self.found(&self.problems, path, message, Some(hint), reason);
    }

    /// The spec as its type. Whatever does not fit is reported and left out.
    pub(crate) fn spec<T: DeserializeOwned>(&self) -> Option<T> {
        let spec: Map<String, Value> = structure::conform(self, &self.object.spec);
        match serde_json::from_value(Value::Object(spec)) {
            Ok(spec) => Some(spec),
            Err(error) => {
                self.error("spec", queuebox_core::redact::redact(&error.to_string()));
                None
            }
        }
    }

    /// Exactly one member of a union. Returns its index.
    pub(crate) fn exactly_one(&self, path: &str, members: &[(&str, bool)]) -> Option<usize> {
        let given: Vec<usize> =
            members.iter().enumerate().filter(|(_, (_, given))| *given).map(|(index, _)| index).collect();
        let names = || members.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        match given.as_slice() {
            [one] => Some(*one),
            [] => {
                self.error(path, format!("set exactly one of {}", names()));
                None
            }
            several => {
                let given: Vec<&str> = several.iter().map(|index| members[*index].0).collect();
                self.error(path, format!("set exactly one of {}; found {}", names(), given.join(" and ")));
                None
            }
        }
    }

    /// At most one member.
    pub(crate) fn at_most_one(&self, path: &str, members: &[(&str, bool)]) {
        let given: Vec<&str> = members.iter().filter(|(_, given)| *given).map(|(name, _)| *name).collect();
        if given.len() > 1 {
            self.error(path, format!("set at most one of {}", given.join(" and ")));
        }
    }
}
