//! The statements about customers' endpoints that need no table of an application.

use queuebox_core::{
    Fault, Uuid,
    attempts::FailedAttempt,
    ports::endpoints::{
        FailingEndpoint, FailureTime,
        NoticeStage::{Announced, Closed, Due, Early},
        NoticeState,
    },
};

use super::{StoreHarness, World};

/// A worker that comes late changes nothing, and a new URL keeps the notices.
pub async fn the_notices_of_an_endpoint_change_only_from_the_expected_stage<H: StoreHarness>() {
    let w = World::<H>::start().await;
    let (tables, notice_id, names) = (w.store.endpoints().unwrap(), Uuid::new_v4(), ["east/1"]);
    let record = FailingEndpoint {
        destination: names[0].to_owned(),
        url_digest: "old".to_owned(),
        first_error: "HTTP 500".to_owned(),
        failing_for_us: 0,
        notice_id,
        disable_reason: None,
        is_announced: false,
    };
    tables.add_failing(&record).await.unwrap();
    assert_eq!(tables.notice_states(&names).await.unwrap(), [(notice_id, NoticeState::default())]);

    let attempt = FailedAttempt::new(1, 2, &Fault::transient("http_503", "it's 🙂".repeat(500)));
    tables.set_last_failure(&record, &attempt).await.unwrap();
    let earlier = FailingEndpoint { notice_id: Uuid::new_v4(), ..record.clone() };
    for (record, from, to) in [(&record, Early, Due), (&record, Early, Closed), (&earlier, Due, Announced)] {
        tables.advance_notice(record, from, to).await.unwrap();
    }
    let time = FailureTime { first_message: Some(notice_id), counted_until_us: Some(7), counted_us: 5 };
    tables.set_failure_time(&record, time).await.unwrap();
    assert_eq!(tables.failure_times(&names).await.unwrap(), [(notice_id, time)]);

    tables.restart_failing(&record, "new").await.unwrap();
    assert_eq!(
        tables.notice_states(&names).await.unwrap(),
        [(notice_id, NoticeState { stage: Due, last_failure: Some(attempt) })]
    );
    assert_eq!(tables.failure_times(&names).await.unwrap(), [(notice_id, FailureTime::default())]);
    assert_eq!(tables.failing_among(&names).await.unwrap()[0].url_digest, "new");
}
