//! Watches producers after a failure, and has them replaced if one of them is [stuck](crate::stuck).

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::{Duration, Instant},
};

use queuebox_core::ports::Destination as _;

use super::{KafkaDestination, producer::Producers};
use crate::{config::DestinationConfig, stuck::Suspicion};

const PAUSE: Duration = Duration::from_secs(5);
/// A producer whose requests time out closes its connection each time. This outlasts its longest pause before the next.
const CONNECTION_WAIT: Duration = Duration::from_secs(12);

/// Starts to watch, unless that is happening already. It ends when each of the producers has had a connection.
pub(super) fn start(producers: &Arc<Producers>, config: &DestinationConfig) {
    if !producers.is_watched.swap(true, Ordering::AcqRel) {
        tokio::spawn(watch(Arc::downgrade(producers), config.clone()));
    }
}

async fn watch(producers: Weak<Producers>, config: DestinationConfig) {
    let mut suspicion = Suspicion::default();
    tokio::time::sleep(PAUSE).await;
    loop {
        let Some(producers) = producers.upgrade() else { return };
        if !producers.one_finds_no_broker(config.settings.topic.fixed(), CONNECTION_WAIT).await {
            producers.is_watched.store(false, Ordering::Release);
            return;
        }
        let failed_at = Instant::now();
        let new = KafkaDestination::harmless(&config);
        let has_failed_alone = new.reached().await.is_ok();
        new.close().await;
        if suspicion.observe(has_failed_alone, failed_at) {
            tracing::warn!(
                servers = config.cluster.bootstrap_servers,
                "a Kafka producer does not find a cluster that new ones find; it will be replaced"
            );
            producers.link().give_up();
            return;
        }
    }
}
