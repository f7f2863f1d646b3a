//! Opens ports. The address `::` means all addresses: IPv4 and IPv6, or IPv4 alone where the kernel has no IPv6.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 1024;

/// The address, or `0.0.0.0` instead of `::` on a machine without IPv6.
pub fn usable(address: SocketAddr) -> SocketAddr {
    let has_ipv6 = || TcpSocket::new_v6().and_then(|it| it.bind((Ipv6Addr::UNSPECIFIED, 0).into())).is_ok();
    if address.ip() == Ipv6Addr::UNSPECIFIED && !has_ipv6() {
        tracing::info!(port = address.port(), "IPv6 is not available, listening on IPv4 only");
        return (Ipv4Addr::UNSPECIFIED, address.port()).into();
    }
    address
}

/// Listens on the address.
///
/// # Errors
/// The port is in use, or the address is not one of this machine.
pub async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let address = usable(address);
    if address.ip() != Ipv6Addr::UNSPECIFIED {
        return TcpListener::bind(address).await;
    }
    let socket = TcpSocket::new_v6()?;
    // Otherwise a setting of the system would decide whether IPv4 works.
    socket2::SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}
