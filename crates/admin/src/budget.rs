//! The memory that the console and the admin API take together.
//!
//! A request holds one page of rows at a time, and stores bound the length of each row. So it is enough to limit the
//! requests that read rows at the same time.

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::{Request, State},
    http::{StatusCode, header::RETRY_AFTER},
    middleware::Next,
    response::{IntoResponse, Response},
};
use http_body_util::BodyExt as _;
use tokio::{
    sync::{Semaphore, oneshot},
    time::timeout,
};

use crate::answer::Failure;

/// A page takes up to about 20 MiB.
const REQUESTS_MAX: usize = 4;
/// A replay keeps its turn for long.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A client that reads its response slowly, or not at all, keeps its turn for no longer than this.
const SENDING_MAX: Duration = Duration::from_secs(20);

#[derive(Clone)]
pub(crate) struct Budget(Arc<Semaphore>);

impl Default for Budget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(REQUESTS_MAX)))
    }
}

/// Lets a request wait for its turn, which lasts until its response is sent.
pub(crate) async fn in_turn(State(budget): State<Budget>, request: Request, next: Next) -> Response {
    let Ok(Ok(turn)) = timeout(WAIT_MAX, budget.0.acquire_owned()).await else {
        let why = format!("This worker is busy with {REQUESTS_MAX} other lists, replays or exports. Try again later.");
        return ([(RETRY_AFTER, "10")], Failure::new(StatusCode::SERVICE_UNAVAILABLE, why)).into_response();
    };
    let response = next.run(request).await;
    // The channel closes when the body is dropped.
    let (sending, sent) = oneshot::channel::<()>();
    tokio::spawn(async move {
        let _ = timeout(SENDING_MAX, sent).await;
        drop(turn);
    });
    let keep_sending = move |error| {
        let _sending = &sending;
        error
    };
    response.map(|body| Body::new(body.map_err(keep_sending)))
}

#[cfg(test)]
mod tests {
    use axum::{Router, middleware::from_fn_with_state, routing::get};
    use tokio::time::Instant;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_until_an_earlier_response_is_sent() {
        let router = Router::new().route("/", get("rows")).route_layer(from_fn_with_state(Budget::default(), in_turn));
        let ask = async || router.clone().oneshot(Request::new(Body::empty())).await.unwrap();
        let mut unsent = Vec::new();
        for _ in 0..REQUESTS_MAX {
            unsent.push(ask().await);
        }
        assert!(unsent.iter().all(|response| response.status() == StatusCode::OK));
        let began = Instant::now();
        let (next, sent) = tokio::join!(ask(), unsent.remove(0).into_body().collect());
        assert_eq!((began.elapsed(), sent.unwrap().to_bytes()), (Duration::ZERO, "rows".into()));
        unsent.push(next);
        assert_eq!((ask().await.status(), began.elapsed()), (StatusCode::OK, SENDING_MAX));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_gets_no_turn_is_refused() {
        let endless = get(std::future::pending::<()>);
        let router = Router::new().route("/", endless).route_layer(from_fn_with_state(Budget::default(), in_turn));
        let requests = (0..=REQUESTS_MAX).map(|_| router.clone().oneshot(Request::new(Body::empty())));
        let (first_response, ..) = futures::future::select_all(requests).await;
        assert_eq!(first_response.unwrap().status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
