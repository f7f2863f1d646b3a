# Rows of the outbox in PostgreSQL, to an HTTP receiver with a signature that it can check (Standard Webhooks).
#   kubectl create secret generic shop-db --from-literal=password=…
#   kubectl create secret generic warehouse --from-literal=signing=whsec_…
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop}
spec:
  database:
    postgres:
      host: shop-db.data.svc
      database: shop
      username: relay
      passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
  routes:
    - topics: ["order.**"]
      destinations: [warehouse]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
  # With one more pod in a rollout, four workers take up to 30 connections to the database.
  autoscaling: {minReplicas: 1, maxReplicas: 4, targetPending: 5000, targetOldestAge: 30s}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: warehouse}
spec:
  limits: {maxInFlight: 64}
  http:
    url: https://warehouse.example/events
    timeout: 10s
    signing: {standardWebhooks: {secretFrom: {secretKeyRef: {name: warehouse, key: signing}}}}
