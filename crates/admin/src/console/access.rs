//! Who may use the console, and their sessions (contract 12.7).
//!
//! A session holds no credential: it is signed with the secret that opened it, so that every worker of the Relay
//! accepts it and it ends when the secret is changed. [`super::log_outs`] ends a single one.

use std::sync::Arc;

use axum::{
    http::{HeaderMap, HeaderValue, header},
    response::Response,
};
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};

use crate::Role;

/// The secrets that open a session at this moment, each with its role. The first one that fits decides.
pub type LoginSecrets = Arc<dyn Fn() -> Vec<(String, Role)> + Send + Sync>;

/// Who may open the console.
#[derive(Clone, Default)]
pub enum ConsoleAccess {
    /// Nobody: there is no console.
    #[default]
    Off,
    /// Everybody who reaches the port: only this machine does, or `admin.insecure` says so.
    Open,
    /// Callers that `admin.auth` lets in, and those who have logged in with one of these secrets. There are none where requests are
    /// signed.
    Login(LoginSecrets),
}

/// How long a login lasts.
pub(super) const SESSION_SECONDS: i64 = 12 * 3_600;
/// How the names of the sessions' cookies begin.
const SESSION: &str = "queuebox-session";

/// A login. Its cookie is `ENDS_AT.SLOT.SEAL`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Session {
    /// In seconds since 1970.
    pub ends_at: i64,
    pub slot: u16,
}

/// Who looks at a page.
#[derive(Debug, Clone)]
pub(super) struct Visitor {
    /// For the log of changes.
    pub name: String,
    /// Goes into each form.
    pub form_token: String,
    /// The login that Log out ends.
    pub session: Option<Session>,
    pub role: Role,
}

impl Visitor {
    pub fn may_change(&self) -> bool {
        self.role == Role::Admin
    }
}

/// Browsers say where a request began. One that does not say it is no browser, and has the admin API.
pub(super) fn is_same_origin(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    match text(header::HeaderName::from_static("sec-fetch-site")) {
        Some(site) => site == "same-origin",
        None => {
            let origin = text(header::ORIGIN).and_then(|origin| Some(origin.split_once("://")?.1));
            origin.is_some() && origin == text(header::HOST)
        }
    }
}

fn seal(secret: &str, Session { ends_at, slot }: Session) -> Option<Hmac<Sha256>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).ok()?;
    mac.update(format!("queuebox console session {slot} until {ends_at}").as_bytes());
    Some(mac)
}

fn now() -> i64 {
    jiff::Timestamp::now().as_second()
}

/// The cookie of a new session, if `entered` is one of the secrets.
pub(super) fn open_session(entered: &str, secrets: &[(String, Role)]) -> Option<String> {
    let slot = queuebox_core::Uuid::new_v4().as_u128() as u16 % super::log_outs::SLOTS;
    let session = Session { ends_at: now() + SESSION_SECONDS, slot };
    let sealed = seal(entered, session)?.finalize().into_bytes();
    let is_known = |(secret, _): &(String, Role)| {
        !secret.is_empty() && seal(secret, session).is_some_and(|mac| mac.verify(&sealed).is_ok())
    };
    let hex = hex::encode(sealed);
    secrets.iter().any(is_known).then(|| format!("{}.{slot}.{hex}", session.ends_at))
}

/// Cookies ignore ports, so the consoles on one host need a name each.
fn session_cookie(request: &HeaderMap) -> String {
    let host = request.get(header::HOST).map(HeaderValue::as_bytes).unwrap_or_default();
    format!("{SESSION}-{}", hex::encode(&Sha256::digest(host)[..4]))
}

/// Returns the newest session of a request with its role, if one of the secrets has opened it and its time is not over.
pub(super) fn session_of(headers: &HeaderMap, secrets: &[(String, Role)]) -> Option<(Session, Role)> {
    let of_all_consoles = cookies(headers).filter(|(name, _)| name.starts_with(SESSION));
    of_all_consoles.filter_map(|(_, value)| verified(value, secrets)).max_by_key(|(session, _)| session.ends_at)
}

fn verified(cookie: &str, secrets: &[(String, Role)]) -> Option<(Session, Role)> {
    let (ends_at, rest) = cookie.split_once('.')?;
    let (slot, sealed) = rest.split_once('.')?;
    let session = Session { ends_at: ends_at.parse().ok().filter(|it| *it > now())?, slot: slot.parse().ok()? };
    let bytes = hex::decode(sealed).ok()?;
    let fits =
        |secret: &str| !secret.is_empty() && seal(secret, session).is_some_and(|mac| mac.verify_slice(&bytes).is_ok());
    secrets.iter().find(|(secret, _)| fits(secret)).map(|(_, role)| (session, *role))
}

pub(super) fn with_session(response: Response, request: &HeaderMap, session: Option<&str>) -> Response {
    let seconds = if session.is_some() { SESSION_SECONDS } else { 0 };
    with_cookie(response, &session_cookie(request), session.unwrap_or_default(), seconds)
}

pub(super) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    cookies(headers).find_map(|(found, value)| (found == name).then_some(value))
}

/// Other programs on the same host may have left cookies with any bytes.
fn cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    let all = headers.get_all(header::COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    all.filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='))
}

pub(super) fn with_cookie(mut response: Response, name: &str, value: &str, seconds: i64) -> Response {
    let text = format!("{name}={value}; Path=/console; Max-Age={seconds}; HttpOnly; SameSite=Strict");
    if let Ok(value) = HeaderValue::from_str(&text) {
        response.headers_mut().append(header::SET_COOKIE, value);
    }
    response
}
