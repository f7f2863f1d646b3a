//! Adapts the number and size of payloads in memory to the memory limit of the container or systemd unit.

use std::path::Path;

use queuebox_api::checked;
use queuebox_engine::memory::{self, MemoryLimit};

/// The outbox may need twice its limit and the inbox once, and a payload is copied while it is sent or stored. The rest
/// is for everything else.
const SHARE: u64 = 8;
/// The share of the outbox holds two requests of this share, each with its payloads and its body.
const BODY_SHARE: u64 = SHARE * 4;
/// The share of one webhook. Storing takes five times its size, while others are received and delivered.
const WEBHOOK_SHARE: u64 = 16;
/// SQLite makes its own copies inside the worker, so that a webhook takes ten times its size. A small limit then leaves
/// too little for the idle worker, unless this much is set aside.
const SET_ASIDE_WITH_SQLITE: u64 = 48 << 20;
/// What is set aside instead, and the largest share of a webhook, while the allocators keep freed blocks.
const SET_ASIDE_FOR_KEPT_BLOCKS: u64 = 192 << 20;
const WEBHOOK_SHARE_WITH_KEPT_BLOCKS: u64 = 24;
/// Above this share, the copies of one webhook take a noticeable part of the memory.
const LARGE_WEBHOOK_SHARE: u64 = 128;

/// Lowers the default limits so that they fit into `limit` bytes. Limits that a manifest sets stay, except for those
/// that cannot fit: rows that end the worker while they are read would end every worker, and count no crash.
pub fn fit(relay: &mut checked::Relay, limit: u64) {
    let outbox = &mut relay.outbox;
    let payload_max = MemoryLimit(limit).payload_max();
    if outbox.max_payload_bytes > payload_max {
        tracing::warn!(
            bytes = payload_max,
            memory_limit = limit,
            "outbox.maxPayloadSize is lowered to fit into the memory limit; larger messages become dead letters"
        );
        outbox.max_payload_bytes = payload_max;
    }
    if !outbox.has_max_in_flight_bytes {
        outbox.max_in_flight_bytes = outbox.max_in_flight_bytes.min(limit / SHARE).max(outbox.max_payload_bytes);
    }
    let in_flight_max = (limit / SHARE * 2).max(outbox.max_payload_bytes);
    if outbox.max_in_flight_bytes > in_flight_max {
        tracing::warn!(
            bytes = in_flight_max,
            memory_limit = limit,
            "outbox.maxInFlightBytes is lowered to fit into the memory limit"
        );
        outbox.max_in_flight_bytes = in_flight_max;
    }
    for destination in &mut relay.destinations {
        if let Some(batch) = destination.batch.as_mut().filter(|batch| batch.max_bytes > limit / BODY_SHARE) {
            batch.max_bytes = limit / BODY_SHARE;
            tracing::warn!(
                destination = destination.name,
                bytes = batch.max_bytes,
                memory_limit = limit,
                "batch.maxBytes is lowered to fit into the memory limit"
            );
        }
    }
    fit_inbox(relay, limit);
}

/// A webhook that ends the worker takes all others with it that are not stored yet.
fn fit_inbox(relay: &mut checked::Relay, limit: u64) {
    let fitting = match relay.database.server {
        checked::DatabaseServer::Sqlite { .. } => limit.saturating_sub(SET_ASIDE_WITH_SQLITE) / WEBHOOK_SHARE,
        _ => limit / WEBHOOK_SHARE,
    };
    let body_max = fitting.max(1 << 20);
    let inbox = &mut relay.inbox;
    if inbox.has_max_body_bytes && inbox.max_body_bytes > body_max {
        tracing::warn!(
            bytes = body_max,
            memory_limit = limit,
            "inbox.maxBodySize is lowered to fit into the memory limit; larger webhooks get 413"
        );
    }
    inbox.max_body_bytes = inbox.max_body_bytes.min(body_max);
    // The copies of a large body leave no room for a second one.
    let in_flight_share = if is_large_body(inbox.max_body_bytes, limit) { WEBHOOK_SHARE } else { SHARE };
    let in_flight_max = (limit / in_flight_share).max(inbox.max_body_bytes);
    if inbox.has_max_bytes_in_flight && inbox.max_bytes_in_flight > in_flight_max {
        tracing::warn!(
            bytes = in_flight_max,
            memory_limit = limit,
            "inbox.maxBytesInFlight is lowered to fit into the memory limit"
        );
    }
    inbox.max_bytes_in_flight = inbox.max_bytes_in_flight.min(in_flight_max);
}

