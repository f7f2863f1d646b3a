# Shopify, with the client secret of your app. For a webhook that you add in the settings of a
# store, the secret is the one shown there.
# Shopify Events has the same headers without X-: set idempotencyKeyHeader to Shopify-Webhook-Id,
# and eventTypeHeader to Shopify-Topic.
# URL: https://hooks.example.com/inbox/shopify
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: shopify}
spec:
  relayRef: {name: shopify}
  topic: "shopify.{{ eventType }}"
  aggregateIdPath: $.id
  aggregateIdPrefix: "shopify:"
  http:
    path: /shopify
    eventTypeHeader: X-Shopify-Topic
    auth: {shopify: {secretFrom: {env: SHOPIFY_SECRET}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: shopify}
spec:
  http:
    url: http://127.0.0.1:8099/shopify
    signing: {like: shopify, secretFrom: {env: SHOPIFY_SECRET}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: shopify}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["shopify.**", "shopify."]   # with and without a type
      destinations: [shopify]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
