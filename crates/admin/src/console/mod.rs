//! The console: pages on the management port that show what QueueBox does, and repair what went wrong (contract 12.7).
//!
//! ```text
//!   /console               ── overview ────── causes, snapshots of the worker
//!   /console/messages…     ── messages ────── history: search, one message with its path
//!   /console/dead-letters… ── dead_letters ── replay: groups, dry run, replay, discard
//!   /console/ticked        ── ticked ──────── replay: the same for the ticked rows of a list
//!   /console/endpoint      ── endpoint ────── endpoints: one of them, with its delivery log
//!   /console/cancel        ── cancel ──────── replay: dry run, cancel
//!   /console/erase         ── erase ───────── erase: preview, erase
//!   /console/live          ── live ────────── tail
//! ```
//!
//! Invariants:
//! - Every rule is that of the admin API and the command line: pages only show what `causes`, `replay` and `tail` say.
//! - A form that confirms a preview takes only the messages that the preview has shown, on whichever worker it arrives.
//! - A page costs the same whatever the size of the tables, unless the user asks for a key or for all messages.
//! - A page that has not read all rows says so, never says that there are none, and offers to read them all.
//! - Pages read without JavaScript; nothing is loaded from elsewhere, and no text of a message is ever markup.

mod access;
mod attempts;
mod binary;
mod cancel;
mod confirmation;
mod consequences;
mod dead_letters;
mod deliveries;
mod edit;
mod endpoint;
mod endpoints;
mod erase;
mod export;
mod filters;
mod format;
mod groups;
mod guard;
mod handlers;
mod list;
mod live;
mod log_outs;
mod login;
mod lookup;
mod message;
mod messages;
mod once;
mod overview;
mod page;
mod pause;
mod rates;
mod repair;
mod retrying;
mod sources;
mod tabs;
mod ticked;
mod verdict;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::{
    Router, middleware,
    response::Redirect,
    routing::{get, post},
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use queuebox_core::ports::MessageHistory;
use queuebox_pages::{files, protect};

pub use self::access::{ConsoleAccess, LoginSecrets};
use self::page::{HOME, Problem};
pub use self::{log_outs::LogOuts, rates::Rates};
use crate::{
    ManagementParts,
    audience::Audience,
    budget::{Budget, in_turn},
    database_check::DatabaseCheck,
};

/// The form of the login is small.
const FORM_BYTES_MAX: usize = 64 * 1024;

/// What the pages share.
struct Console {
    parts: Arc<ManagementParts>,
    /// The rows with their whole errors, for a change that writes an error back.
    stored: Arc<dyn MessageHistory>,
    database: Arc<DatabaseCheck>,
    access: ConsoleAccess,
}

impl Console {
    fn has_endpoints(&self) -> bool {
        self.parts.relay.destinations.iter().any(|destination| destination.endpoints().is_some())
    }

    fn audience(&self) -> Audience {
        Audience::with_login(&self.parts.relay)
    }

    /// Whether delivered messages stay in the outbox.
    fn keeps_sent(&self) -> bool {
        self.parts.relay.outbox.on_sent != queuebox_core::settings::OnSent::Delete
    }

    fn shows_payloads(&self) -> bool {
        self.audience().sees_payloads()
    }
}

/// Fields of a form or a query.
type Pairs = Vec<(String, String)>;

/// Removes the blanks around pasted values, and the fields that are empty then.
fn filled(pairs: &Pairs) -> Pairs {
    let trimmed = pairs.iter().map(|(name, value)| (name.clone(), value.trim().to_owned()));
    trimmed.filter(|(_, value)| !value.is_empty()).collect()
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// `a=1&b=2`.
fn query(pairs: &Pairs) -> String {
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| format!("{name}={}", encoded(value))).collect();
    pairs.join("&")
}

/// The routes of the console.
pub(crate) fn router(
    parts: Arc<ManagementParts>,
    stored: Arc<dyn MessageHistory>,
    database: Arc<DatabaseCheck>,
    budget: Budget,
) -> Router {
    let turns = middleware::from_fn_with_state(budget, in_turn);
    let access = parts.console.clone();
    let console = Arc::new(Console { parts, stored, database, access });
    let confirmed = Router::new()
        .route("/console/dead-letters/{verb}", get(repair::preview).post(repair::act))
        .route("/console/ticked", get(ticked::preview).post(ticked::act))
        .route("/console/cancel", get(cancel::preview).post(cancel::act))
        .route("/console/erase", get(erase::preview).post(erase::act))
        .route_layer(turns.clone())
        .route("/console/messages/{table}/{id}/give-up", get(retrying::confirm).post(retrying::give_up))
        .route_layer(middleware::from_fn_with_state(once::Confirmations::default(), once::only_once));
    let changes = confirmed
        .route(
            "/console/messages/{table}/{id}/correct",
            get(edit::correction_form)
                .post(edit::correct)
                .layer(axum::extract::DefaultBodyLimit::max(edit::FORM_BYTES_MAX)),
        )
        .route("/console/messages/{table}/{id}/try-now", post(retrying::try_now))
        .route("/console/dead-letters/{verb}/done", get(repair::result))
        .route("/console/destinations/{name}/{verb}", post(pause::act))
        .route("/console/endpoint", post(endpoint::try_now))
        .route_layer(middleware::from_fn(guard::for_admins));
    let pages = changes
        .route(HOME, get(overview::show))
        .route("/console/messages", get(messages::show).route_layer(turns.clone()))
        .route("/console/messages/{table}/{id}", get(message::show))
        .route("/console/dead-letters", get(dead_letters::show).route_layer(turns.clone()))
        .route(export::PATH, get(export::matching).post(export::shown).route_layer(turns.clone()))
        .route("/console/endpoint", get(endpoint::show).route_layer(turns.clone()))
        .route("/console/live", get(live::show))
        .route("/console/live/events", get(live::events))
        .route("/console/logout", post(login::log_out))
        .route("/console/{*path}", get(|| async { Problem::not_found("There is no such page.") }))
        .layer(axum::extract::DefaultBodyLimit::max(confirmation::FORM_BYTES_MAX))
        .layer(middleware::from_fn_with_state(console.clone(), guard::guard));
    pages
        .merge(files())
        .route("/console/login", get(|| async { Redirect::to(HOME) }).post(login::log_in))
        .route("/", get(|| async { Redirect::temporary(HOME) }))
        .layer(axum::extract::DefaultBodyLimit::max(FORM_BYTES_MAX))
        .layer(middleware::map_response(protect))
        .with_state(console)
}

/// What the console shows before the worker has reached its database: `waits_for` says why it waits.
pub(crate) fn starting(waits_for: impl Fn() -> Option<String> + Clone + Send + Sync + 'static) -> Router {
    let page = get(move || async move { page::starting(waits_for()) });
    Router::new().route("/", page.clone()).route(HOME, page).merge(files()).layer(middleware::map_response(protect))
}
