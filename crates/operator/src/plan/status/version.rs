//! The version of QueueBox that the workers of a Relay run.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;

use crate::plan::workers::RelayView;

/// What the workers report, else what they last reported. An image that is pinned by its digest names no version.
pub(super) fn version(view: &RelayView<'_>, now: Timestamp) -> Option<String> {
    let reported = view.fresh(now).map(|sample| sample.status.version.as_str());
    // The schema limits the length, and a refused status would hide everything else.
    let versions: BTreeSet<&str> = reported.filter(|it| (1..=64).contains(&it.len())).collect();
    if versions.is_empty() {
        return view.status.version.clone();
    }
    Some(Vec::from_iter(versions).join(","))
}
