# Paddle Billing, with the secret key of the notification destination.
# URL: https://hooks.example.com/inbox/paddle
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: paddle}
spec:
  relayRef: {name: paddle}
  topic: "paddle.{{ eventType }}"
  eventTypePath: $.event_type
  aggregateIdPath: [$.data.customer_id, $.data.id]
  aggregateIdPrefix: "paddle:"
  http:
    path: /paddle
    auth: {paddle: {secretFrom: {env: PADDLE_SECRET_KEY}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: paddle}
spec:
  http:
    url: http://127.0.0.1:8099/paddle
    signing: {like: paddle, secretFrom: {env: PADDLE_SECRET_KEY}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: paddle}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["paddle.**", "paddle."]   # with and without a type
      destinations: [paddle]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
