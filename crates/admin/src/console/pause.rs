//! Pauses a destination, or lets it go on, by [`crate::pause`].

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Form,
    extract::{Path, State},
    response::Redirect,
};
use maud::{Markup, html};
use queuebox_api::checked;
use queuebox_engine::outbox::DestinationState;

use super::{
    Console, Pairs,
    access::Visitor,
    guard::check_form,
    page::{HOME, Problem},
};
use crate::{pause::set_paused, replay::Caller};

/// Workers look for pauses twice a second. The next page shall show what was done.
const SEEN_WITHIN: Duration = Duration::from_secs(2);

/// `POST /console/destinations/{name}/{pause,resume}`.
pub(super) async fn act(
    State(console): State<Arc<Console>>,
    Extension(visitor): Extension<Visitor>,
    Path((name, verb)): Path<(String, String)>,
    Form(pairs): Form<Pairs>,
) -> Result<Redirect, Problem> {
    let token = pairs.iter().find(|(name, _)| name == "token").map(|(_, token)| token.as_str());
    check_form(&visitor, token)?;
    let is_paused = match verb.as_str() {
        "pause" => true,
        "resume" => false,
        _ => return Err(Problem::not_found("There is no such page.")),
    };
    let parts = &console.parts;
    set_paused(parts.pauses.as_ref(), &parts.relay, &name, is_paused, &Caller(visitor.name)).await?;
    let is_seen = || {
        let state = (parts.state)();
        let seen = state.dispatcher.destinations.iter().find(|seen| seen.name == name);
        seen.is_none_or(|seen| seen.pause.is_some() == is_paused)
    };
    let waiting = async {
        while !is_seen() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let _ = tokio::time::timeout(SEEN_WITHIN, waiting).await;
    Ok(Redirect::to(HOME))
}

/// What can be done with a destination now. A pause of its manifest is ended there.
pub(super) fn button(visitor: &Visitor, destination: &checked::Destination, seen: Option<&DestinationState>) -> Markup {
    let is_paused = seen.is_some_and(|seen| seen.pause.is_some());
    let (verb, word) = if is_paused { ("resume", "Resume") } else { ("pause", "Pause") };
    html! {
        @if visitor.may_change() && (is_paused || !destination.settings.paused) {
            form method="post" action={ "/console/destinations/" (destination.name) "/" (verb) } {
                input type="hidden" name="token" value=(visitor.form_token);
                button.small type="submit" aria-label={ (word) " " (destination.name) } { (word) }
            }
        }
    }
}
