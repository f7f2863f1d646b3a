# An HTTPS subscription of Amazon SNS. The first message has the topic sns.SubscriptionConfirmation.
# QueueBox calls no URL from a request, so you or your handler must open its SubscribeURL.
# URL: https://hooks.example.com/inbox/sns?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: sns}
spec:
  relayRef: {name: sns}
  topic: "sns.{{ eventType }}"
  http:
    path: /sns
    idempotencyKeyHeader: x-amz-sns-message-id
    eventTypeHeader: x-amz-sns-message-type
    auth: {queryToken: {tokenFrom: {env: SNS_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: sns}
spec:
  http:
    url: http://127.0.0.1:8099/sns
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: sns}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["sns.**", "sns."]   # with and without a type
      destinations: [sns]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
