//! What the console of a worker and the page of the operator share: frame, look, and the rules that keep them safe (contract 12.7).
//!
//! Invariants:
//! - Pages read without JavaScript; nothing is loaded from elsewhere, and no text of a message is ever markup.
//! - A page that needs no login answers only where no web site can reach it under a name of its own.

mod invisible;

use axum::{
    Router,
    http::{HeaderMap, HeaderName, HeaderValue, header},
    response::{Html, IntoResponse, Response},
    routing::get,
};
use maud::{DOCTYPE, Markup, html};

/// Where the pages begin.
pub const HOME: &str = "/console";

/// A whole document.
pub fn document(title: &str, menu: Option<Markup>, body: &Markup) -> Html<String> {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · QueueBox" }
                link rel="icon" href="/console/icon.svg" type="image/svg+xml";
                link rel="stylesheet" href="/console/console.css";
                script src="/console/console.js" defer {}
            }
            body {
                a.skip href="#content" { "Skip to the content" }
                @if let Some(menu) = menu { (menu) }
                div #content tabindex="-1" { (body) }
            }
        }
    };
    Html(invisible::marked(page.into_string()))
}

/// The name at the top, which leads to the first page.
pub fn brand() -> Markup {
    html! {
        a.brand href=(HOME) { svg viewBox="0 0 20 20" aria-hidden="true" { path d="M3 4h14v3H3zM3 9h9v3H3zM3 14h5v3H3z" {} } "QueueBox" }
    }
}

/// How something is, in a colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    /// As it should be.
    Good,
    /// Under way.
    Busy,
    /// Somebody should look.
    Warning,
    /// It does not work.
    Bad,
    /// Nothing to see.
    Quiet,
}

/// How something is, in a word and a colour.
pub fn badge(tone: Tone, word: &str) -> Markup {
    let class = match tone {
        Tone::Good => "good",
        Tone::Busy => "busy",
        Tone::Warning => "warning",
        Tone::Bad => "bad",
        Tone::Quiet => "quiet",
    };
    html! { span class={ "badge " (class) } { (word) } }
}

/// A sentence that is also printed in terminals, where backticks mark its commands and names.
pub fn prose(text: &str) -> Markup {
    let has_pairs = text.matches('`').count().is_multiple_of(2);
    html! {
        @if has_pairs {
            @for (place, part) in text.split('`').enumerate() {
                @if place.is_multiple_of(2) { (part) } @else { code { (part) } }
            }
        } @else { (text) }
    }
}

/// `12,345`.
pub fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// What pages are made of besides their text; no secret.
pub fn files<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new()
        .route("/console/console.css", get(|| file("text/css", include_str!("console.css"))))
        .route("/console/console.js", get(|| file("text/javascript", include_str!("console.js"))))
        .route("/console/icon.svg", get(|| file("image/svg+xml", include_str!("icon.svg"))))
}

async fn file(kind: &'static str, text: &'static str) -> Response {
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

/// Headers of every answer. Without them a message could bring a script, or another site could show a page in a frame.
pub async fn protect(mut response: Response) -> Response {
    let policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; \
                  form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Was the page asked for by `localhost` or an IP address, and not through a proxy? Another site may give its own name the address of this
/// machine, and would be of the same origin then.
pub fn is_asked_locally(headers: &HeaderMap) -> bool {
    let is_behind_proxy = headers.contains_key(header::FORWARDED) || headers.contains_key("x-forwarded-for");
    !is_behind_proxy && is_named_by_address(headers)
}

/// The client names an address or this machine, not a name that anybody can register.
pub fn is_named_by_address(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else { return false };
    let name = host.rsplit_once(':').filter(|(_, port)| port.bytes().all(|digit| digit.is_ascii_digit()));
    let name = name.map_or(host, |(name, _)| name).trim_matches(['[', ']']);
    name == "localhost" || name.ends_with(".localhost") || name.parse::<std::net::IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_readable() {
        assert_eq!([0, 999, 1_000, 1_234_567].map(number), ["0", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn pairs_of_backticks_become_code_and_the_rest_stays_text() {
        assert_eq!(prose("run `a <b>`, <i>").into_string(), "run <code>a &lt;b&gt;</code>, &lt;i&gt;");
        assert_eq!(prose("a `b` c`").into_string(), "a `b` c`");
    }

    #[test]
    fn only_addresses_are_local() {
        let asked = |name: &str, value: &'static str| {
            let mut headers = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static("127.0.0.1:9090"))]);
            headers.insert(
                HeaderName::from_bytes(name.as_bytes()).unwrap_or(header::HOST),
                HeaderValue::from_static(value),
            );
            is_asked_locally(&headers)
        };
        for host in ["localhost", "localhost:9090", "[::1]:9090", "10.0.0.7", "a.localhost:1"] {
            assert!(asked("host", host), "{host}");
        }
        assert!(!asked("host", "evil.example:9090") && !asked("host", "127.0.0.1.evil.example"));
        assert!(!asked("x-forwarded-for", "10.0.0.7") && !asked("forwarded", "for=10.0.0.7"));
    }
}
