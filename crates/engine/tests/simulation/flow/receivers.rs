//! Models of HTTP receivers.

use std::{collections::HashMap, sync::Mutex, time::Duration};

use async_trait::async_trait;
use queuebox_core::{
    Class, Fault, FaultCode, Signal, Uuid,
    ports::{Delivery, Destination},
};
use tokio::time::{Instant, sleep};

use super::SECOND;
use crate::database::Row;

pub const TIMEOUT: Duration = Duration::from_secs(30);
const QUICK: Duration = Duration::from_millis(10);

/// The response time, and the result.
pub type Reply = (Duration, Result<(), Fault>);
pub const OK: Reply = (QUICK, Ok(()));
pub const HANG: Reply = (Duration::MAX, Ok(()));

pub fn status(status: u16) -> Reply {
    let fault = Fault::new(Class::Transient, FaultCode::Http(status), format!("status {status}"));
    let fault = fault.judged_by_status(status, true);
    (QUICK, Err(if status == 429 { fault.after(SECOND) } else { fault }))
}

pub fn failing_for_broken(failure: Reply) -> impl FnMut(&Request) -> Reply {
    move |request| if request.tenant.starts_with("broken") { failure.clone() } else { OK }
}

/// Accepts so many requests in each second.
pub fn rate_limited(limit: u32, success: Reply, refusal: Reply) -> impl FnMut(&Request) -> Reply {
    let mut used = HashMap::<u64, u32>::new();
    move |request| {
        let used = used.entry((request.at + Duration::from_millis(300)).as_secs()).or_default();
        *used += 1;
        if *used <= limit { success.clone() } else { refusal.clone() }
    }
}

/// Accepts `burst` requests at once, and `per_second` in the long run.
pub fn token_bucket(per_second: u32, burst: u32, success: Reply, refusal: Reply) -> impl FnMut(&Request) -> Reply {
    let (interval, mut full_at) = (SECOND / per_second, Duration::ZERO);
    move |request| {
        if full_at > request.at + interval * (burst - 1) {
            return refusal.clone();
        }
        full_at = full_at.max(request.at) + interval;
        success.clone()
    }
}

/// Queues requests for its threads, and also works on those whose sender has given up.
pub fn threads(count: usize, work: Duration) -> impl FnMut(&Request) -> Reply {
    let mut free_at = vec![Duration::ZERO; count];
    move |request| {
        let thread = free_at.iter_mut().min().unwrap();
        *thread = request.at.max(*thread) + work;
        (*thread - request.at, Ok(()))
    }
}

#[derive(Clone)]
pub struct Request {
    pub id: Uuid,
    pub tenant: String,
    /// Since the first request.
    pub at: Duration,
}

struct Expected {
    tenant: String,
    inserted_at: Instant,
    delivered_after: Option<Duration>,
}

#[derive(Default)]
struct Log {
    began: Option<Instant>,
    requests: Vec<Request>,
    messages: HashMap<Uuid, Expected>,
}

type Model = Box<dyn FnMut(&Request) -> Reply + Send>;

pub struct Receiver {
    model: Mutex<Model>,
    log: Mutex<Log>,
}

impl Receiver {
    pub fn new(model: impl FnMut(&Request) -> Reply + Send + 'static) -> Self {
        Self { model: Mutex::new(Box::new(model)), log: Mutex::default() }
    }

    pub fn reply_always(&self, reply: Reply) {
        self.reply_with(move |_| reply.clone());
    }

    pub fn reply_with(&self, model: impl FnMut(&Request) -> Reply + Send + 'static) {
        *self.model.lock().unwrap() = Box::new(model);
    }

    pub fn expect(&self, rows: &[Row]) {
        let expected =
            |row: &Row| Expected { tenant: row.topic.clone(), inserted_at: Instant::now(), delivered_after: None };
        self.log.lock().unwrap().messages.extend(rows.iter().map(|row| (row.id, expected(row))));
    }

    /// The requests since the last call.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.log.lock().unwrap().requests)
    }

    /// The longest time from an insert to its delivery, or until now.
    pub fn longest_wait(&self, tenant: &str) -> Duration {
        let log = self.log.lock().unwrap();
        let messages = log.messages.values().filter(|message| message.tenant == tenant);
        messages.map(|message| message.delivered_after.unwrap_or(message.inserted_at.elapsed())).max().unwrap()
    }
}

#[async_trait]
impl Destination for Receiver {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        let at = self.log.lock().unwrap().began.get_or_insert_with(Instant::now).elapsed();
        let request = Request { id: delivery.id, tenant: delivery.topic, at };
        let (takes, result) = self.model.lock().unwrap()(&request);
        self.log.lock().unwrap().requests.push(request);
        sleep(takes.min(TIMEOUT)).await;
        if takes >= TIMEOUT {
            return Err(Fault::ambiguous(FaultCode::Timeout, "no response").with_signal(Signal::TimedOut));
        }
        result?;
        if let Some(message) = self.log.lock().unwrap().messages.get_mut(&delivery.id) {
            message.delivered_after = Some(message.inserted_at.elapsed());
        }
        Ok(())
    }

    fn part_of(&self, delivery: &Delivery) -> Option<String> {
        Some(delivery.topic.clone())
    }

    async fn probe(&self) -> Result<(), Fault> {
        Ok(())
    }
}
