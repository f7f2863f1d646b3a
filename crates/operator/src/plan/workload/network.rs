//! The Services of the workers, and who may reach them.

use k8s_openapi::api::{
    core::v1::{Service, ServicePort, ServiceSpec},
    networking::v1::{
        self as networking, NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    },
};
use queuebox_api::spec::relay::{self, NetworkPolicySpec};
use serde_json::Value;

use super::{Desired, Owned, Workload, items, matching, named, pair, text, with_json};
use crate::plan::{
    names::{self, DATA_PORT, MANAGEMENT_PORT},
    object_view::to_json,
};

impl Workload<'_> {
    /// Only this Service can be public. It has only the data port, which never serves the management routes in a cluster.
    pub(super) fn data_service(&self, given: &relay::ServiceSpec) -> Desired {
        let http = &self.relay().http;
        let is_ipv4_only = http.address.is_some_and(|address| address.is_ipv4());
        // A blocked rollout must not cut off the senders. Until it ends, the old port leads to old and new workers.
        let port = self.webhook_port.filter(|_| !self.has_run).unwrap_or(http.port);
        let spec = ServiceSpec {
            type_: to_json(given.type_.unwrap_or_default()).as_str().and_then(text),
            ip_family_policy: text(if is_ipv4_only { "SingleStack" } else { "PreferDualStack" }),
            load_balancer_source_ranges: given.load_balancer_source_ranges.clone(),
            load_balancer_class: given.load_balancer_class.clone(),
            external_traffic_policy: to_json(given.external_traffic_policy).as_str().and_then(text),
            internal_traffic_policy: to_json(given.internal_traffic_policy).as_str().and_then(text),
            ..self.service_spec(DATA_PORT, port)
        };
        self.service(names::workload(self.seen.name()), spec, given)
    }

    pub(super) fn management_service(&self) -> Desired {
        let spec = ServiceSpec {
            cluster_ip: text("None"),
            publish_not_ready_addresses: Some(true),
            ..self.service_spec(MANAGEMENT_PORT, self.relay().http.management_port)
        };
        self.service(names::management(self.seen.name()), spec, &relay::ServiceSpec::default())
    }

    fn service_spec(&self, name: &str, port: u16) -> ServiceSpec {
        let port = ServicePort {
            name: text(name),
            port: port.into(),
            target_port: Some(named(name)),
            protocol: text("TCP"),
            ..ServicePort::default()
        };
        ServiceSpec {
            type_: text("ClusterIP"),
            selector: Some(self.pod_labels()),
            ports: Some(vec![port]),
            ..ServiceSpec::default()
        }
    }

    fn service(&self, name: String, spec: ServiceSpec, given: &relay::ServiceSpec) -> Desired {
        let [labels, annotations] =
            [&given.labels, &given.annotations].map(|it| it.clone().into_iter().flatten().collect());
        let service = to_json(Service { spec: Some(spec), ..Service::default() });
        self.labelled_object(Owned::Service, name, labels, annotations, service)
    }

    /// Outgoing connections are not restricted, since the address of the database may be unknown.
    pub(super) fn network_policy(&self, given: &NetworkPolicySpec) -> Desired {
        let namespace = pair("kubernetes.io/metadata.name", &self.settings.operator_namespace);
        let operator = NetworkPolicyPeer {
            namespace_selector: Some(matching([namespace])),
            pod_selector: Some(matching([pair(names::COMPONENT_LABEL, names::OPERATOR)])),
            ..NetworkPolicyPeer::default()
        };
        // A new worker asks the running ones if it does not find them in its tables.
        let workers = NetworkPolicyPeer { pod_selector: Some(self.selector()), ..NetworkPolicyPeer::default() };
        let mut watchers = vec![to_json(operator), to_json(workers)];
        watchers.extend(items(given.management_from.as_ref().map(|it| &it.0)));
        let senders = items(given.data_from.as_ref().map(|it| &it.0));
        let spec = networking::NetworkPolicySpec {
            pod_selector: Some(self.selector()),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ..Default::default()
        };
        let rules = vec![ingress(DATA_PORT, senders), ingress(MANAGEMENT_PORT, watchers)];
        let spec = with_json(spec, [("ingress", Some(rules.into()))]);
        let policy = with_json(NetworkPolicy::default(), [("spec", Some(spec))]);
        self.object(Owned::NetworkPolicy, names::workload(self.seen.name()), Vec::new(), policy)
    }
}

/// Without peers the port is open to all.
fn ingress(port: &str, peers: Vec<Value>) -> Value {
    let port = NetworkPolicyPort { port: Some(named(port)), protocol: text("TCP"), ..NetworkPolicyPort::default() };
    let rule = NetworkPolicyIngressRule { ports: Some(vec![port]), ..NetworkPolicyIngressRule::default() };
    with_json(rule, [("from", (!peers.is_empty()).then(|| peers.into()))])
}
