# Events to your services. QueueBox delivers each row that your application inserts into the table outbox.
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
kind: Destination                   # where messages go
metadata: {name: receiver}
spec:
  http:
    url: "http://127.0.0.1:8099/events"
    permanentStatuses: [422]        # these make a dead letter at once, and other failures are retried
