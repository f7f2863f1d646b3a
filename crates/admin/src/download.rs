//! Sends an export over HTTP, for the admin API and the console. No client may take an incomplete one for complete.
//!
//! The status is sent only after the first lines are read, so most failures have a status and a text. A later failure
//! ends the file with a line that says so, and then breaks the response off.

use axum::{
    body::Body,
    http::header,
    response::{IntoResponse, Response},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use crate::replay::{Caller, Export, Line, RequestError};

/// Bytes of an export that are read before the status is sent.
const HELD_BACK: usize = 2 << 20;

pub(crate) async fn download(export: Export, caller: &Caller) -> Result<Response, RequestError> {
    let allows_incomplete = export.request.allow_incomplete;
    let text_of = move |line: Result<Line, RequestError>| match line? {
        Line { id, lack: Some(lack), .. } if !allows_incomplete => Err(RequestError::Incomplete { id, lack }),
        Line { text, .. } => Ok(text),
    };
    let lines = export.lines(caller).map(text_of).inspect_err(|error| tracing::warn!(%error, "export failed"));
    let mut lines = lines.fuse().boxed();
    let (mut first, mut bytes) = (Vec::new(), 0);
    while bytes < HELD_BACK
        && let Some(text) = lines.try_next().await?
    {
        bytes += text.len();
        first.push(Ok(text));
    }
    let rest = lines.flat_map(|line| match line {
        Ok(text) => stream::iter([Ok(text)]).left_stream(),
        Err(error) => stream::iter([Ok(last_line(&error))]).chain(stream::once(break_off(error))).right_stream(),
    });
    let time = jiff::Timestamp::now().strftime("%Y-%m-%d-%H%M%S");
    let file = format!("messages-{time}{}.jsonl", if allows_incomplete { "-incomplete" } else { "" });
    let headers = [
        (header::CONTENT_TYPE, "application/x-ndjson".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{file}\"")),
    ];
    Ok((headers, Body::from_stream(stream::iter(first).chain(rest))).into_response())
}

/// Some clients keep what they have received, and some proxies end a broken response as if it were whole.
fn last_line(error: &RequestError) -> String {
    format!("{}\n", json!({ "error": format!("This export is incomplete. {error}") }))
}

/// Yields first, because the server would drop the lines that it has not written yet.
async fn break_off(error: RequestError) -> Result<String, RequestError> {
    tokio::task::yield_now().await;
    Err(error)
}
