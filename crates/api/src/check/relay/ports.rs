//! Rules of `spec.http` and `spec.admin`.

use std::{net::IpAddr, time::Duration};

use super::{SECOND, duration};
use crate::{
    check::{Checker, Target, inbound_auth::admin_auth},
    checked::{Admin, Http},
    spec::relay::{AdminSpec, HttpSpec},
    value::format_duration,
};

pub(super) fn http(checker: &Checker<'_>, spec: Option<&HttpSpec>, drain_timeout: Duration) -> Http {
    let default = HttpSpec::default();
    let spec = spec.unwrap_or(&default);
    let (port, management_port) = (spec.port.unwrap_or(8080), spec.management_port.unwrap_or(9090));
    if port == management_port && !checker.object.single_file {
        checker.error("spec.http.managementPort", format!("{management_port} must differ from port"));
    }
    let shutdown_delay = match spec.shutdown_delay {
        Some(delay) if delay.0 >= drain_timeout => {
            let (delay, all) = (delay.to_string(), format_duration(drain_timeout));
            checker.error("spec.http.shutdownDelay", format!("{delay} must be less than drainTimeout ({all})"));
            Duration::ZERO
        }
        Some(delay) => delay.0,
        None if checker.target == Target::Local => Duration::ZERO,
        // A short drain leaves room for a short delay only.
        None => (SECOND * 5).min(drain_timeout / 2),
    };
    // Proxies usually close idle connections after 60 seconds. If we closed first, a request could meet a closing connection.
    let idle_timeout = duration(spec.idle_timeout, SECOND * 75);
    if !(SECOND..=SECOND * 86_400).contains(&idle_timeout) {
        checker.error("spec.http.idleTimeout", "must be between 1s and 24h");
    }
    let data = address(checker, "spec.http.address", spec.address.as_deref());
    Http {
        address: data,
        management_address: address(checker, "spec.http.managementAddress", spec.management_address.as_deref()),
        port,
        management_port,
        max_error_body_bytes: spec.max_error_body_size.map_or(2 << 10, |size| size.0),
        block_private_addresses: spec.block_private_addresses.unwrap_or(false),
        shutdown_delay,
        idle_timeout,
    }
}

fn address(checker: &Checker<'_>, at: &str, given: Option<&str>) -> Option<IpAddr> {
    let text = given?;
    match text.parse::<IpAddr>() {
        Ok(address) if address.is_loopback() && checker.target == Target::Cluster => {
            let reason = "must not be a loopback address in a cluster: probes and Services could not reach it";
            checker.error(at, format!("{text} {reason}"));
        }
        Ok(address) => return Some(address),
        Err(_) => checker.error(at, format!("invalid IP address {text:?}: use one such as 127.0.0.1 or 0.0.0.0")),
    }
    None
}

pub(super) fn admin(checker: &Checker<'_>, spec: Option<&AdminSpec>) -> Option<Admin> {
    let spec = spec?;
    let auth = admin_auth(checker, "spec.admin.auth", spec.auth.as_ref());
    let enabled = spec.enabled.unwrap_or(false);
    if enabled && spec.auth.is_none() && !spec.insecure.unwrap_or(false) {
        checker.error_with_hint("spec.admin.auth", "required", "set it, or insecure: true for local tests");
    }
    let at = "spec.admin.readOnly";
    let read_only = spec
        .read_only
        .as_ref()
        .map(|it| checker.accepted(at, "token", &it.token_from, it.previous_token_from.as_ref()));
    if read_only.is_some() && spec.auth.is_none() {
        checker.error_with_hint(at, "requires spec.admin.auth", "set it, or everyone may change messages");
    }
    if read_only.is_some() && !enabled {
        checker.warning(at, "has no effect without spec.admin.enabled: true");
    }
    enabled.then(|| Admin {
        auth,
        read_only,
        max_transform_timeout: duration(spec.max_transform_timeout, SECOND),
        max_payload_bytes: spec.max_payload_size.map_or(64 << 10, |size| size.0),
        show_payloads: spec.show_payloads.unwrap_or(true),
    })
}
