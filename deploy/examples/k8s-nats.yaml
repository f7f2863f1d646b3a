# Outbox to a subject of NATS JetStream, and a stream into the inbox. The streams exist already: QueueBox makes none.
#   kubectl create secret generic nats --from-literal=token=…
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop-nats}
spec:
  database:
    postgres:
      host: shop-db.data.svc
      database: shop_nats
      username: queuebox
      passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
  routes:
    - topics: ["**"]
      destinations: [events]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: events}
spec:
  nats:
    servers: nats://nats.broker.svc:4222
    tokenFrom: {secretKeyRef: {name: nats, key: token}}
    subject: "shop.{{ topic }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: returns}
spec:
  relayRef: {name: shop-nats}
  consumption: pull
  idempotencyKeyPath: $.eventId
  nats:
    servers: nats://nats.broker.svc:4222
    tokenFrom: {secretKeyRef: {name: nats, key: token}}
    stream: RETURNS
    durable: shop
