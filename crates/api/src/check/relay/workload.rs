//! Rules of `spec.strategy` and `spec.service`. The API server would refuse the operator's objects for the same reasons.

use std::net::IpAddr;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::{
    check::Checker,
    spec::relay::{ServiceSpec, ServiceType, StrategySpec, StrategyType},
};

pub(super) fn check_strategy(checker: &Checker<'_>, spec: &StrategySpec) {
    const AT: &str = "spec.strategy.rollingUpdate";
    let Some(rolling) = &spec.rolling_update else { return };
    if spec.type_ == Some(StrategyType::Recreate) {
        checker.error(AT, "requires type RollingUpdate");
    }
    let amount = |field: &str, given: &IntOrString, percent_max: u32| {
        let amount = match given {
            IntOrString::Int(pods) => u32::try_from(*pods).ok(),
            IntOrString::String(text) => {
                text.strip_suffix('%').and_then(|it| it.parse().ok()).filter(|it| *it <= percent_max)
            }
        };
        if amount.is_none() {
            checker.error(&format!("{AT}.{field}"), "must be a number of pods, or a percentage such as 25%");
        }
        amount
    };
    let surge = rolling.max_surge.as_ref().and_then(|it| amount("maxSurge", it, u32::MAX));
    let unavailable = rolling.max_unavailable.as_ref().map_or(Some(0), |it| amount("maxUnavailable", it, 100));
    if (surge, unavailable) == (Some(0), Some(0)) {
        checker.error(&format!("{AT}.maxUnavailable"), "must be above 0 if maxSurge is 0");
    }
}

pub(super) fn check_service(checker: &Checker<'_>, spec: &ServiceSpec) {
    super::pod::check_labels(checker, "spec.service.labels", spec.labels.as_ref());
    let kind = spec.type_.unwrap_or_default();
    let of_load_balancer = [
        ("spec.service.loadBalancerClass", spec.load_balancer_class.is_some()),
        ("spec.service.loadBalancerSourceRanges", spec.load_balancer_source_ranges.is_some()),
    ];
    for (at, _) in of_load_balancer.iter().filter(|(_, is_set)| *is_set && kind != ServiceType::LoadBalancer) {
        checker.error(at, "requires type LoadBalancer");
    }
    if spec.external_traffic_policy.is_some() && kind == ServiceType::ClusterIP {
        checker.error("spec.service.externalTrafficPolicy", "requires type NodePort or LoadBalancer");
    }
    for (index, range) in spec.load_balancer_source_ranges.iter().flatten().enumerate() {
        let (address, bits) = range.split_once('/').unwrap_or_default();
        if !matches!(
            (address.parse(), bits.parse::<u8>()),
            (Ok(IpAddr::V4(_)), Ok(..=32)) | (Ok(IpAddr::V6(_)), Ok(..=128))
        ) {
            checker.error(
                &format!("spec.service.loadBalancerSourceRanges[{index}]"),
                "must be a range such as 192.0.2.0/24",
            );
        }
    }
}
