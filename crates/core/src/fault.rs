//! What can go wrong behind a port, reduced to the few classes on which the engine decides.
//!
//! A backend turns each of its errors into a [`Fault`] in one place (`classify` in its crate). What happens to a message is
//! decided by [`Class`], [`FaultCode`] and [`Fault::is_outage`] (contract 7.5), never by the text.

mod code;
mod text;

use std::{fmt, time::Duration};

pub use self::{
    code::FaultCode,
    text::{ErrorText, Quote},
};

/// What rustls says about a certificate of X.509 version 1. Drivers pass on only its text.
pub const OLD_CERTIFICATE: &str = "UnsupportedCertVersion";

/// Every TLS client can meet such a certificate, so the cure is added in this one place.
const CERTIFICATE_CURE: &str =
    "the certificate has X.509 version 1: issue it again with a subjectAltName, which makes it version 3";

/// What a fault means for the message, or for the port as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Class {
    /// It may work next time; nothing was delivered.
    Transient,
    /// The server asked for a pause. Treated as [`Class::Transient`] with [`Fault::retry_after`].
    Throttled,
    /// This message can never be taken. It is dead at once.
    Refused,
    /// It may have arrived. It is retried, and a duplicate is possible.
    Ambiguous,
    /// The lease under which we acted is lost. Nothing may be written any more.
    Fenced,
    /// The server works, but not as the manifest says (missing table, wrong collation, a pooler in the way).
    Misconfigured,
    /// A broker that cannot be reached, refuses the login, or lacks a declared object: the message was never offered to
    /// it. Costs no attempt; the destination is held until its probe succeeds.
    NotConnected,
}

/// What a failed delivery says about the receiver. The connector chooses it, and flow control acts on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// The failure concerns only this message, or the receiver never saw it.
    None,
    /// The receiver rejected the request with this status. That is usually the fault of the message.
    Rejected(u16),
    /// The receiver failed.
    Failed,
    /// A connection or a batch failed, and with it all messages that it carried.
    FailedTogether,
    /// QueueBox or a gateway stopped waiting for the response.
    TimedOut,
    /// The receiver asks for fewer requests, as with status 429.
    RateLimited,
    /// The receiver is overloaded or down, as with status 503.
    Unavailable,
}

impl Signal {
    /// The signal of an HTTP status other than 2xx. Status 524 is the time-out of Cloudflare's gateway.
    pub fn of_status(status: u16) -> Self {
        match status {
            408 | 504 | 524 => Self::TimedOut,
            429 => Self::RateLimited,
            503 => Self::Unavailable,
            500..600 => Self::Failed,
            _ => Self::Rejected(status),
        }
    }
}

/// A failure of a port: its class, a stable code, and a sentence that says what happened and what would fix it.
///
/// No text of it holds a secret: connectors redact responses before they build a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// Decides what happens next.
    pub class: Class,
    /// Its kind.
    pub code: FaultCode,
    /// The summary, which the log and every status may show. It quotes no data, and ends with the advice.
    pub detail: String,
    /// The [whole text](Self::whole), if that says more.
    pub quote: Option<Quote>,
    /// The end of `detail` that is only for those who run QueueBox, such as the name of a setting.
    pub advice: Option<Box<str>>,
    /// The status of the response, if an HTTP receiver has responded.
    pub status: Option<u16>,
    /// The pause that the server asked for, already validated (contract 7.6).
    pub retry_after: Option<Duration>,
    /// What flow control learns from it.
    pub signal: Signal,
    /// The queue, stream or partition of the message can store nothing now, while others may work. The message is tried
    /// again later and never becomes a dead letter for it. No attempt is counted, except for its very first one.
    pub is_outage: bool,
    /// The response is that of a gateway, a login or a limit, or says that the URL of all messages doesn't exist. Any
    /// message would probably get it.
    pub describes_destination: bool,
    /// The request or its response was too large, so one with fewer messages may succeed.
    pub is_too_large: bool,
    /// The part of the broker that has the outage, as [`crate::ports::Destination::part_of`] names it.
    pub part: Option<Box<str>>,
}

impl Fault {
    /// A fault of `class` with a stable `code` and a sentence for users.
    pub fn new(class: Class, code: impl Into<FaultCode>, detail: impl Into<String>) -> Self {
        let code = code.into();
        let fault = Self {
            class,
            code,
            detail: detail.into(),
            quote: None,
            advice: None,
            status: if let FaultCode::Http(status) = code { Some(status) } else { None },
            retry_after: None,
            signal: Signal::None,
            is_outage: false,
            describes_destination: false,
            is_too_large: false,
            part: None,
        };
        let lacks_cure = fault.detail.contains(OLD_CERTIFICATE) && !fault.detail.contains(CERTIFICATE_CURE);
        if lacks_cure { fault.with_advice(CERTIFICATE_CURE) } else { fault }
    }

    /// The same fault with further advice, which follows a semicolon in its text.
    #[must_use]
    pub fn with_advice(self, advice: &str) -> Self {
        let all = match &self.advice {
            Some(earlier) => format!("{earlier}; {advice}"),
            None => advice.to_owned(),
        };
        Self { advice: Some(all.into()), ..self.reworded(|text| format!("{text}; {advice}")) }
    }

    /// Declares that the text may quote data. It is kept as the whole text, and `summary` is shown instead.
    #[must_use]
    pub fn summarized(self, summary: impl Into<String>) -> Self {
        let mut detail = summary.into();
        detail.extend(self.advice.iter().map(|advice| format!("; {advice}")));
        Self { quote: Some(Quote::new(self.whole().to_owned())), detail, ..self }
    }

