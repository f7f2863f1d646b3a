//! An attribute expression that runs out of time or memory may have had a value, so no other origin replaces it.

use queuebox_core::{
    message::State,
    ports::{Admission, Received, source::Refusal},
};
use queuebox_engine::{
    expression::Expression,
    inbox::intake::{SourceConfig, SourceKind},
};

use crate::intake::{message, source, with, world};

const FIELDS: [&str; 3] = ["idempotencyKeyExpression", "aggregateIdExpression", "eventTypeExpression"];

/// The paths of the Source find a value for each attribute.
const SLOW: &str = r#"{"id":"path","key":"path","type":"path","slow":true}"#;

fn endless_if_slow(kind: SourceKind, field: &str) -> SourceConfig {
    with(source(kind), |config| {
        let origins = match field {
            "idempotencyKeyExpression" => &mut config.idempotency_key,
            "aggregateIdExpression" => &mut config.aggregate_id,
            _ => &mut config.event_type,
        };
        origins.expression = Some(Expression::compile("slow ? ($f := function(){$f()}; $f())").unwrap());
    })
}

#[tokio::test]
async fn a_slow_attribute_expression_refuses_its_webhook() {
    for field in FIELDS {
        let world = world(endless_if_slow(SourceKind::Http, field));
        let reason = format!("{field}: the expression took longer than 100ms of processor time");
        assert_eq!(world.admit(message(SLOW)).await, Admission::Refused { kind: Refusal::TimedOut, reason });
        assert!(world.inbox.rows().is_empty());
    }
}

#[tokio::test]
async fn a_slow_attribute_expression_makes_a_dead_letter_that_takes_no_key() {
    for field in FIELDS {
        let world = world(endless_if_slow(SourceKind::Kafka, field));
        let record = Received { position: Some("t/0/1".into()), ..message(SLOW) };
        world.admit(record.clone()).await;
        let dead = world.inbox.only_row();
        assert_eq!((dead.state, dead.row.payload), (State::Dead, SLOW.into()));
        let error = dead.last_error.unwrap();
        assert!(error.starts_with(&format!("rejected: {field}: the expression took longer")), "{error}");
        assert!(error.contains("have the message sent again"), "{error}");
        assert_eq!(world.admit(record).await, Admission::Duplicate);
        assert!(matches!(world.admit(message(r#"{"id":"path"}"#)).await, Admission::Stored(_)));
    }
}

/// No process fits into this limit.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_attribute_expression_that_lacks_memory_refuses_its_webhook() {
    let mut config = endless_if_slow(SourceKind::Http, "aggregateIdExpression");
    config.expression_bounds.memory = queuebox_engine::memory::MemoryLimit(1);
    let admission = world(config).admit(message(SLOW)).await;
    assert!(matches!(&admission, Admission::Refused { reason, .. } if reason.contains("memory")), "{admission:?}");
}
