//! Opens ports. The address `::` means all addresses: IPv4 and IPv6, or IPv4 alone where the kernel has no IPv6.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted.
const BACKLOG: i32 = 1024;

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
    open(reserve(address)?)
}

/// Takes the address, but refuses connections until [`open`].
pub(crate) fn reserve(address: SocketAddr) -> io::Result<Socket> {
    let address = usable(address);
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        // Otherwise a setting of the system would decide whether IPv4 works.
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(cfg!(unix))?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Accepts connections from now on. Another handle of the socket may do so already.
pub(crate) fn open(socket: Socket) -> io::Result<TcpListener> {
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}