    /// Changes the summary and the whole text in the same way.
    #[must_use]
    pub fn reworded(self, reword: impl Fn(&str) -> String) -> Self {
        let ErrorText { summary, quote } = self.text().map(reword);
        Self { detail: summary, quote, ..self }
    }

    /// Both parts of the text.
    pub fn text(&self) -> ErrorText {
        ErrorText { summary: self.detail.clone(), quote: self.quote.clone() }
    }

    /// The text for the row of a message, and for users who may see payloads.
    pub fn whole(&self) -> &str {
        self.quote.as_ref().map_or(&self.detail, Quote::as_str)
    }

    /// The whole text without the advice.
    pub fn what_happened(&self) -> &str {
        let without = |advice: &str| self.whole().strip_suffix(advice)?.strip_suffix("; ");
        self.advice.as_deref().and_then(without).unwrap_or(self.whole())
    }

    /// [`Class::Transient`].
    pub fn transient(code: impl Into<FaultCode>, detail: impl Into<String>) -> Self {
        Self::new(Class::Transient, code, detail)
    }

    /// [`Class::Refused`]. Such a text is about the content of a message, so the summary has only the code.
    pub fn refused(code: impl Into<FaultCode>, detail: impl Into<String>) -> Self {
        let code = code.into();
        Self::new(Class::Refused, code, detail).summarized(format!("the message is not valid ({code})"))
    }

    /// [`Class::Ambiguous`].
    pub fn ambiguous(code: impl Into<FaultCode>, detail: impl Into<String>) -> Self {
        Self::new(Class::Ambiguous, code, detail)
    }

    /// [`Class::Fenced`].
    pub fn fenced(detail: impl Into<String>) -> Self {
        Self::new(Class::Fenced, "fenced", detail)
    }

    /// [`Class::Misconfigured`].
    pub fn misconfigured(code: impl Into<FaultCode>, detail: impl Into<String>) -> Self {
        Self::new(Class::Misconfigured, code, detail)
    }

    /// [`Class::NotConnected`].
    pub fn not_connected(code: impl Into<FaultCode>, detail: impl Into<String>) -> Self {
        Self::new(Class::NotConnected, code, detail)
    }

    /// [`FaultCode::Stale`].
    pub fn stale() -> Self {
        Self::not_connected(FaultCode::Stale, "not sent, because the message may have changed while it waited")
    }

    /// Several messages together exceed `batch.maxBytes`.
    pub fn batch_too_large() -> Self {
        Self { is_too_large: true, ..Self::new(Class::Refused, "batch_too_large", "the body exceeds batch.maxBytes") }
    }

    /// The same fault, counted by the breaker. An unknown outcome is taken for the failure of a shared connection.
    #[must_use]
    pub fn tripping(self) -> Self {
        let signal = if self.class == Class::Ambiguous { Signal::FailedTogether } else { Signal::Failed };
        self.with_signal(signal)
    }

    /// The same fault with this signal for flow control.
    #[must_use]
    pub fn with_signal(self, signal: Signal) -> Self {
        Self { signal, ..self }
    }

    /// The same fault with what an HTTP status other than 2xx says about the receiver. `is_url_fixed` says that the URL
    /// has no placeholders.
    #[must_use]
    pub fn judged_by_status(self, status: u16, is_url_fixed: bool) -> Self {
        // 520 to 530 are the statuses of Cloudflare's gateway.
        let is_of_gateway = matches!(status, 408 | 502..=504 | 520..=530);
        let is_of_login = matches!(status, 401 | 403 | 407 | 511);
        let is_of_limit = matches!(status, 402 | 429 | 509);
        let describes_destination = is_of_gateway || is_of_login || is_of_limit || (status == 404 && is_url_fixed);
        Self { signal: Signal::of_status(status), describes_destination, ..self }
    }

    /// Whether the receiver has responded, instead of staying silent or losing the connection.
    pub fn is_response(&self) -> bool {
        self.status.is_some() || matches!(self.signal, Signal::Rejected(_))
    }

    /// Whether the whole receiver may be down. A part of a broker that has an outage says nothing about the others.
    pub fn may_concern_all_messages(&self) -> bool {
        (self.trips_breaker() || self.describes_destination) && !self.is_outage
    }

    /// Whether a single fault of this kind suggests that the receiver is in trouble.
    pub fn trips_breaker(&self) -> bool {
        !matches!(self.signal, Signal::None | Signal::Rejected(_))
    }

    /// Whether the receiver has caused it, and neither the message nor this worker.
    pub fn is_of_receiver(&self) -> bool {
        self.class != Class::NotConnected && (self.signal != Signal::None || self.status.is_some())
    }

    /// Whether the network or a proxy gave no way to the host of an HTTP receiver.
    pub fn is_unreachable(&self) -> bool {
        use FaultCode::{Connect, ConnectTimeout, Proxy, ProxyLogin, Resolve};
        matches!(self.code, Resolve | Connect | ConnectTimeout | Proxy | ProxyLogin)
    }

    /// The same fault with the pause that the server asked for.
    #[must_use]
    pub fn after(mut self, pause: Duration) -> Self {
        self.retry_after = Some(pause);
        self
    }

    /// The fault lies in a value or a trigger of one row: the others of its batch may be written without it. A store says so by
    /// [`Class::Refused`], or by the code `raised` for a trigger, which may be taken away again.
    pub fn is_of_one_row(&self) -> bool {
        self.class == Class::Refused || self.code == FaultCode::Raised
    }

    /// The HTTP status or the code.
    pub fn label(&self) -> String {
        self.code.label()
    }

    /// True for [`Class::Fenced`].
    pub fn is_fenced(&self) -> bool {
        self.class == Class::Fenced
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}

impl std::error::Error for Fault {}
