# Webhooks of Stripe and GitHub into the inbox. Stripe's are handled by the application's own worker (pull), GitHub's are pushed on.
# deploy/ingress and deploy/gateway put TLS in front.
#   kubectl create secret generic webhooks --from-literal=stripe=whsec_… --from-literal=github=…
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: hooks}
spec:
  # One worker takes the webhooks while the other is evicted.
  replicas: 2
  database:
    postgres:
      host: shop-db.data.svc
      database: hooks
      username: queuebox
      passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
      tls: {mode: VerifyFull, caFrom: {configMapKeyRef: {name: shop-db-ca, key: ca.crt}}}
  routes:
    - topics: ["github.**"]
      destinations: [ci]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: stripe}
spec:
  relayRef: {name: hooks}
  consumption: pull
  idempotencyKeyPath: $.id
  aggregateIdPath: $.data.object.customer
  http:
    path: /stripe
    auth: {stripe: {secretFrom: {secretKeyRef: {name: webhooks, key: stripe}}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: github}
spec:
  relayRef: {name: hooks}
  topic: "github.{{ eventType }}"
  http:
    path: /github
    idempotencyKeyHeader: X-GitHub-Delivery
    eventTypeHeader: X-GitHub-Event
    auth: {github: {secretFrom: {secretKeyRef: {name: webhooks, key: github}}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: ci}
spec:
  http: {url: "http://ci.build.svc/hooks"}
