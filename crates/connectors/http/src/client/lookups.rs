//! Bounds the lookups of host names that strangers choose.
//!
//! The system's resolver blocks a thread, also after its caller has timed out. So all callers share the running lookup of
//! a name, and a name server that hangs takes one thread for each of its names.

use std::{collections::HashMap, io, net::SocketAddr, sync::Arc};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};

use super::address::Resolve;

/// Half of Tokio's blocking threads. The database and other destinations need some too.
const RUNNING_MAX: usize = 256;

type Answer = watch::Receiver<Option<Result<Vec<SocketAddr>, String>>>;

pub(crate) struct BoundedLookups {
    resolver: Arc<dyn Resolve>,
    places: Arc<Semaphore>,
    running: Arc<Mutex<HashMap<String, Answer>>>,
}

impl BoundedLookups {
    pub(crate) fn new(resolver: Arc<dyn Resolve>) -> Self {
        Self { resolver, places: Arc::new(Semaphore::new(RUNNING_MAX)), running: Arc::default() }
    }

    async fn join_or_begin(&self, host: &str, port: u16) -> io::Result<Answer> {
        let place = self.places.clone().acquire_owned().await.map_err(io::Error::other)?;
        let begin = || {
            let (sender, answer) = watch::channel(None);
            let (resolver, running, host) = (self.resolver.clone(), self.running.clone(), host.to_owned());
            tokio::spawn(async move {
                let found = resolver.resolve(&host, port).await.map_err(|error| error.to_string());
                running.lock().remove(&host);
                sender.send_replace(Some(found));
                drop(place);
            });
            answer
        };
        Ok(self.running.lock().entry(host.to_owned()).or_insert_with(begin).clone())
    }
}

#[async_trait]
impl Resolve for BoundedLookups {
    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let mut answer = self.join_or_begin(host, port).await?;
        let found = answer.wait_for(Option::is_some).await.map_err(io::Error::other)?.clone();
        let addresses = found.transpose().map_err(io::Error::other)?.unwrap_or_default();
        Ok(addresses.into_iter().map(|address| SocketAddr::new(address.ip(), port)).collect())
    }
}
