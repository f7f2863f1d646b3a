//! The findings about secrets that are missing, or whose value is probably a mistake.

use queuebox_core::ports::schema::{Finding, Level};

use super::finding;
use crate::manifests::{self, Loaded};

/// They are only warnings, because the worker may have other values than this terminal.
pub(super) fn examine(loaded: &Loaded) -> Vec<Finding> {
    let secrets = loaded.secrets.as_ref();
    let own = Vec::from_iter(loaded.references.iter().filter(|used| manifests::belongs(&loaded.relay, used)).cloned());
    let missing = own
        .iter()
        .filter_map(|used| Some(format!("{}; {}", manifests::absence(used, secrets)?, used.effect_of_absence())));
    let problems = missing.chain(manifests::odd_secrets(&own, secrets));
    problems.map(|problem| finding("secrets", Level::Warning, &problem, None)).collect()
}
