//! What each response of SQS costs a message.

use futures::future::join_all;
use queuebox_aws::{AwsDestination, DestinationConfig, Target};
use queuebox_conformance::destination::{HANG, delivery};
use queuebox_core::{Class, ports::Destination, settings::aws::DestinationSettings};
use queuebox_testkit::{Answer, Recorder};
use serde_json::{Value, json};

use crate::service;

/// A destination whose batches get this response.
async fn scripted(respond: impl Fn(&[Value]) -> Answer + Send + Sync + 'static) -> (Recorder, AwsDestination) {
    let sqs = Recorder::start().await;
    sqs.answer_with(move |request| match request.json()["Entries"].as_array() {
        Some(entries) => respond(entries),
        // The smallest policy allows only sending.
        None => error(403, "AccessDenied"),
    });
    let destination = AwsDestination::new(DestinationConfig {
        service: service(sqs.url()),
        target: Target::Queue(sqs.url_for("/1/orders.fifo")),
        headers: Vec::new(),
        omitted_headers: Default::default(),
        settings: DestinationSettings { message_attributes: None, timeout: HANG },
    });
    (sqs, destination)
}

fn error(status: u16, code: &str) -> Answer {
    let message = "the reason\nx-amz-security-token:canary-7731";
    Answer::status(status)
        .body(json!({ "__type": format!("com.amazonaws.sqs#{code}"), "message": message }).to_string())
}

fn accepted(entries: &[Value]) -> Vec<Value> {
    entries.iter().map(|entry| json!({ "Id": entry["Id"], "MessageId": "m", "MD5OfMessageBody": "" })).collect()
}

async fn classes(destination: &AwsDestination, count: usize) -> Vec<Option<Class>> {
    destination.probe().await.unwrap();
    let outcomes = join_all((0..count).map(|n| destination.publish(delivery(n)))).await;
    outcomes.into_iter().map(|outcome| outcome.err().map(|fault| fault.class)).collect()
}

#[tokio::test]
async fn throttling_expired_credentials_and_outages_cost_no_attempt() {
    for (status, code, class) in [
        (400, "RequestThrottled", Class::NotConnected),
        (400, "ThrottlingException", Class::NotConnected),
        (400, "KmsThrottled", Class::NotConnected),
        (400, "ExpiredTokenException", Class::NotConnected),
        (403, "SignatureDoesNotMatch", Class::NotConnected),
        (400, "AccessDeniedException", Class::NotConnected),
        (400, "KmsDisabled", Class::NotConnected),
        (400, "QueueDoesNotExist", Class::NotConnected),
        (404, "InvalidAddress", Class::NotConnected),
        (503, "ServiceUnavailable", Class::Ambiguous),
        (500, "InternalFailure", Class::Ambiguous),
        (400, "Unheard", Class::Transient),
        (400, "InvalidParameterValue", Class::Transient),
        (400, "InvalidMessageContents", Class::Refused),
    ] {
        let (_sqs, destination) = scripted(move |_| error(status, code)).await;
        let fault = destination.publish(delivery(0)).await.unwrap_err();
        assert_eq!(fault.class, class, "{fault}");
        assert_eq!(fault.is_outage, matches!(class, Class::Transient | Class::Ambiguous), "{fault}");
        assert!(fault.detail.starts_with("SQS queue \"orders.fifo\""), "{fault}");
        assert!(fault.detail.ends_with(&format!("({code})")), "{fault}");
        assert!(fault.whole().ends_with(&format!("the reason ({code})")), "{fault}");
    }
}

#[tokio::test]
async fn each_entry_of_a_batch_has_its_own_outcome() {
    let (sqs, destination) = scripted(|entries| {
        let failed = |n: usize, code, sender| json!({ "Id": entries[n]["Id"], "Code": code, "SenderFault": sender });
        let failed = [
            failed(3, "InternalError", false),
            failed(1, "InvalidMessageContents", true),
            failed(2, "Throttled", true),
        ];
        Answer::status(200).body(json!({ "Successful": accepted(&entries[..1]), "Failed": failed }).to_string())
    })
    .await;
    let failed = [Class::Refused, Class::NotConnected, Class::Ambiguous, Class::Ambiguous].map(Some);
    assert_eq!(classes(&destination, 5).await, [&[None], &failed[..]].concat());
    assert_eq!(sqs.count(), 2, "the probe and one batch");
    assert!(destination.examine().await.unwrap().unwrap().contains("sqs:GetQueueAttributes is denied"));
}

#[tokio::test]
async fn a_message_that_fails_its_whole_batch_fails_alone() {
    let (_sqs, destination) = scripted(|entries| {
        if entries.iter().any(|entry| entry["MessageGroupId"] == "key-1") {
            return error(400, "InvalidMessageContents");
        }
        Answer::status(200).body(json!({ "Successful": accepted(entries) }).to_string())
    })
    .await;
    assert_eq!(classes(&destination, 3).await, [None, Some(Class::Refused), None]);
}

#[tokio::test]
async fn the_attempt_after_an_unknown_outcome_has_the_same_deduplication_id() {
    let (sqs, destination) = scripted(|_| error(500, "InternalFailure")).await;
    let mut message = delivery(0);
    for round in [(0, 0), (1, 1), (1, 2)] {
        (message.attempt, message.scheduled_at) = round;
        assert!(destination.publish(message.clone()).await.unwrap_err().is_outage);
    }
    assert_eq!(sqs.count(), 4, "a passing error needs no further probe");
    let ids = sqs.requests().into_iter().map(|request| request.json()["Entries"][0]["MessageDeduplicationId"].clone());
    assert_eq!(ids.filter(Value::is_string).collect::<Vec<_>>(), vec![format!("{}.0", message.id); 3]);
}

#[tokio::test]
async fn an_invalid_parameter_refuses_a_message_only_for_its_content() {
    for (reason, class) in [
        ("One or more parameters are invalid. Reason: Message must be shorter than 1024 bytes.", Class::Refused),
        ("Message (user) attribute 'a' must contain a non-empty value of type 'String'.", Class::Refused),
        (
            "Value for parameter MessageGroupId is invalid. Reason: It is not valid for this queue type.",
            Class::Transient,
        ),
    ] {
        let (_sqs, destination) = scripted(move |entries| {
            let failed =
                json!({ "Id": entries[0]["Id"], "Code": "InvalidParameterValue", "SenderFault": true, "Message": reason });
            Answer::status(200).body(json!({ "Successful": [], "Failed": [failed] }).to_string())
        })
        .await;
        assert_eq!(classes(&destination, 1).await, [Some(class)], "{reason}");
    }
}
