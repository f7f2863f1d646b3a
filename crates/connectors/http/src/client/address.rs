//! Resolves host names, and knows which addresses are private (contract 7.5).

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use async_trait::async_trait;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// Resolves a host name for each connection. The result is never cached here, so the address that was checked is
/// the one that is used.
#[async_trait]
pub trait Resolve: Send + Sync + 'static {
    /// All addresses of `host`, each with `port`.
    async fn resolve(&self, host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>>;
}

/// The resolver of the operating system.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemResolver;

#[async_trait]
impl Resolve for SystemResolver {
    async fn resolve(&self, host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>> {
        Ok(tokio::net::lookup_host((host, port)).await?.collect())
    }
}

const fn v4(a: u8, b: u8, c: u8, length: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, 0), length)
}

const fn v6(a: u16, b: u16, c: u16, d: u16, length: u8) -> Ipv6Net {
    Ipv6Net::new_assert(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0), length)
}

const AZURE_HOST: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(168, 63, 129, 16), 32);

/// IPv4 networks that have no receivers on the internet: IANA's registry of special-purpose addresses, and those that
/// clouds use internally.
const PRIVATE_V4: [Ipv4Net; 20] = [
    v4(0, 0, 0, 8),       // this network: Linux takes 0.0.0.0 for the own host
    v4(10, 0, 0, 8),      // private
    v4(100, 64, 0, 10),   // shared: pods on EKS, Tailscale, the metadata service of Alibaba Cloud
    v4(127, 0, 0, 8),     // loopback
    v4(169, 254, 0, 16),  // link-local: the metadata service of most clouds
    v4(172, 16, 0, 12),   // private
    v4(192, 0, 0, 24),    // protocol assignments: the metadata service of Oracle Cloud
    v4(192, 88, 99, 24),  // 6to4 relays
    v4(192, 168, 0, 16),  // private
    v4(198, 18, 0, 15),   // benchmarks
    v4(224, 0, 0, 4),     // multicast
    v4(240, 0, 0, 4),     // reserved, and broadcast
    v4(192, 0, 2, 24),    // documentation
    v4(198, 51, 100, 24), // documentation
    v4(203, 0, 113, 24),  // documentation
    v4(192, 31, 196, 24), // AS112
    v4(192, 175, 48, 24), // AS112
    v4(192, 52, 193, 24), // multicast tunnels
    v4(34, 118, 224, 20), // Services on GKE
    AZURE_HOST,
];

/// The same for IPv6.
const PRIVATE_V6: [Ipv6Net; 12] = [
    v6(0x64, 0xff9b, 1, 0, 48),      // local translation to IPv4
    v6(0x100, 0, 0, 0, 63),          // discard, and the dummy prefix
    v6(0x2001, 0, 0, 0, 23),         // protocol assignments, such as Teredo
    v6(0x2001, 0xdb8, 0, 0, 32),     // documentation
    v6(0x2600, 0x2d00, 0, 4, 64),    // Services on GKE
    v6(0x2620, 0x4f, 0x8000, 0, 48), // AS112
    v6(0x3fff, 0, 0, 0, 20),         // documentation
    v6(0x5f00, 0, 0, 0, 16),         // segment routing
    v6(0xfc00, 0, 0, 0, 7),          // unique local
    v6(0xfe80, 0, 0, 0, 10),         // link-local
    v6(0xfec0, 0, 0, 0, 10),         // site-local
    v6(0xff00, 0, 0, 0, 8),          // multicast
];

/// The addresses that a client must not connect to.
pub(crate) struct Guard {
    pub(crate) blocks_private: bool,
    pub(crate) networks: Arc<[IpNet]>,
}

impl Guard {
    pub(crate) fn refuses(&self, address: IpAddr) -> bool {
        let inner = if let IpAddr::V6(v6) = address { embedded_v4(v6.segments()).map(IpAddr::V4) } else { None };
        // The unspecified address leads to the own host, whichever of its addresses are listed.
        let is_listed = |it: IpAddr| self.networks.iter().any(|network| network.contains(&it) || it.is_unspecified());
        (self.blocks_private && is_private(address)) || is_listed(address) || inner.is_some_and(is_listed)
    }
}

/// Whether an address is not on the internet. Also detects IPv4 addresses inside IPv6 ones (mapped, compatible,
/// translated, NAT64, 6to4).
pub fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => is_private_v4(v4),
        IpAddr::V6(v6) => {
            PRIVATE_V6.iter().any(|net| net.contains(&v6)) || embedded_v4(v6.segments()).is_some_and(is_private_v4)
        }
    }
}

fn is_private_v4(address: Ipv4Addr) -> bool {
    PRIVATE_V4.iter().any(|net| net.contains(&address))
}

fn embedded_v4(segments: [u16; 8]) -> Option<Ipv4Addr> {
    let from = |high: u16, low: u16| {
        let ([a, b], [c, d]) = (high.to_be_bytes(), low.to_be_bytes());
        Ipv4Addr::new(a, b, c, d)
    };
    match segments {
        [0, 0, 0, 0, 0, 0 | 0xffff, high, low] => Some(from(high, low)),
        [0, 0, 0, 0, 0xffff, 0, high, low] => Some(from(high, low)),
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] => Some(from(high, low)),
        [0x2002, high, low, ..] => Some(from(high, low)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_networks_are_refused_in_every_spelling() {
        let networks = ["11.0.0.0/8", "2a00:1::/32"].map(|it| it.parse().unwrap()).into();
        let guard = Guard { blocks_private: false, networks };
        let refuses = |text: &str| guard.refuses(text.parse().unwrap());
        assert_eq!(
            ["11.1.2.3", "::ffff:11.1.2.3", "64:ff9b::11.1.2.3", "2a00:1::7", "0.0.0.0"].map(refuses),
            [true; 5]
        );
        assert_eq!(["12.0.0.0", "10.0.0.1", "2a00:2::7"].map(refuses), [false; 3]);
    }

    #[test]
    fn private_addresses_are_known_in_every_spelling() {
        let private = [
            "127.0.0.1",
            "127.255.255.254",
            "0.0.0.0",
            "10.1.2.3",
            "172.16.0.1",
            "172.31.255.255",
            "192.168.1.1",
            "169.254.169.254",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "fe80::1",
            "fec0::1",
            "fc00::1",
            "fd12::1",
            "ff02::1",
            "::ffff:127.0.0.1",
            "::ffff:10.0.0.1",
            "::127.0.0.1",
            "64:ff9b::169.254.169.254",
            "2002:7f00:1::",
            "100.64.0.1",
            "100.100.100.200",
            "192.0.0.192",
            "198.19.0.1",
            "240.0.0.1",
            "64:ff9b:1::1",
            "::ffff:0:10.0.0.1",
            "2001::1",
            "2001:1ff::1",
            "100:0:0:1::1",
            "2001:db8::1",
            "3fff:fff::1",
            "192.0.2.1",
            "198.51.100.1",
            "203.0.113.10",
            "34.118.224.1",
            "34.118.239.255",
            "2600:2d00:0:4::a",
            "::ffff:168.63.129.16",
        ];
        for text in private {
            assert!(is_private(text.parse().unwrap()), "{text}");
        }
        for text in [
            "34.118.240.0",
            "168.63.129.17",
            "2001:200::1",
            "8.8.8.8",
            "172.32.0.1",
            "2606:4700::1111",
            "::ffff:8.8.8.8",
            "2002:808:808::",
        ] {
            assert!(!is_private(text.parse().unwrap()), "{text}");
        }
    }
}
