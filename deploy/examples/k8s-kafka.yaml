# Outbox to a topic of Kafka, and a topic into the inbox.
#   kubectl create secret generic kafka --from-literal=password=…
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop-kafka}
spec:
  database:
    postgres:
      host: shop-db.data.svc
      database: shop_kafka
      username: queuebox
      passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
  routes:
    - topics: ["**"]
      destinations: [analytics]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: analytics}
spec:
  kafka:
    bootstrapServers: kafka.broker.svc:9092
    topic: "shop.{{ aggregateType }}"
    tls: {}
    sasl:
      mechanism: SCRAM-SHA-512
      username: queuebox
      passwordFrom: {secretKeyRef: {name: kafka, key: password}}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: payments}
spec:
  relayRef: {name: shop-kafka}
  consumption: pull
  idempotencyKeyPath: $.paymentId
  kafka:
    bootstrapServers: kafka.broker.svc:9092
    groupId: shop
    topics: [payments]
    tls: {}
    sasl:
      mechanism: SCRAM-SHA-512
      username: queuebox
      passwordFrom: {secretKeyRef: {name: kafka, key: password}}
