use serde_json::json;

use super::*;

fn read(status: serde_json::Value) -> WorkerStatus {
    serde_json::from_value(status).unwrap()
}

#[test]
fn status_of_a_later_release_is_read() {
    let status = read(json!({
        "readiness": "Resting",
        "weather": "fine",
        "causes": [{"kind": "MoonPhase", "message": "Full moon", "components": ["outbox-poller"], "extra": 1}],
        "sources": [{"name": "in", "state": "Draining"}],
        "destinations": [{"name": "out", "state": "Draining", "breaker": "Ajar"}],
    }));
    assert_eq!((status.causes[0].kind, status.causes[0].message.as_str()), (CauseKind::Unknown, "Full moon"));
    assert_eq!((status.readiness, status.sources[0].state), (Readiness::Unknown, SourceState::Unknown));
    let destination = &status.destinations[0];
    assert_eq!((destination.state, destination.breaker), (DestinationState::Unknown, Breaker::Unknown));
}
