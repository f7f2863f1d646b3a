//! The requests of a destination. SQS and SNS have the same ones under other names.

use std::{collections::HashMap, sync::Arc};

use aws_sdk_sqs::{error::BuildError, types::QueueAttributeName};

use super::message::{Message, STRING};
use crate::{
    config::{DestinationConfig, Target},
    fault::{Error, Kind, request},
};

pub(super) struct Client {
    config: Arc<DestinationConfig>,
    api: Api,
}

enum Api {
    Sqs(aws_sdk_sqs::Client, String),
    Sns(aws_sdk_sns::Client, String),
}

/// The outcomes of a batch, by the id of the entry.
type Outcomes = HashMap<String, Result<(), Error>>;

impl Client {
    pub async fn new(config: Arc<DestinationConfig>) -> Self {
        let api = match &config.target {
            Target::Queue(url) => Api::Sqs(config.service.sqs().await, url.clone()),
            Target::Topic(arn) => Api::Sns(config.service.sns().await, arn.clone()),
        };
        Self { config, api }
    }

    pub fn batch_bytes_max(&self) -> usize {
        self.config.target.batch_bytes_max()
    }

    /// Checks the way to the service, the credentials, and that the queue or topic exists. A policy need not allow the
    /// last: a denial proves the other two. Then there is a remark.
    pub async fn examine(&self) -> Result<Option<String>, Error> {
        let (identity, limit) = (&self.config.service.identity, self.config.settings.timeout);
        let (result, action) = match &self.api {
            Api::Sqs(client, url) => {
                let asking = client.get_queue_attributes().queue_url(url).attribute_names(QueueAttributeName::QueueArn);
                (request(identity, limit, Box::pin(asking.send())).await.map(drop), "sqs:GetQueueAttributes")
            }
            Api::Sns(client, arn) => {
                let asking = client.get_topic_attributes().topic_arn(arn);
                (request(identity, limit, Box::pin(asking.send())).await.map(drop), "sns:GetTopicAttributes")
            }
        };
        match result {
            Ok(()) => Ok(None),
            Err(error) if error.kind == Kind::Denied => {
                Ok(Some(format!("cannot check that {} exists, because {action} is denied", self.config.target)))
            }
            Err(error) => Err(error.without_messages()),
        }
    }

    /// One outcome for each message, in their order, or the failure of the whole request.
    pub async fn send(&self, messages: &[&Message]) -> Result<Vec<Result<(), Error>>, Error> {
        let mut outcomes = match &self.api {
            Api::Sqs(client, url) => self.send_to_queue(client, url, messages).await?,
            Api::Sns(client, arn) => self.send_to_topic(client, arn, messages).await?,
        };
        let unknown = || Err(Error::new(Kind::Unknown, "the response has no outcome for the message"));
        Ok((0..messages.len()).map(|id| outcomes.remove(&id.to_string()).unwrap_or_else(unknown)).collect())
    }

    async fn send_to_queue(
        &self,
        client: &aws_sdk_sqs::Client,
        url: &str,
        messages: &[&Message],
    ) -> Result<Outcomes, Error> {
        use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry};
        let mut batch = client.send_message_batch().queue_url(url);
        for (id, message) in messages.iter().enumerate() {
            let mut entry = SendMessageBatchRequestEntry::builder()
                .id(id.to_string())
                .message_body(&message.body)
                .set_message_group_id(message.group.clone())
                .set_message_deduplication_id(message.deduplication_id.clone());
            for (name, value) in &message.attributes {
                let value = MessageAttributeValue::builder().data_type(STRING).string_value(value).build();
                entry = entry.message_attributes(name, value.map_err(incomplete)?);
            }
            batch = batch.entries(entry.build().map_err(incomplete)?);
        }
        let response =
            request(&self.config.service.identity, self.config.settings.timeout, Box::pin(batch.send())).await?;
        let sent = response.successful().iter().map(|it| (it.id().to_owned(), Ok(())));
        let failed =
            response.failed().iter().map(|it| (it.id().to_owned(), failed(it.code(), it.message(), it.sender_fault())));
        Ok(sent.chain(failed).collect())
    }

    async fn send_to_topic(
        &self,
        client: &aws_sdk_sns::Client,
        arn: &str,
        messages: &[&Message],
    ) -> Result<Outcomes, Error> {
        use aws_sdk_sns::types::{MessageAttributeValue, PublishBatchRequestEntry};
        let mut batch = client.publish_batch().topic_arn(arn);
        for (id, message) in messages.iter().enumerate() {
            let mut entry = PublishBatchRequestEntry::builder()
                .id(id.to_string())
                .message(&message.body)
                .set_message_group_id(message.group.clone())
                .set_message_deduplication_id(message.deduplication_id.clone());
            for (name, value) in &message.attributes {
                let value = MessageAttributeValue::builder().data_type(STRING).string_value(value).build();
                entry = entry.message_attributes(name, value.map_err(incomplete)?);
            }
            batch = batch.publish_batch_request_entries(entry.build().map_err(incomplete)?);
        }
        let response =
            request(&self.config.service.identity, self.config.settings.timeout, Box::pin(batch.send())).await?;
        let sent = response.successful().iter().map(|it| (it.id().unwrap_or_default().to_owned(), Ok(())));
        let failed =
            response.failed().iter().map(|it| (it.id().to_owned(), failed(it.code(), it.message(), it.sender_fault())));
        Ok(sent.chain(failed).collect())
    }
}

fn failed(code: &str, message: Option<&str>, is_sender_fault: bool) -> Result<(), Error> {
    Err(Error::of_code(code, message, if is_sender_fault { Kind::Rejected } else { Kind::Failed }))
}

fn incomplete(error: BuildError) -> Error {
    Error::new(Kind::Rejected, error.to_string())
}