/// Returns the largest webhook that fits next to SQLite while the allocators keep freed blocks.
pub fn body_max_with_kept_blocks(limit: u64) -> u64 {
    let fitting = limit.saturating_sub(SET_ASIDE_FOR_KEPT_BLOCKS) / WEBHOOK_SHARE;
    fitting.min(limit / WEBHOOK_SHARE_WITH_KEPT_BLOCKS).max(1 << 20)
}

/// Whether the copies of a webhook of this size take a noticeable part of the memory.
pub fn is_large_body(bytes: u64, limit: u64) -> bool {
    bytes > (limit / LARGE_WEBHOOK_SHARE).max(1 << 20)
}

/// The memory limit of this process in bytes: the least of its cgroup, `ulimit -d` and the machine.
pub fn current() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let data =
        limits.lines().find_map(|line| line.strip_prefix("Max data size")?.split_whitespace().next()?.parse().ok());
    [limit_of(&groups, Path::new("/sys/fs/cgroup")), data, memory::of_machine()].into_iter().flatten().min()
}

/// `groups` contains lines such as `0::/system.slice/queuebox.service`, or `4:memory:/docker/1f3a` with cgroup v1. A
/// container may see its own group as the root.
fn limit_of(groups: &str, root: &Path) -> Option<u64> {
    let files = groups.lines().filter_map(|line| {
        let mut parts = line.splitn(3, ':').skip(1);
        let (controllers, path) = (parts.next()?, parts.next()?.trim_start_matches('/'));
        let (folder, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        Some([folder.join(path).join(file), folder.join(file)])
    });
    files.flatten().filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_found_in_both_versions_of_cgroups() {
        let root = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        };
        write("system.slice/queuebox.service/memory.max", "268435456\n");
        write("system.slice/other.service/memory.max", "max\n");
        write("memory/memory.limit_in_bytes", "134217728\n");
        let limit = |groups: &str| limit_of(groups, root.path());
        assert_eq!(limit("0::/system.slice/queuebox.service\n"), Some(256 << 20));
        assert_eq!(limit("0::/system.slice/other.service\n"), None);
        assert_eq!(limit("5:cpu:/\n4:memory:/docker/of-the-host\n0::/\n"), Some(128 << 20));
    }

    #[test]
    fn defaults_fit_into_the_memory_and_what_is_set_stays_if_it_fits() {
        let relay = |outbox: &str| {
            let mut manifests = queuebox_api::Manifests::default();
            let spec = format!("{{database: {{sqlite: {{path: q.db}}}}, outbox: {{{outbox}}}}}");
            manifests.add_text(
                "",
                &format!("{{apiVersion: queuebox.io/v1alpha1, kind: Relay, metadata: {{name: r}}, spec: {spec}}}"),
            );
            let report = queuebox_api::check(&manifests, queuebox_api::Target::Local);
            report.relays.into_iter().next().unwrap_or_else(|| panic!("{:?}", report.problems))
        };
        let fitted = |mut relay: checked::Relay, limit: u64| {
            fit(&mut relay, limit << 20);
            (relay.outbox.max_in_flight_bytes >> 20, relay.inbox.max_bytes_in_flight >> 20)
        };
        assert_eq!(fitted(relay(""), 256), (32, 32));
        assert_eq!(fitted(relay(""), 4096), (64, 64));
        assert_eq!(fitted(relay("maxInFlightBytes: 60MiB"), 256), (60, 32));
        assert_eq!(fitted(relay("maxInFlightBytes: 1GiB"), 256), (64, 32));
        assert_eq!(fitted(relay(""), 64), (8, 8), "a payload that is allowed must fit");
        for (outbox, limit, expected) in
            [("", 40, 4), ("", 112, 16), ("maxPayloadSize: 64MiB", 256, 40), ("maxPayloadSize: 2MiB", 40, 2)]
        {
            let mut relay = relay(outbox);
            fit(&mut relay, limit << 20);
            assert_eq!(relay.outbox.max_payload_bytes, expected << 20, "{outbox} in {limit} MiB");
        }
    }
}
