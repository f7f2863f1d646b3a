//! A small HTTP receiver on this machine: that of `queuebox demo`, and the command `queuebox listen`.

use std::{
    fmt::Write as _,
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::Context as _;
use axum::{
    Router,
    body::Bytes,
    extract::DefaultBodyLimit,
    http::{HeaderMap, Method, StatusCode, Uri},
};
use clap::Args;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::signals::Signals;

/// After Ctrl-C, requests have this long to get their responses. Without one, a printed message would be sent again.
const STOP_MAX: Duration = Duration::from_secs(2);

/// `queuebox listen`.
#[derive(Debug, Args)]
pub struct Options {
    /// The port on 127.0.0.1. With 0, a free one is chosen.
    #[arg(long, default_value_t = 8099)]
    port: u16,

    /// Respond with this status instead of 200, such as 503 to see retries.
    #[arg(long, value_parser = clap::value_parser!(u16).range(200..600))]
    status: Option<u16>,

    /// Use --status only for the first N requests.
    #[arg(long, value_name = "N", requires = "status")]
    times: Option<u64>,

    /// Also print the query and the headers of each request, with any credentials in them.
    #[arg(long)]
    headers: bool,
}

/// A request that has arrived.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
}

impl Request {
    /// The value of a header, safe to print.
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        self.headers.get(name).map(|value| escaped(value.as_bytes()))
    }

    /// The body, safe to print.
    pub(crate) fn body(&self) -> String {
        escaped(&self.body)
    }

    /// One line about the request and its response. A batch, or a request of another program, lacks some parts.
    fn line(&self, status: StatusCode) -> String {
        let mut line = format!("{} {}", self.method, escaped(self.uri.path().as_bytes()));
        for (label, header) in [("", "x-topic"), ("key ", "x-message-key"), ("attempt ", "x-attempt")] {
            if let Some(value) = self.header(header) {
                let _ = write!(line, "  {label}{value}");
            }
        }
        format!("{line}  ->  {}  {}", status.as_u16(), self.body())
    }

    /// One line for the query and for each header.
    fn details(&self) -> String {
        let query = self.uri.query().map(|query| format!("\n    ?{}", escaped(query.as_bytes())));
        let headers = self.headers.iter().map(|(name, value)| format!("\n    {name}: {}", escaped(value.as_bytes())));
        query.into_iter().chain(headers).collect()
    }
}

/// Takes requests of every method, path and size. `respond` chooses the status.
pub(crate) fn router(respond: impl Fn(Request) -> StatusCode + Send + Sync + 'static) -> Router {
    let respond = Arc::new(respond);
    let handler = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
        std::future::ready(respond(Request { method, uri, headers, body }))
    };
    Router::new().fallback(handler).layer(DefaultBodyLimit::disable())
}

/// Prints each request, until Ctrl-C.
///
/// # Errors
/// The port is in use.
pub async fn run(options: &Options) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, options.port))
        .await
        .with_context(|| format!("cannot listen on port {} (choose another one with --port)", options.port))?;
    let chosen = options.status.map_or(Ok(StatusCode::OK), StatusCode::from_u16)?;
    let (times, shows_headers, count) = (options.times, options.headers, AtomicU64::new(0));
    let router = router(move |request| {
        let earlier = count.fetch_add(1, Ordering::Relaxed);
        let status = if times.is_none_or(|times| earlier < times) { chosen } else { StatusCode::OK };
        let details = if shows_headers { request.details() } else { String::new() };
        // Printing comes before the response, so that no message is confirmed without being shown.
        outln!("{}{details}", request.line(status));
        status
    });
    eprintln!("Listening on http://{}. Messages are printed, and not stored.", listener.local_addr()?);
    let stop = CancellationToken::new();
    let server = axum::serve(listener, router).with_graceful_shutdown(stop.clone().cancelled_owned());
    let interruption = async {
        signals.next().await;
        stop.cancel();
        tokio::time::sleep(STOP_MAX).await;
    };
    tokio::select! {
        ended = server => Ok(ended?),
        () = interruption => Ok(()),
    }
}

/// Writes control characters as JSON does, and bytes that are not UTF-8 as `\xff`. So a sender can neither affect the
/// terminal nor make up a line.
fn escaped(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\n' | '\r' | '\t' => text.extend(character.escape_default()),
                _ if character.is_control() => text += &format!("\\u{:04x}", u32::from(character)),
                _ => text.push(character),
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}
