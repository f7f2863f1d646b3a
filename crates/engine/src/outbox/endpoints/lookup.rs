//! Lets many messages share one statement on the table of endpoints.
//!
//! A caller adds its value to a list and waits for its turn. The caller whose turn it is looks up the whole list. So each
//! result is from a statement that began after it was asked for.

use std::{sync::Arc, time::Duration};

use foldhash::HashMap;
use parking_lot::Mutex;
use queuebox_core::{
    Class, Fault,
    ports::endpoints::{By, Endpoint, LIST_MAX},
};
use tokio::{sync::oneshot, time::Instant};

use super::Directory;

/// A failed lookup is reported for this long. While a message waits for one, it is repeated sooner.
const REPORTED_FOR: Duration = Duration::from_secs(15);

/// The rows that have exactly one value, in the order of their ids.
pub type Found = Arc<Vec<Arc<Endpoint>>>;

type Question = (String, oneshot::Sender<Result<Found, Fault>>);

#[derive(Default)]
pub struct Lookup {
    waiting: Mutex<Vec<Question>>,
    turn: tokio::sync::Mutex<()>,
}

impl Directory {
    pub(super) async fn look_up(&self, by: By, value: &str) -> Result<Found, Fault> {
        let lookup = if by == By::Id { &self.by_id } else { &self.by_tenant };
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

    /// A value that the column cannot hold fails its statement, which is halved until that value is alone.
    async fn answer(&self, by: By, questions: Vec<Question>) {
        let mut parts = vec![questions];
        while let Some(mut questions) = parts.pop() {
            let mut values: Vec<&str> = questions.iter().map(|(value, _)| value.as_str()).collect();
            values.sort_unstable();
            values.dedup();
            let found = if values.len() <= LIST_MAX { Some(self.find(by, &values).await) } else { None };
            let is_divided = |found: &Result<_, Fault>| {
                values.len() > 1 && found.as_ref().is_err_and(|it| it.class == Class::Refused)
            };
            let Some(found) = found.filter(|found| !is_divided(found)) else {
                parts.extend([questions.split_off(questions.len() / 2), questions]);
                continue;
            };
            for (value, sender) in questions {
                let _ = sender
                    .send(found.as_ref().map(|it| it.get(&value).cloned().unwrap_or_default()).map_err(Fault::clone));
            }
        }
    }

    /// Runs one statement. The map compares values byte by byte, whatever the collation of their column is.
    pub(super) async fn find(&self, by: By, values: &[&str]) -> Result<HashMap<String, Found>, Fault> {
        let began = Instant::now();
        let rows = self.store.endpoints()?.find(&self.settings.table, by, values).await;
        let problem = rows.as_ref().err().filter(|fault| fault.class != Class::Refused);
        *self.problem.lock() = problem.map(|fault| (self.unreadable(fault).detail, Instant::now()));
        let mut rows = rows?;
        rows.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        let (mut found, mut cache) = (HashMap::<String, Found>::default(), self.cache.lock());
        for endpoint in rows.into_iter().map(Arc::new) {
            cache.insert(endpoint.id.clone(), (endpoint.clone(), began));
            Arc::make_mut(found.entry(by.of(&endpoint).to_owned()).or_default()).push(endpoint);
        }
        Ok(found)
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.problem.lock().as_ref().filter(|(_, at)| at.elapsed() < REPORTED_FOR).map(|(why, _)| why.clone())
    }
}
