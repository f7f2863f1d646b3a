# Webhooks from others. QueueBox verifies each one, stores it once, and passes it on.
apiVersion: queuebox.io/v1alpha1
kind: Relay                         # one database and its routes
metadata: {name: shop}
spec:
  database:
    sqlite: {path: shop.db}
  routes:
    - topics: ["**"]                # all topics; "order.**" would take only order.paid and the like
      destinations: [receiver]
  retention:                        # otherwise finished messages stay in the tables forever
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Source                        # where messages come from; QueueBox has examples for other senders
metadata: {name: stripe}
spec:
  relayRef: {name: shop}
  topic: "stripe.{{ eventType }}"   # such as stripe.invoice.paid
  eventTypePath: $.type
  aggregateIdPath: [$.data.object.customer, $.data.object.id]  # keeps each customer's events in order
  http:
    path: /stripe                   # POST /inbox/stripe on port 8080
    auth: {stripe: {secretFrom: {env: STRIPE_WEBHOOK_SECRET}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination                   # where messages go
metadata: {name: receiver}
spec:
  http:
    url: "http://127.0.0.1:8099/events"
    # Your handler can verify each request with Stripe's library.
    signing: {like: stripe, secretFrom: {env: STRIPE_WEBHOOK_SECRET}}
