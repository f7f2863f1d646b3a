# On GKE: an outbox in Cloud SQL to Pub/Sub and Cloud Run, and a subscription into the inbox, all without a password.
# docs/guide/google-cloud.md shows how to set up the service account `shop`.
#   kubectl create configmap shop-db --from-file=server-ca.pem
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shop}
spec:
  pod: {serviceAccountName: shop}
  database:
    postgres:
      host: shop-db.example
      database: shop
      username: queuebox@my-project.iam
      googleIam: true
      tls:
        mode: VerifyCAOnly
        caFrom: {configMapKeyRef: {name: shop-db, key: server-ca.pem}}
  routes:
    - topics: ["order.**"]
      destinations: [orders]
    - topics: ["invoice.**"]
      destinations: [invoices]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: orders}
spec:
  pubsub:
    topic: projects/my-project/topics/orders
    region: europe-west1
  batch: {}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: invoices}
spec:
  http:
    url: https://invoices.example/events    # the URL of your Cloud Run service
    auth: {google: {}}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: returns}
spec:
  relayRef: {name: shop}
  consumption: pull
  idempotencyKeyPath: []
  pubsub:
    subscription: projects/my-project/subscriptions/returns
