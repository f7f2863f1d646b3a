# PayPal's REST webhooks. Their signature covers the original bytes. For a handler that checks it,
# set payloadFormat: Bytes, idempotencyKeyFrom: Digest and a fixed topic, and remove the paths.
# URL: https://hooks.example.com/inbox/paypal?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: paypal}
spec:
  relayRef: {name: paypal}
  topic: "paypal.{{ eventType }}"
  idempotencyKeyPath: $.id
  eventTypePath: $.event_type
  aggregateIdPath: $.resource.id
  aggregateIdPrefix: "paypal:"
  http:
    path: /paypal
    auth: {queryToken: {tokenFrom: {env: PAYPAL_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: paypal}
spec:
  http:
    url: http://127.0.0.1:8099/paypal
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: paypal}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["paypal.**", "paypal."]   # with and without a type
      destinations: [paypal]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
