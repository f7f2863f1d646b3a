//! Tokens against those of boto3 for the same inputs. Nothing connects to the hosts that they name.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime},
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use queuebox_aws::{Credentials, database_token, kafka_token};
use queuebox_testkit::{AWS_REGION, CANARY, aws};
use serde_json::json;

/// The address and each parameter, whose order does not matter.
fn parts(token: &str) -> BTreeSet<&str> {
    token.split(['?', '&']).collect()
}

#[tokio::test]
async fn tokens_are_those_of_boto3() {
    let aws = aws().await;
    let (time, date) = (SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000), "20270115T080000Z");
    for (session, port, user) in [(None, 5432, "relay"), (Some("a+b/c=="), 3306, "Jo Müller&co+1@shop")] {
        let credentials = Credentials::new("test", CANARY, session.map(str::to_owned), None, "test");
        let keys = json!(["test", CANARY, session]);

        let asked = json!({ "keys": keys, "date": date, "host": "db.example", "port": port, "user": user });
        let theirs = aws.boto3("test", "database_token", asked).await;
        let ours = database_token(credentials.clone(), AWS_REGION, ("db.example", port), user, time).unwrap();
        assert_eq!(parts(&ours), parts(theirs.as_str().unwrap()));

        let theirs = aws.boto3("test", "kafka_url", json!({ "keys": keys, "date": date })).await;
        let ours = URL_SAFE_NO_PAD.decode(kafka_token(credentials, AWS_REGION, time).unwrap()).unwrap();
        let (ours, _) = str::from_utf8(&ours).unwrap().split_once("&User-Agent=queuebox").unwrap();
        assert_eq!(parts(ours), parts(theirs.as_str().unwrap()));
    }
}
