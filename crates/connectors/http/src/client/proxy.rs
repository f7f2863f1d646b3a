//! A forward proxy. `https` goes through a tunnel (`CONNECT`), so TLS ends at the receiver. `http` is sent to the
//! proxy with the whole URL in the request line, because proxies commonly allow tunnels only to port 443.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{
    HeaderValue, Request, StatusCode,
    header::{HOST, PROXY_AUTHORIZATION},
};
use http_body_util::Empty;
use hyper::client::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use queuebox_core::settings::auth::Proxy;
use tokio::net::TcpStream;

use super::connect::ANSWER_HEADERS_MAX;
use crate::SecretError;

/// Why a proxy has opened no tunnel. It holds no text of the proxy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TunnelError {
    #[error("it responded HTTP 407 Proxy Authentication Required; check username and passwordFrom of http.proxy")]
    LoginRefused,
    #[error("it responded HTTP {0}")]
    Status(StatusCode),
    #[error(transparent)]
    Request(#[from] http::Error),
    #[error(transparent)]
    Exchange(#[from] hyper::Error),
}

/// The value of `Proxy-Authorization`.
pub(crate) fn authorization(proxy: &Proxy) -> Result<Option<HeaderValue>, SecretError> {
    let Some((username, password)) = &proxy.login else { return Ok(None) };
    let text = format!("Basic {}", STANDARD.encode(format!("{username}:{}", password.current()?)));
    // Base64 is always a valid value.
    Ok(HeaderValue::from_str(&text).ok().map(|mut value| {
        value.set_sensitive(true);
        value
    }))
}

/// Values that must not appear in any text.
pub(crate) fn secrets(proxy: &Proxy) -> Vec<Arc<str>> {
    let Some((username, password)) = &proxy.login else { return Vec::new() };
    password.current().map_or_else(|_| Vec::new(), |it| vec![format!("{username}:{it}").into(), it])
}

/// Asks the proxy on `stream` for a tunnel to `server`.
pub(super) async fn tunnel(
    stream: TcpStream,
    server: &str,
    login: Option<HeaderValue>,
) -> Result<TcpStream, TunnelError> {
    let mut request = Request::connect(server).header(HOST, server).body(Empty::<Bytes>::new())?;
    request.headers_mut().extend(login.map(|login| (PROXY_AUTHORIZATION, login)));
    let mut builder = Builder::new();
    builder.title_case_headers(true).ignore_invalid_headers_in_responses(true).max_headers(ANSWER_HEADERS_MAX);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    let asked = async move {
        match sender.send_request(request).await?.status() {
            status if status.is_success() => Ok(()),
            StatusCode::PROXY_AUTHENTICATION_REQUIRED => Err(TunnelError::LoginRefused),
            status => Err(TunnelError::Status(status)),
        }
    };
    // In TLS the client speaks first, so nothing that belongs to the tunnel has been read.
    let ((), parts) = tokio::try_join!(asked, async { Ok(connection.without_shutdown().await?) })?;
    Ok(parts.io.into_inner())
}
