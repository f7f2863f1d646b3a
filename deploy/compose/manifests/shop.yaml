# What QueueBox does: messages of the database shop go to the service receiver, and webhooks come in.
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata:
  name: shop
spec:
  database:
    postgres:
      host: postgres
      port: 5432
      database: shop
      username: shop
      passwordFrom: {env: SHOP_DB_PASSWORD}
  routes:
    - topics: ["order.**"]
      destinations: [warehouse]
  admin:
    enabled: true
    auth: {bearer: {tokenFrom: {env: SHOP_CONSOLE_TOKEN}}}
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata:
  name: warehouse
spec:
  http:
    url: http://receiver:8099/events
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata:
  name: payments
spec:
  relayRef: {name: shop}
  topic: order.paid
  idempotencyKeyPath: $.id
  aggregateIdPath: $.order
  http:
    path: /payments
    auth: {none: {}}   # everyone who reaches the port can send messages
