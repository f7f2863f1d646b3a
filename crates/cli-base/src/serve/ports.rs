//! The two ports. They belong to the process, so they stay open through a reload.
//!
//! The data port refuses connections until the worker can store webhooks. A proxy then tries another worker, whereas an
//! error status would reach a sender that may never repeat its webhook.

use std::net::{IpAddr, SocketAddr};

use anyhow::Context as _;
use queuebox_admin::StartupRouter;
use queuebox_api::checked::Relay;
use socket2::Socket;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::shared_port::SharedPort;
use crate::{addresses::UsualAddresses, listen};

pub(super) struct Ports {
    pub data: SocketAddr,
    pub management: SocketAddr,
    /// What the management port serves.
    pub startup: StartupRouter,
    /// Whether a worker behind these ports has registered in the database.
    pub has_registered: std::sync::Arc<std::sync::atomic::AtomicBool>,
    data_socket: Socket,
    /// Where the two listen if the manifest has no address.
    usual: UsualAddresses,
    asked: [(IpAddr, u16); 2],
    management_task: Option<AbortOnDropHandle<()>>,
}

impl Ports {
    /// Health checks work from here on, also while the start waits for the database.
    pub async fn open(relay: &Relay, usual: UsualAddresses) -> anyhow::Result<Self> {
        let asked = usual.of(&relay.http);
        let data_socket = listen::reserve(asked[0].into()).with_context(|| cannot_listen(asked[0], "http.port"))?;
        let data = data_socket.local_addr()?.as_socket().context("the data port has no IP address")?;
        let startup = StartupRouter::default();
        let (task, management) = if is_one_port(relay) {
            (None, data)
        } else {
            let listener =
                listen::bind(asked[1].into()).await.with_context(|| cannot_listen(asked[1], "http.managementPort"))?;
            let address = listener.local_addr()?;
            let task = queuebox_supervisor::spawn("management port", || false, serve(listener, startup.router()));
            (Some(AbortOnDropHandle::new(task)), address)
        };
        let has_registered = Default::default();
        Ok(Self { data, management, startup, has_registered, data_socket, usual, asked, management_task: task })
    }

    /// Whether these are the ports that `relay` asks for.
    pub fn suit(&self, relay: &Relay) -> bool {
        self.asked == self.usual.of(&relay.http)
    }

    /// One more handle of the data port.
    pub fn data_socket(&self) -> std::io::Result<Socket> {
        self.data_socket.try_clone()
    }

    /// Accepts connections on a handle of the data port. Fails if another process has taken the port during the start.
    pub fn open_data(&self, socket: Socket) -> anyhow::Result<TcpListener> {
        listen::open(socket).with_context(|| cannot_listen(self.asked[0], "http.port"))
    }

    /// Opens the data port for health checks during the start, if there is no management port.
    pub fn share_while_starting(&self) -> anyhow::Result<Option<SharedPort>> {
        if self.management_task.is_some() {
            return Ok(None);
        }
        Ok(Some(SharedPort::start(self.open_data(self.data_socket()?)?, self.data, self.startup.router())))
    }

    /// The data port closes with its last listener, so that senders are refused instead of left waiting. The management
    /// port stays open until the result is dropped.
    pub fn release_data(self) -> impl Sized {
        self.management_task
    }
}

/// A single-file configuration without `server.managementPort` has everything on the data port (contract 12.1).
pub(super) fn is_one_port(relay: &Relay) -> bool {
    relay.http.port == relay.http.management_port
}

async fn serve(listener: TcpListener, router: axum::Router) {
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    if let Err(error) = axum::serve(listener, service).await {
        tracing::error!(%error, "cannot serve a port");
    }
}

fn cannot_listen((address, port): (IpAddr, u16), field: &str) -> String {
    let other = field.replace("Port", "Address").replace("port", "address");
    format!(
        "cannot listen on {address}, port {port}; if the port is in use, choose another with Relay.spec.{field} or Relay.spec.{other}"
    )
}
