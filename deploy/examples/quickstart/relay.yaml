# One database and its routes.
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata:
  name: shop
spec:
  database:
    sqlite:                         # in a container, put the file on a volume, or use a database server
      path: queuebox.db
  routes:
    - topics: ["order.**"]
      destinations: [warehouse]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
