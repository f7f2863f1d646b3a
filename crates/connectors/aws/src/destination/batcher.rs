//! Gathers the messages of many publish calls into batches, and gives each call the outcome of its own entry.
//!
//! Invariants:
//! - A batch has no two messages of one group, since an entry can fail while a later one succeeds.
//! - A message whose call has given up before its batch left is not sent.
//! - A message waits for others only while requests are on their way, so a lone one is not delayed.

use std::{
    collections::VecDeque,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::future::join_all;
use queuebox_connect::{NoSession, Session};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    time::{Instant, sleep, timeout_at},
};

use super::{client::Client, message::Message};
use crate::fault::{Error, Kind};

/// The limit of SQS and SNS.
const ENTRIES_MAX: usize = 10;

/// Requests on their way. Each needs a connection.
const REQUESTS_MAX: usize = 128;

/// How long a batch that is not full waits for more. AWS bills by request.
const LINGER: Duration = Duration::from_millis(1);

/// A way to the queue or topic, for as long as it works.
pub(super) struct Link {
    entries: mpsc::UnboundedSender<Entry>,
    lost: Arc<OnceLock<Error>>,
}

struct Entry {
    message: Message,
    /// Set by what comes first: the batch that sends the message, or the call that gives up.
    is_taken: Arc<AtomicBool>,
    outcome: oneshot::Sender<Result<(), Error>>,
}

impl Session for Link {
    fn is_usable(&self) -> bool {
        self.lost.get().is_none()
    }
}

impl Link {
    pub fn new(client: Client) -> Self {
        // The engine bounds the number of calls.
        let (entries, waiting) = mpsc::unbounded_channel();
        let lost = Arc::new(OnceLock::new());
        queuebox_supervisor::spawn("batches for AWS", || true, gather(waiting, Arc::new(client), lost.clone()));
        Self { entries, lost }
    }

    pub async fn send(&self, message: Message, deadline: Instant) -> Result<(), Error> {
        let ((outcome, known), is_taken) = (oneshot::channel(), Arc::new(AtomicBool::new(false)));
        self.entries.send(Entry { message, is_taken: is_taken.clone(), outcome }).map_err(|_| NoSession::Cancelled)?;
        if let Ok(Ok(outcome)) = timeout_at(deadline, known).await {
            return outcome;
        }
        let error = match is_taken.swap(true, SeqCst) {
            true => Error::new(Kind::Unknown, "no response within the timeout"),
            false => Error::new(Kind::Unreachable, "earlier requests got no response within the timeout"),
        };
        let _ = self.lost.set(error.clone());
        Err(error)
    }
}

/// Runs until the link is dropped.
async fn gather(mut entries: mpsc::UnboundedReceiver<Entry>, client: Arc<Client>, lost: Arc<OnceLock<Error>>) {
    let requests = Arc::new(Semaphore::new(REQUESTS_MAX));
    let mut waiting = VecDeque::new();
    loop {
        if waiting.is_empty() {
            let Some(entry) = entries.recv().await else { return };
            waiting.push_back(entry);
        }
        if waiting.len() + entries.len() < ENTRIES_MAX && requests.available_permits() < REQUESTS_MAX {
            sleep(LINGER).await;
        }
        let Ok(permit) = requests.clone().acquire_owned().await else { return };
        waiting.extend(std::iter::from_fn(|| entries.try_recv().ok()));
        if let Some(error) = lost.get() {
            for entry in waiting.drain(..) {
                let _ = entry.outcome.send(Err(error.clone().without_messages()));
            }
            continue;
        }
        let batch = next_batch(&mut waiting, client.batch_bytes_max());
        let (client, lost) = (client.clone(), lost.clone());
        tokio::spawn(async move {
            let outcomes = send(&client, &batch).await;
            drop(permit);
            for (entry, outcome) in batch.into_iter().zip(outcomes) {
                if let Some(error) = outcome.as_ref().err().filter(|error| error.is_of_connection()) {
                    let _ = lost.set(error.clone());
                }
                let _ = entry.outcome.send(outcome);
            }
        });
    }
}

/// Takes entries from the front, for as long as they fit into one request.
fn next_batch(waiting: &mut VecDeque<Entry>, bytes_max: usize) -> Vec<Entry> {
    let (mut batch, mut bytes) = (Vec::<Entry>::new(), 0);
    while batch.len() < ENTRIES_MAX
        && let Some(entry) = waiting.pop_front()
    {
        let Message { group, .. } = &entry.message;
        let shares_group = group.is_some() && batch.iter().any(|other| other.message.group == *group);
        if !batch.is_empty() && (shares_group || bytes + entry.message.bytes() > bytes_max) {
            waiting.push_front(entry);
            break;
        }
        if !entry.outcome.is_closed() && !entry.is_taken.swap(true, SeqCst) {
            bytes += entry.message.bytes();
            batch.push(entry);
        }
    }
    batch
}

async fn send(client: &Client, batch: &[Entry]) -> Vec<Result<(), Error>> {
    let messages: Vec<&Message> = batch.iter().map(|entry| &entry.message).collect();
    if messages.is_empty() {
        return Vec::new();
    }
    match Box::pin(client.send(&messages)).await {
        Ok(outcomes) => outcomes,
        // AWS does not say which message it was.
        Err(error) if error.may_blame_a_message() && messages.len() > 1 => {
            let alone = async |message| Box::pin(client.send(&[message])).await?.pop().unwrap_or(Err(error.clone()));
            join_all(batch.iter().map(|entry| alone(&entry.message)).collect::<Vec<_>>()).await
        }
        Err(error) => vec![Err(error); messages.len()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of entries in the batches for messages with these groups and sizes.
    fn batches(messages: &[(Option<&str>, usize)], given_up: usize) -> Vec<usize> {
        let (mut waiting, mut calls) = (VecDeque::new(), Vec::new());
        for (index, (group, bytes)) in messages.iter().enumerate() {
            let (body, group) = ("x".repeat(*bytes), group.map(str::to_owned));
            let message = Message { body, attributes: Vec::new(), group, deduplication_id: None };
            let (outcome, call) = oneshot::channel();
            waiting.push_back(Entry { message, is_taken: Arc::new(AtomicBool::new(index < given_up)), outcome });
            calls.push(call);
        }
        std::iter::from_fn(|| Some(next_batch(&mut waiting, 100).len()).filter(|entries| *entries > 0)).collect()
    }

    #[test]
    fn a_batch_keeps_to_the_limits_and_has_each_group_once() {
        assert_eq!(batches(&[(None, 1); 23], 0), [10, 10, 3]);
        assert_eq!(batches(&[(None, 50), (None, 50), (None, 1), (None, 100)], 0), [2, 1, 1]);
        assert_eq!(batches(&[(None, 1), (None, 400), (None, 1)], 0), [1, 1, 1]);
        assert_eq!(batches(&[(Some("a"), 1), (Some("b"), 1), (Some("a"), 1), (Some("c"), 1)], 0), [2, 2]);
    }

    #[test]
    fn a_message_that_was_given_up_is_not_sent() {
        assert_eq!(batches(&[(None, 1); 5], 2), [3]);
    }
}
