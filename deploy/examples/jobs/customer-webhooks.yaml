# Webhooks to your customers. Each message goes, signed, to the endpoints of its tenant, which are rows of a table.
apiVersion: queuebox.io/v1alpha1
kind: Relay                         # one database and its routes
metadata: {name: shop}
spec:
  database:
    sqlite: {path: shop.db}
  routes:
    - topics: ["**"]                # all topics; "order.**" would take only order.paid and the like
      destinations: [customers]
  retention:                        # otherwise finished messages stay in the tables forever
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination                   # where messages go
metadata: {name: customers}
spec:
  http:
    endpointsFrom:
      table: webhook_endpoints
      tenant: "{{ headers.tenant }}"
