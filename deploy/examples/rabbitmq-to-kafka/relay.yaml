# One database and its routes.
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata:
  name: bridge
spec:
  database:
    sqlite:                         # in a container, put the file on a volume, or use a database server
      path: queuebox.db
  routes:
    - topics: ["orders"]
      destinations: [orders-topic]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
