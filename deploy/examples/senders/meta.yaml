# Facebook, Instagram and WhatsApp. Choose a verify token, and enter it together with the URL.
# A notification is one message. For one message per entry, set http.splitPath to $.entry,
# aggregateIdPath to $.id and a fixed topic, and remove eventTypePath.
# URL: https://hooks.example.com/inbox/meta
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: meta}
spec:
  relayRef: {name: meta}
  topic: "meta.{{ eventType }}"
  eventTypePath: $.object
  aggregateIdPath: $.entry[0].id
  aggregateIdPrefix: "meta:"
  http:
    path: /meta
    auth:
      meta:
        secretFrom: {env: META_APP_SECRET}
        verifyTokenFrom: {env: META_VERIFY_TOKEN}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: meta}
spec:
  http:
    url: http://127.0.0.1:8099/meta
    signing: {like: meta, secretFrom: {env: META_APP_SECRET}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: meta}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["meta.**", "meta."]   # with and without a type
      destinations: [meta]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
