use std::{future::Future, pin::Pin};

use crate::{BoxError, HandlerResult, Message, Tx};

/// Lets a handler return any error that converts into a boxed one, such as that of `anyhow::Result`.
///
/// [`run`](crate::InboxWorker::run) itself takes only [`HandlerResult`], so that a closure need not name its error.
///
/// ```no_run
/// # #[cfg(feature = "sqlx-postgres")]
/// # async fn work(pool: sqlx::PgPool) -> Result<(), queuebox_inbox::InvalidOption> {
/// use queuebox_inbox::{InboxWorker, Message, PgTx, box_errors};
///
/// async fn handle(message: Message, mut tx: PgTx) -> sqlx::Result<()> {
///     sqlx::query("INSERT INTO events (payload) VALUES ($1)").bind(message.payload).execute(&mut *tx).await?;
///     Ok(())
/// }
///
/// InboxWorker::new(pool, "orders").run(box_errors(handle), tokio::signal::ctrl_c()).await
/// # }
/// ```
pub fn box_errors<T, F, E>(handler: impl Fn(Message, Tx<T>) -> F) -> impl Fn(Message, Tx<T>) -> Handling
where
    F: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    move |message, tx| {
        let handling = handler(message, tx);
        Box::pin(async move { handling.await.map_err(Into::into) })
    }
}

type Handling = Pin<Box<dyn Future<Output = HandlerResult> + Send>>;
