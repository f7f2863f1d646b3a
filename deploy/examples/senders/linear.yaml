# Linear, with the signing secret of the webhook. QueueBox does not check the time in the body.
# URL: https://hooks.example.com/inbox/linear
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: linear}
spec:
  relayRef: {name: linear}
  topic: "linear.{{ eventType }}"
  eventTypePath: $.type
  aggregateIdPath: $.data.id
  aggregateIdPrefix: "linear:"
  trustIdempotencyKey: true                     # a repeat may have another webhookTimestamp
  http:
    path: /linear
    idempotencyKeyHeader: Linear-Delivery
    successStatus: 200
    auth:
      hmac:
        secretFrom: {env: LINEAR_SECRET}
        headerName: Linear-Signature
        signaturePrefix: ""
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: linear}
spec:
  # Linear's SDK refuses a time that is older than a minute, so each attempt gets a new one.
  transform: {expression: '$merge([$, {"webhookTimestamp": $millis()}])'}
  http:
    url: http://127.0.0.1:8099/linear
    signing:
      hmac:
        secretFrom: {env: LINEAR_SECRET}
        headerName: Linear-Signature
        signaturePrefix: ""
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: linear}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["linear.**", "linear."]   # with and without a type
      destinations: [linear]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
