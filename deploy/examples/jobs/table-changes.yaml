# Changes of a table. Triggers write a message for each insert, update and delete, and QueueBox delivers it.
apiVersion: queuebox.io/v1alpha1
kind: Relay                         # one database and its routes
metadata: {name: shop}
spec:
  database:
    sqlite: {path: shop.db}
  routes:
    - topics: ["**"]                # all topics; "orders.*" would take only those of the table orders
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
