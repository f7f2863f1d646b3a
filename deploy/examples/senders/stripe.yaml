# Stripe, with the signing secret of the endpoint, which begins with whsec_.
# URL: https://hooks.example.com/inbox/stripe
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: stripe}
spec:
  relayRef: {name: stripe}
  topic: "stripe.{{ eventType }}"
  eventTypePath: $.type
  aggregateIdPath: [$.data.object.customer, $.data.object.id]
  aggregateIdPrefix: "stripe:"
  http:
    path: /stripe
    auth: {stripe: {secretFrom: {env: STRIPE_WEBHOOK_SECRET}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: stripe}
spec:
  http:
    url: http://127.0.0.1:8099/stripe
    signing: {like: stripe, secretFrom: {env: STRIPE_WEBHOOK_SECRET}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: stripe}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["stripe.**", "stripe."]   # with and without a type
      destinations: [stripe]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
