//! Only a release and the one before it run together. Each release raises the minor number.

use queuebox_core::ports::lanes::LaneOwnership;

use super::WorkerRecord;

pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Returns the name of a live worker of this Relay next to which this release must not run.
pub fn too_old_worker<'a>(ownership: &'a LaneOwnership, relay_uid: &str) -> Option<&'a str> {
    let mut workers = ownership.workers.iter().filter(|it| it.live && it.relay_uid == relay_uid);
    workers.find(|it| is_too_old(it.health.as_deref(), RELEASE)).map(|it| it.worker.as_str())
}

fn is_too_old(record: Option<&str>, own_release: &str) -> bool {
    let Some(record) = record.and_then(|text| serde_json::from_str::<WorkerRecord>(text).ok()) else { return true };
    let release = record.release.as_deref();
    let Some(((major, minor), own)) = release.and_then(numbers).zip(numbers(own_release)) else { return true };
    major == own.0 && minor + 1 < own.1
}

/// The major and the minor number of a version.
fn numbers(version: &str) -> Option<(u32, u32)> {
    let mut parts = version.split('.').map(str::parse);
    Some((parts.next()?.ok()?, parts.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_release_before_may_run_next_to_this_one() {
        for (record, own, expected) in [
            (None, "0.4.0", true),
            (Some(r#"{"isAside": false}"#), "0.5.0", true),
            (Some(r#"{"release": "0.9.2"}"#), "0.10.0", false),
            (Some(r#"{"release": "0.8.0"}"#), "0.10.1", true),
            (Some(r#"{"release": "0.5.0"}"#), "0.4.0", false),
        ] {
            assert_eq!(is_too_old(record, own), expected, "{record:?} next to {own}");
        }
    }
}
