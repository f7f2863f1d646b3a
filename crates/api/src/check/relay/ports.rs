//! Rules of `spec.http` and `spec.admin`.

use std::{net::IpAddr, time::Duration};

use super::{SECOND, duration};
use crate::{
    check::{Case, Target, inbound_auth::admin_auth},
    checked::{Admin, Http},
    spec::relay::{AdminSpec, HttpSpec},
    value::format_duration,
};

pub(super) fn http(case: &Case<'_>, spec: Option<&HttpSpec>, drain_timeout: Duration) -> Http {
    let default = HttpSpec::default();
    let spec = spec.unwrap_or(&default);
    let (port, management_port) = (spec.port.unwrap_or(8080), spec.management_port.unwrap_or(9090));
    if port == management_port && !case.object.single_file {
        case.error("spec.http.managementPort", format!("{management_port} must differ from port"));
    }
    let shutdown_delay = match spec.shutdown_delay {
        Some(delay) if delay.0 >= drain_timeout => {
            let (delay, all) = (delay.to_string(), format_duration(drain_timeout));
            case.error("spec.http.shutdownDelay", format!("{delay} must be less than drainTimeout ({all})"));
            Duration::ZERO
        }
        Some(delay) => delay.0,
        None if case.target == Target::Local => Duration::ZERO,
        // A short drain leaves room for a short delay only.
        None => (SECOND * 5).min(drain_timeout / 2),
    };
    // Proxies usually close idle connections after 60 seconds. If we closed first, a request could meet a closing connection.
    let idle_timeout = duration(spec.idle_timeout, SECOND * 75);
    if !(SECOND..=SECOND * 86_400).contains(&idle_timeout) {
        case.error("spec.http.idleTimeout", "must be between 1s and 24h");
    }
    let data = address(case, "spec.http.address", spec.address.as_deref());
    Http {
        address: data,
        management_address: address(case, "spec.http.managementAddress", spec.management_address.as_deref()).or(data),
        port,
        management_port,
        max_error_body_bytes: spec.max_error_body_size.map_or(2 << 10, |size| size.0),
        block_private_addresses: spec.block_private_addresses.unwrap_or(false),
        shutdown_delay,
        idle_timeout,
    }
}

fn address(case: &Case<'_>, at: &str, given: Option<&str>) -> Option<IpAddr> {
    let text = given?;
    match text.parse::<IpAddr>() {
        Ok(address) if address.is_loopback() && case.target == Target::Cluster => {
            let reason = "must not be a loopback address in a cluster: probes and Services could not reach it";
            case.error(at, format!("{text} {reason}"));
        }
        Ok(address) => return Some(address),
        Err(_) => case.error(at, format!("invalid IP address {text:?}: use one such as 127.0.0.1 or 0.0.0.0")),
    }
    None
}

pub(super) fn admin(case: &Case<'_>, spec: Option<&AdminSpec>) -> Option<Admin> {
    let spec = spec?;
    let auth = admin_auth(case, "spec.admin.auth", spec.auth.as_ref());
    let enabled = spec.enabled.unwrap_or(false);
    if enabled && spec.auth.is_none() && !spec.insecure.unwrap_or(false) {
        case.error_with_hint("spec.admin.auth", "required", "set it, or insecure: true for local tests");
    }
    let at = "spec.admin.readOnly";
    let read_only =
        spec.read_only.as_ref().map(|it| case.accepted(at, "token", &it.token_from, it.previous_token_from.as_ref()));
    if read_only.is_some() && spec.auth.is_none() {
        case.error_with_hint(at, "requires spec.admin.auth", "set it, or everyone may change messages");
    }
    if read_only.is_some() && !enabled {
        case.warning(at, "has no effect without spec.admin.enabled: true");
    }
    enabled.then(|| Admin {
        auth,
        read_only,
        max_transform_timeout: duration(spec.max_transform_timeout, SECOND),
        max_payload_bytes: spec.max_payload_size.map_or(64 << 10, |size| size.0),
        show_payloads: spec.show_payloads.unwrap_or(true),
    })
}
