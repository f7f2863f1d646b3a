//! The methods of the port that are the same for all stores.

/// Implements [`MessageHistory`](queuebox_core::ports::MessageHistory) for a [`HistoryStore`](super::HistoryStore).
/// The braces hold the methods whose SQL differs: `expand`, `discard`, and `search` or `newest`.
///
/// It is a macro because this crate defines neither the trait nor the stores.
#[macro_export]
macro_rules! impl_message_history {
    ($store:ty { $($own_methods:tt)* }) => {
        const _: () = {
            use queuebox_core::{message, ports::{self, cleanup, history, undelivered, waiting}};

            type Outcome<T> = Result<T, queuebox_core::Fault>;
            type Id = queuebox_core::Uuid;

            #[async_trait::async_trait]
            impl ports::MessageHistory for $store {
                $($own_methods)*

                async fn page(
                    &self,
                    table: ports::Scope,
                    filter: &history::HistoryFilter,
                    direction: history::Direction,
                    after: Option<history::HistoryCursor>,
                    limit: u32,
                ) -> Outcome<Vec<history::HistoryRow>> {
                    $crate::history::page(self, table, filter, direction, after, limit).await
                }

                async fn select(&self, table: ports::Scope, select: &history::Select) -> Outcome<history::Selected> {
                    $crate::history::HistoryStore::select_ids(self, table, select).await
                }

                async fn first_dead_letters(&self, keys: &[&str]) -> Outcome<Vec<ports::outbox::DeadOfKey>> {
                    $crate::dead_keys::read(self, keys).await
                }

                async fn entry(&self, table: ports::Scope, id: Id, payload_max: u64) -> Outcome<Option<history::HistoryEntry>> {
                    $crate::history::entry(self, table, id, payload_max).await
                }

                async fn small_entries(&self, table: ports::Scope, ids: &[Id], payload_max: u64) -> Outcome<Vec<history::HistoryEntry>> {
                    $crate::history::small_entries(self, table, ids, payload_max).await
                }

                async fn requeue(&self, table: ports::Scope, ids: &[Id], states: &[message::State]) -> Outcome<Vec<Id>> {
                    $crate::history::requeue(self, table, ids, states).await
                }

                async fn set_destinations(&self, ids: &[Id], to: Option<&str>) -> Outcome<()> {
                    $crate::history::set_destinations(self, ids, to).await
                }

                async fn edit(&self, table: ports::Scope, id: Id, edit: history::Edit<'_>) -> Outcome<bool> {
                    $crate::history::edit(self, table, id, edit).await
                }

                async fn erase(&self, table: ports::Scope, ids: &[Id], caller: &str) -> Outcome<()> {
                    $crate::refresh::find_new_columns(self).await?;
                    $crate::erasure::erase(self, table, ids, caller).await
                }

                async fn cancel(&self, table: ports::Scope, ids: &[Id], caller: &str) -> Outcome<Vec<Id>> {
                    let cancelled = $crate::cancel::cancel(self, table, ids, caller).await?;
                    if !cancelled.is_empty() {
                        $crate::history::HistoryStore::notify_workers(self).await;
                    }
                    Ok(cancelled)
                }

                fn endpoints(&self) -> Outcome<Box<dyn ports::endpoints::Endpoints + '_>> {
                    Ok(Box::new($crate::endpoints::EndpointTables(self, <Self as $crate::portable::Portable>::DIALECT)))
                }

                async fn count_expired(&self, bound: u64) -> Outcome<Vec<history::ExpiredGroup>> {
                    $crate::finished::count_expired(self, bound).await
                }

                async fn count_failed(&self, table: ports::Scope, bound: u64) -> Outcome<Vec<(String, u64)>> {
                    $crate::finished::count_failed(self, table, bound).await
                }

                async fn waiting_rows(&self, query: waiting::WaitingQuery<'_>) -> Outcome<Vec<waiting::WaitingRow>> {
                    $crate::waiting::read(self, query).await
                }

                async fn undelivered(
                    &self,
                    table: ports::Scope,
                    filter: &undelivered::UndeliveredFilter,
                ) -> Outcome<Vec<undelivered::Undelivered>> {
                    $crate::undelivered::count(self, table, filter).await
                }

                fn cleanup(&self, target: cleanup::CleanupTarget) -> Box<dyn cleanup::Cleanup + '_> {
                    Box::new($crate::retention::Cleaner::new(self, target))
                }
            }
        };
    };
}
