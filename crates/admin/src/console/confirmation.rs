//! What the forms share that confirm a preview, and the pages that follow them.

use std::fmt::Display;

use maud::{Markup, html};

use super::{Pairs, once, query, repair::value};
use crate::replay::Differences;

/// The most messages that a form lists one by one. Many proxies refuse a request of more than 1 MiB.
pub(super) const LISTED_MAX: usize = 50_000;
/// The size of a form with that many.
pub(super) const FORM_BYTES_MAX: usize = 1 << 20;

/// The parameters of [`result_pairs`].
pub(super) const RESULT_NAMES: [&str; 3] = ["notShown", "changedOrGone", "filters"];

/// Binds a form to the messages that its page shows.
pub(super) fn field(preview: &impl Display) -> Markup {
    html! {
        input type="hidden" name="confirm" value=(preview.to_string());
        input type="hidden" name=(once::FIELD) value=(queuebox_core::Uuid::new_v4());
    }
}

/// The query of the preview that has led to this form.
pub(super) fn filters(form: &Pairs) -> String {
    let is_filter =
        |(name, _): &&(String, String)| !["token", "confirm", "sample", once::FIELD].contains(&name.as_str());
    query(&form.iter().filter(is_filter).cloned().collect())
}

/// The parameters from which the page after `form` shows its [`notes`].
pub(super) fn result_pairs(differences: Differences, form: &Pairs) -> Pairs {
    let values = [differences.not_shown.to_string(), differences.changed_or_gone.to_string(), filters(form)];
    RESULT_NAMES.map(str::to_owned).into_iter().zip(values).collect()
}

/// The heading of a result. A form that is sent twice may reach two workers, of which the second finds nothing left.
pub(super) fn heading(done: u64, participle: &str, result: &Pairs) -> Markup {
    let were_all_gone = done == 0 && value(result, "changedOrGone").is_some_and(|it| it != "0");
    html! {
        @if were_all_gone {
            h1 { "Nothing was left to do" }
            p { "If you have confirmed this twice, the messages were " (participle) " the first time." }
        } @else { h1 { (super::format::count(done, "message")) " " (participle) } }
    }
}

/// Says what has happened between the preview at `path` and its confirmation.
pub(super) fn notes(path: &str, result: &Pairs) -> Markup {
    let [not_shown, changed_or_gone, filters] = RESULT_NAMES.map(|name| value(result, name).unwrap_or_default());
    let differences = Differences {
        not_shown: not_shown.parse().unwrap_or_default(),
        changed_or_gone: changed_or_gone.parse().unwrap_or_default(),
    };
    html! {
        @for sentence in differences.sentences() { p.note { (sentence) } }
        @if differences.not_shown > 0 { p { a href={ (path) "?" (filters) } { "Show what matches now" } } }
    }
}
