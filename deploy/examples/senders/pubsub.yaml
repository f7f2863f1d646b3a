# A push subscription of Google Cloud Pub/Sub. Use one Source per topic. The content of a message is
# in message.data, in Base64. With ordering keys, set aggregateIdPath to $.message.orderingKey.
# URL: https://hooks.example.com/inbox/pubsub?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: pubsub}
spec:
  relayRef: {name: pubsub}
  topic: pubsub
  idempotencyKeyPath: $.message.messageId
  trustIdempotencyKey: true                     # a repeat has another deliveryAttempt
  http:
    path: /pubsub
    auth: {queryToken: {tokenFrom: {env: PUBSUB_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: pubsub}
spec:
  http:
    url: http://127.0.0.1:8099/pubsub
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: pubsub}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes: [{topics: [pubsub], destinations: [pubsub]}]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
