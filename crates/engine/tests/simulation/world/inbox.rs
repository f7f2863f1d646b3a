//! A sender hands its messages to any worker, and repeats them until they are confirmed. Each must enter the outbox in its order.

use std::{collections::HashMap, sync::Arc, time::Duration};

use queuebox_core::{
    message::Consumption,
    ports::{Admission, Received},
    settings::IntakeSettings,
    template::{Template, Vocabulary},
};
use queuebox_engine::inbox::{
    forward::ForwardConfig,
    intake::{Origins, SourceConfig, SourceKind},
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use super::{Plan, Process, World};

pub fn forwarding(plan: &Plan) -> Option<ForwardConfig> {
    (plan.weather.received > 0).then(|| ForwardConfig {
        poll_interval: Duration::from_millis(100),
        may_rest: false,
        batch_size: plan.batch_size,
        max_crashes: plan.max_crashes,
        topics: HashMap::new(),
    })
}

pub fn source() -> SourceConfig {
    let header = |name: &str| Origins { header: Some(name.to_owned()), ..Origins::default() };
    SourceConfig {
        name: "in".to_owned(),
        sources_of_relay: Vec::new(),
        kind: SourceKind::Nats,
        settings: IntakeSettings {
            consumption: Consumption::Push,
            had_default_key_path: false,
            repeat_rule: queuebox_core::settings::RepeatRule::Key,
            idempotency_from_record_key: false,
            key_fallback: Default::default(),
            withholds_equal_bodies: false,
            key_from_digest: false,
            keeps_invalid_elements: false,
            keeps_refused: false,
            aggregate_id_prefix: String::new(),
            initial_delay: Duration::ZERO,
            body_mode: Default::default(),
            stored_headers: None,
            filter: Default::default(),
        },
        topic: Template::parse("a.received", Vocabulary::SourceTopic).unwrap(),
        idempotency_key: header("number"),
        aggregate_id: header("aggregate"),
        event_type: Origins::default(),
        split_path: None,
        published_at: None,
        transform: None,
        expression_bounds: Default::default(),
        store_within: Duration::from_secs(2),
        limits: Default::default(),
    }
}

pub async fn send(world: Arc<World>, processes: Arc<Mutex<Vec<Process>>>) {
    let mut rng = StdRng::seed_from_u64(world.plan.seed ^ 0x1b0c);
    let message = |number: u32| {
        let aggregate = format!("aggregate-{}", rng.random_range(0..world.plan.keys));
        let headers = vec![("number".to_owned(), number.to_string()), ("aggregate".to_owned(), aggregate)];
        Received { body: "{}".into(), headers, ..Received::default() }
    };
    let messages: Vec<Received> = (0..world.plan.weather.received).map(message).collect();
    for batch in messages.chunks(rng.random_range(1..=5)) {
        let mut open = batch.to_vec();
        while !open.is_empty() {
            let pause_ms = if rng.random_bool(0.3) { rng.random_range(0..2_000) } else { 0 };
            sleep(Duration::from_millis(pause_ms)).await;
            let intake = processes.lock().await.choose(&mut rng).unwrap().worker.intake(source());
            // A killed worker never responds.
            let mut admissions =
                timeout(Duration::from_secs(3), intake.admit(open.clone())).await.unwrap_or_default().into_iter();
            open.retain(|_| !matches!(admissions.next(), Some(Admission::Stored(_) | Admission::Duplicate)));
        }
    }
}

/// From the outbox on, received messages are judged like all others.
pub fn judge(world: &World) -> Vec<String> {
    let (tables, deleted) = (world.database.lock(), world.deleted.lock().unwrap());
    let (mut last, mut wrong) = (HashMap::new(), Vec::new());
    for number in (0..world.plan.weather.received).map(|number| number.to_string()) {
        let id = tables.inbox.iter().find(|it| it.row.idempotency_key == number).and_then(|it| it.forwarded_as);
        match tables.rows.values().chain(deleted.iter()).find(|row| Some(row.id) == id) {
            None => wrong.push(format!("LOST: received message {number} is not in the outbox")),
            Some(row) if last.insert(&row.key, row.sequence) > Some(row.sequence) => {
                wrong.push(format!("ORDER: received message {number} has overtaken one of {:?}", row.key));
            }
            Some(_) => {}
        }
    }
    wrong
}
