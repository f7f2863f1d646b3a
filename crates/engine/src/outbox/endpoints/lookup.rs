//! Lets many messages share one statement on the table of endpoints.
//!
//! A caller adds its value to a list and waits for its turn. The caller whose turn it is looks up the whole list. So each
//! result is from a statement that began after it was asked for.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use foldhash::HashMap;
use parking_lot::Mutex;
use queuebox_core::{
    Fault,
    ports::endpoints::{By, Endpoint, EndpointTable, LIST_MAX},
};
use tokio::{sync::oneshot, time::Instant};

use super::Directory;

/// The types and policies of the table are checked again after this time.
const DESCRIBED_FOR: Duration = Duration::from_secs(1);

/// The rows that have exactly one value, in the order of their ids.
pub type Found = Arc<Vec<Arc<Endpoint>>>;

type Results<'a> = HashMap<&'a str, Result<Found, Fault>>;
type Question = (String, oneshot::Sender<Result<Found, Fault>>);

#[derive(Default)]
pub struct Lookup {
    waiting: Mutex<Vec<Question>>,
    turn: tokio::sync::Mutex<()>,
    /// Whether any value has had a row since this worker started.
    has_found: AtomicBool,
}

impl Directory {
    fn lookup(&self, by: By) -> &Lookup {
        if by == By::Id { &self.by_id } else { &self.by_tenant }
    }

    /// Whether a wrong `table` or `tenant` in the manifest may be why a copy finds no endpoint. `rows` have the id of the copy,
    /// but another tenant. Once a lookup has found something, the application is taken to have deleted or moved the endpoint.
    pub(super) fn may_be_misconfigured(&self, rows: &[Arc<Endpoint>]) -> bool {
        let has_found = |by| self.lookup(by).has_found.load(Relaxed);
        let is_proven = has_found(By::Tenant) || (rows.is_empty() && has_found(By::Id));
        !is_proven
    }

    pub(super) async fn look_up(&self, by: By, value: &str) -> Result<Found, Fault> {
        let lookup = self.lookup(by);
        loop {
            let (sender, mut answer) = oneshot::channel();
            lookup.waiting.lock().push((value.to_owned(), sender));
            let answer = tokio::select! {
                biased;
                answer = &mut answer => answer.ok(),
                _turn = lookup.turn.lock() => {
                    // The other messages of the same read are about to ask.
                    tokio::task::yield_now().await;
                    let questions = std::mem::take(&mut *lookup.waiting.lock());
                    Box::pin(self.answer(by, questions)).await;
                    answer.try_recv().ok()
                }
            };
            // There is no answer if the caller that took the question was cancelled.
            if let Some(answer) = answer {
                return answer;
            }
        }
    }

    async fn answer(&self, by: By, questions: Vec<Question>) {
        let (values, senders): (Vec<String>, Vec<_>) = questions.into_iter().unzip();
        let results = self.find(by, values.iter().map(String::as_str).collect()).await;
        for (value, sender) in values.iter().zip(senders) {
            let _ = sender.send(results.as_ref().map_err(Fault::clone).and_then(|it| it[value.as_str()].clone()));
        }
    }

    /// Returns a result for each value, or `NotConnected` if the table cannot be read at all.
    pub(super) async fn find<'a>(&self, by: By, mut values: Vec<&'a str>) -> Result<Results<'a>, Fault> {
        values.sort_unstable();
        values.dedup();
        let results = self.find_by_halves(by, &values).await.map_err(|fault| {
            Fault::not_connected("endpoints", format!("cannot read the endpoints in {}: {fault}", self.settings.table))
        });
        self.reports.lock().table_was_read(results.as_ref().err());
        results
    }

    /// A bad value or row fails its statement. While a statement without values works, the list is halved until the bad one
    /// is alone.
    async fn find_by_halves<'a>(&self, by: By, values: &[&'a str]) -> Result<Results<'a>, Fault> {
        let (table, mut results) = (self.table().await?, Results::default());
        let mut parts: Vec<_> = if values.is_empty() { vec![values] } else { values.chunks(LIST_MAX).collect() };
        while let Some(part) = parts.pop() {
            if self.read(&table, by, part, &mut results).await.is_ok() {
                continue;
            }
            self.read(&table, by, &[], &mut results).await?;
            // A single value gets a second try, because a lost connection may have failed the first.
            if part.len() > 1 {
                parts.extend(part.chunks(part.len().div_ceil(2)));
            } else if let Err(fault) = self.read(&table, by, part, &mut results).await {
                results.extend(part.first().map(|value| (*value, Err(fault))));
            }
        }
        Ok(results)
    }

    /// Runs one statement. The map compares values byte by byte, whatever the collation of their column is.
    async fn read<'a>(
        &self,
        table: &EndpointTable,
        by: By,
        values: &[&'a str],
        results: &mut Results<'a>,
    ) -> Result<(), Fault> {
        let (began, key_type) = (Instant::now(), table.key_type(by));
        let keys: Vec<_> = values.iter().map(|value| key_type.normalize(value)).collect();
        let valid: Vec<&str> = keys.iter().filter_map(Option::as_deref).collect();
        let mut rows = self.store.endpoints()?.find(table, by, &valid).await?;
        self.lookup(by).has_found.fetch_or(!rows.is_empty(), Relaxed);
        rows.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        let (mut found, mut cache) = (HashMap::<String, Found>::default(), self.cache.lock());
        for endpoint in rows.into_iter().map(Arc::new) {
            cache.insert(endpoint.id.clone(), (endpoint.clone(), began));
            let key = key_type.normalize(by.of(&endpoint)).unwrap_or_default().into_owned();
            Arc::make_mut(found.entry(key).or_default()).push(endpoint);
        }
        for (value, key) in values.iter().zip(keys) {
            let rows = key.map(|key| found.get(&*key).cloned().unwrap_or_default());
            results.insert(value, rows.ok_or_else(|| Fault::refused("value", "it must be a UUID")));
        }
        Ok(())
    }

    pub(super) async fn table(&self) -> Result<EndpointTable, Fault> {
        let known = self.described.lock().clone().filter(|(_, at)| at.elapsed() < DESCRIBED_FOR);
        if let Some((table, _)) = known {
            return Ok(table);
        }
        let table =
            self.store.endpoints()?.describe(&self.settings.table, self.settings.headers_column.as_deref()).await?;
        *self.described.lock() = Some((table.clone(), Instant::now()));
        Ok(table)
    }

    /// Whether an endpoint belongs to the tenant of a message.
    pub(super) fn belongs_to(&self, endpoint: &Endpoint, tenant: &str) -> bool {
        if endpoint.tenant == tenant {
            return true;
        }
        let key_type = self.described.lock().as_ref().map(|(table, _)| table.tenant).unwrap_or_default();
        key_type.normalize(tenant).is_some_and(|tenant| key_type.normalize(&endpoint.tenant) == Some(tenant))
    }
}
