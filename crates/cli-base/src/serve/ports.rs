//! The two ports. They belong to the process, so they stay open through a reload.

use std::net::{IpAddr, SocketAddr};

use anyhow::Context as _;
use axum::{
    Json,
    http::{StatusCode, header},
    middleware::map_response,
    response::Response,
};
use queuebox_admin::StartupRouter;
use queuebox_api::checked::Relay;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

pub(super) struct Ports {
    pub data: SocketAddr,
    pub management: SocketAddr,
    /// What the management port serves.
    pub startup: StartupRouter,
    data_socket: std::net::TcpListener,
    /// Where the two listen if the manifest has no address.
    usual: IpAddr,
    asked: [(IpAddr, u16); 2],
    management_task: Option<AbortOnDropHandle<()>>,
}

impl Ports {
    /// Health checks work from here on, also while the start waits for the database.
    pub async fn open(relay: &Relay, usual: IpAddr) -> anyhow::Result<Self> {
        let asked = asked(relay, usual);
        let data_socket = listen(asked[0], "http.port").await?.into_std()?;
        let (startup, data) = (StartupRouter::default(), data_socket.local_addr()?);
        let (task, management) = if is_one_port(relay) {
            (None, data)
        } else {
            let listener = listen(asked[1], "http.managementPort").await?;
            let address = listener.local_addr()?;
            let task = queuebox_supervisor::spawn("management port", || false, serve(listener, startup.router()));
            (Some(AbortOnDropHandle::new(task)), address)
        };
        Ok(Self { data, management, startup, data_socket, usual, asked, management_task: task })
    }

    /// Whether these are the ports that `relay` asks for.
    pub fn suit(&self, relay: &Relay) -> bool {
        self.asked == asked(relay, self.usual)
    }

    /// One more handle of the data port.
    pub fn data_listener(&self) -> std::io::Result<TcpListener> {
        TcpListener::from_std(self.data_socket.try_clone()?)
    }

    /// Responds with 503 on the data port until the result is dropped, so that senders are not left waiting.
    pub fn refuse_while_starting(&self) -> std::io::Result<impl Sized + use<>> {
        let refuse = || async {
            (
                StatusCode::SERVICE_UNAVAILABLE,
                [(header::RETRY_AFTER, "1")],
                Json(serde_json::json!({ "error": "Starting" })),
            )
        };
        let router =
            if self.management_task.is_some() { axum::Router::new().fallback(refuse) } else { self.startup.router() };
        // A connection that stayed open would never reach the worker.
        let close = map_response(|response: Response| async { ([(header::CONNECTION, "close")], response) });
        Ok(AbortOnDropHandle::new(tokio::spawn(serve(self.data_listener()?, router.layer(close)))))
    }

    /// The data port closes with its last listener, so that senders are refused instead of left waiting. The management
    /// port stays open until the result is dropped.
    pub fn release_data(self) -> impl Sized {
        self.management_task
    }
}

fn asked(relay: &Relay, usual: IpAddr) -> [(IpAddr, u16); 2] {
    let http = &relay.http;
    [(http.address.unwrap_or(usual), http.port), (http.management_address.unwrap_or(usual), http.management_port)]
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

async fn listen((address, port): (IpAddr, u16), field: &str) -> anyhow::Result<TcpListener> {
    crate::listen::bind((address, port).into()).await.with_context(|| {
        let other = field.replace("Port", "Address").replace("port", "address");
        format!("cannot listen on {address}, port {port}; if the port is in use, choose another with Relay.spec.{field} or Relay.spec.{other}")
    })
}
