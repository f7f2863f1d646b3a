//! Chooses the addresses of the two ports. Opening the one for webhooks opens the management port only in a container.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use queuebox_api::checked::Http;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Where the ports listen if the manifest does not say it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UsualAddresses {
    data: IpAddr,
    management: IpAddr,
}

impl UsualAddresses {
    /// `given` is `--address`. Probes reach a container from outside, and its owner decides which ports to publish.
    pub fn new(given: Option<IpAddr>, is_pod: bool, is_container: bool) -> Self {
        let data = given.unwrap_or(if is_pod { Ipv6Addr::UNSPECIFIED.into() } else { LOOPBACK });
        Self { data, management: if is_pod || is_container { data } else { LOOPBACK } }
    }

    /// The addresses of the data port and of the management port.
    pub fn of(self, http: &Http) -> [(IpAddr, u16); 2] {
        let data = http.address.unwrap_or(self.data);
        let follows_data = data.is_loopback() || !self.management.is_loopback() || http.port == http.management_port;
        let management = http.management_address.unwrap_or(if follows_data { data } else { LOOPBACK });
        [(data, http.port), (management, http.management_port)]
    }
}

#[cfg(test)]
mod tests {
    use queuebox_api::{Manifests, Target, check};

    use super::*;

    #[test]
    fn the_management_port_opens_with_the_data_port_only_in_a_container() {
        for (http, given, is_pod, is_container, expected) in [
            ("", None, false, false, "127.0.0.1"),
            ("address: 0.0.0.0", None, false, false, "127.0.0.1"),
            ("address: 0.0.0.0", None, false, true, "127.0.0.1"),
            ("", Some("0.0.0.0"), false, false, "127.0.0.1"),
            ("address: 127.0.0.2", None, false, false, "127.0.0.2"),
            ("managementAddress: 0.0.0.0", None, false, false, "0.0.0.0"),
            ("", Some("::"), false, true, "::"),
            ("address: 127.0.0.1", Some("::"), false, true, "127.0.0.1"),
            ("", None, true, false, "::"),
            ("address: 0.0.0.0", None, true, false, "0.0.0.0"),
        ] {
            let mut manifests = Manifests::default();
            let head = "apiVersion: queuebox.io/v1alpha1\nkind: Relay\nmetadata: {name: shop}";
            manifests.add_text("m.yaml", &format!("{head}\nspec: {{http: {{{http}}}}}"));
            let relay = check(&manifests, Target::Local).into_relay(None).unwrap();
            let usual = UsualAddresses::new(given.map(|it| it.parse().unwrap()), is_pod, is_container);
            assert_eq!(usual.of(&relay.http)[1].0.to_string(), expected, "{http} {given:?} {is_pod} {is_container}");
        }
    }
}
