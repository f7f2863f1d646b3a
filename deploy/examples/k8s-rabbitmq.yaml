# Outbox to an exchange of RabbitMQ, and a queue into the inbox.
#   kubectl create secret generic rabbitmq --from-literal=password=…
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop-rabbitmq}
spec:
  database:
    postgres:
      host: shop-db.data.svc
      database: shop_rabbitmq
      username: queuebox
      passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
  routes:
    - topics: ["order.**"]
      destinations: [orders]
    - topics: ["stock.**"]
      destinations: [stock-service]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: orders}
spec:
  rabbitmq:
    url: amqp://rabbitmq.broker.svc:5672
    username: queuebox
    passwordFrom: {secretKeyRef: {name: rabbitmq, key: password}}
    exchange: orders
    routingKey: "{{ topic }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: stock}
spec:
  relayRef: {name: shop-rabbitmq}
  topic: stock.changed
  idempotencyKeyPath: $.eventId
  rabbitmq:
    url: amqp://rabbitmq.broker.svc:5672
    username: queuebox
    passwordFrom: {secretKeyRef: {name: rabbitmq, key: password}}
    queueName: stock-changes
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: stock-service}
spec:
  http: {url: "http://stock.shop.svc/events"}
