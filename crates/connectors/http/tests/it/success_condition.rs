//! `timeout` limits the receiver, and not the worker's own evaluation of `successWhen`.

use std::{future::pending, sync::Arc, time::Duration};

use async_trait::async_trait;
use queuebox_http::{HttpDestination, destination::SuccessCondition};
use tokio::io::AsyncWriteExt;

use crate::peer::{Receiver, answer, destination, listen, publish, read_request};

const TIMEOUT: Duration = Duration::from_secs(1);

/// Waits as if all threads for expressions were busy.
#[derive(Debug)]
struct HeldUp;

#[async_trait]
impl SuccessCondition for HeldUp {
    async fn holds(&self, _: &http::response::Parts, _: &[u8]) -> Result<bool, String> {
        tokio::time::sleep(TIMEOUT * 2).await;
        Ok(true)
    }
}

fn with_condition(url: &str) -> HttpDestination {
    destination(url, |config| {
        config.settings.timeout = TIMEOUT;
        config.success_when = Some(Arc::new(HeldUp));
    })
}

#[tokio::test]
async fn a_condition_that_is_held_up_fails_no_delivery() {
    let receiver = Receiver::start(vec![answer(200, &[], "{}")]).await;
    publish(&with_condition(&receiver.url())).await.unwrap();
}

#[tokio::test]
async fn a_response_that_does_not_end_is_not_judged() {
    let address = listen(|mut stream| async move {
        read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{").await.unwrap();
        pending::<()>().await;
    })
    .await;
    let fault = publish(&with_condition(&format!("http://{address}/"))).await.unwrap_err();
    assert!(fault.detail.contains("the response did not end"), "{fault}");
}

#[derive(Debug)]
struct IsEmptyObject;

#[async_trait]
impl SuccessCondition for IsEmptyObject {
    async fn holds(&self, _: &http::response::Parts, body: &[u8]) -> Result<bool, String> {
        Ok(body == b"{}")
    }
}

#[tokio::test]
async fn a_condition_sees_neither_a_byte_order_mark_nor_compression() {
    let receiver = Receiver::start(vec![answer(200, &[], "\u{feff}{}")]).await;
    publish(&destination(&receiver.url(), |config| config.success_when = Some(Arc::new(IsEmptyObject)))).await.unwrap();
    assert_eq!(receiver.seen()[0].header("Accept-Encoding"), Some("identity"));
}
