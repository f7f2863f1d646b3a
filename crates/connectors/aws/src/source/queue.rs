//! The requests of a source.

use std::time::Duration;

use aws_sdk_sqs::{
    Client,
    types::{
        BatchResultErrorEntry, ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry, Message,
        MessageSystemAttributeName, QueueAttributeName,
    },
};
use tokio::{sync::OnceCell, time::sleep};

use crate::{
    config::{SourceConfig, Target},
    fault::{Error, Kind, request},
};

/// Longest wait for a response, in addition to the time for which SQS waits for messages.
const RESPONSE_MAX: Duration = Duration::from_secs(15);

/// The pauses before a failed deletion is tried again.
const DELETE_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];

pub(super) struct Queue {
    pub config: SourceConfig,
    pub target: Target,
    client: OnceCell<Client>,
}

impl Queue {
    pub fn new(config: SourceConfig) -> Self {
        Self { target: Target::Queue(config.settings.queue_url.clone()), config, client: OnceCell::new() }
    }

    async fn client(&self) -> &Client {
        self.client.get_or_init(|| Box::pin(self.config.service.sqs())).await
    }

    pub async fn receive(&self, wait: Duration) -> Result<Vec<Message>, Error> {
        let receiving = (self.client().await.receive_message().queue_url(&self.config.settings.queue_url))
            .max_number_of_messages(10)
            .wait_time_seconds(seconds(wait))
            .visibility_timeout(seconds(self.config.settings.visibility_timeout))
            .message_attribute_names("All")
            .message_system_attribute_names(MessageSystemAttributeName::All);
        let response = request(&self.config.service.identity, wait + RESPONSE_MAX, Box::pin(receiving.send())).await?;
        Ok(response.messages.unwrap_or_default())
    }

    /// Tries again after a failure, because a message that stays in a FIFO queue holds its group for the visibility timeout.
    /// The SDK's retries would not cover the failure of a single entry.
    pub async fn delete(&self, mut messages: Vec<&Message>) -> Result<(), Error> {
        for pause in DELETE_PAUSES {
            if self.try_delete(&mut messages).await.is_ok() {
                return Ok(());
            }
            sleep(pause).await;
        }
        self.try_delete(&mut messages).await
    }

    /// Leaves in `messages` those that may not be deleted.
    async fn try_delete(&self, messages: &mut Vec<&Message>) -> Result<(), Error> {
        if messages.is_empty() {
            return Ok(());
        }
        let entries = messages.iter().enumerate().filter_map(|(id, message)| {
            let entry = DeleteMessageBatchRequestEntry::builder().id(id.to_string());
            entry.set_receipt_handle(message.receipt_handle.clone()).build().ok()
        });
        let entries = Some(entries.collect());
        let deleting =
            self.client().await.delete_message_batch().queue_url(&self.config.settings.queue_url).set_entries(entries);
        let response = request(&self.config.service.identity, RESPONSE_MAX, Box::pin(deleting.send())).await?;
        let failed = response.failed().iter().filter_map(|entry| messages.get(entry.id().parse::<usize>().ok()?));
        *messages = failed.copied().collect();
        first_failure(response.failed())
    }

    /// Hides the messages for `time` from now.
    pub async fn hide(&self, messages: &[&Message], time: Duration) -> Result<(), Error> {
        let entries = messages.iter().enumerate().filter_map(|(id, message)| {
            let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id(id.to_string());
            entry.set_receipt_handle(message.receipt_handle.clone()).visibility_timeout(seconds(time)).build().ok()
        });
        let entries = Some(entries.collect());
        let hiding = self.client().await.change_message_visibility_batch().queue_url(&self.config.settings.queue_url);
        let hiding = Box::pin(hiding.set_entries(entries).send());
        first_failure(request(&self.config.service.identity, RESPONSE_MAX, hiding).await?.failed())
    }

    /// About how many messages can be received.
    pub async fn waiting(&self) -> Result<u64, Error> {
        let name = QueueAttributeName::ApproximateNumberOfMessages;
        let asking = self.client().await.get_queue_attributes().queue_url(&self.config.settings.queue_url);
        let asking = Box::pin(asking.attribute_names(name.clone()).send());
        let response = request(&self.config.service.identity, RESPONSE_MAX, asking).await?;
        let waiting = response.attributes().and_then(|attributes| attributes.get(&name)?.parse().ok());
        waiting.ok_or_else(|| Error::new(Kind::Unknown, "the response has no number of messages"))
    }
}

fn seconds(time: Duration) -> i32 {
    i32::try_from(time.as_secs()).unwrap_or(i32::MAX)
}

fn first_failure(failed: &[BatchResultErrorEntry]) -> Result<(), Error> {
    failed.first().map_or(Ok(()), |entry| Err(Error::of_code(entry.code(), entry.message(), Kind::Rejected)))
}
