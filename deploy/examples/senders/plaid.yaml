# Plaid. Its header Plaid-Verification covers the original bytes and time, so it is not passed on.
# URL: https://hooks.example.com/inbox/plaid?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: plaid}
spec:
  relayRef: {name: plaid}
  topic: "plaid.{{ eventType }}"
  idempotencyKeyFrom: None                      # different changes have the same body
  eventTypePath: $.webhook_type
  aggregateIdPath: $.item_id
  aggregateIdPrefix: "plaid:"
  storedHeaders: []
  http:
    path: /plaid
    successStatus: 200
    auth: {queryToken: {tokenFrom: {env: PLAID_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: plaid}
spec:
  http:
    url: http://127.0.0.1:8099/plaid
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: plaid}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["plaid.**", "plaid."]   # with and without a type
      destinations: [plaid]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
