# Xero, with the webhook key. Its "intent to receive" has no events, so nothing is stored.
# URL: https://hooks.example.com/inbox/xero
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: xero}
spec:
  relayRef: {name: xero}
  topic: "xero.{{ eventType }}"
  idempotencyKeyFrom: Digest                    # an event has a time, but no id
  eventTypePath: $.eventCategory
  aggregateIdPath: $.resourceId
  aggregateIdPrefix: "xero:"
  http:
    path: /xero
    splitPath: $.events
    successStatus: 200
    responseBody: Never
    auth:
      hmac:
        secretFrom: {env: XERO_SECRET}
        headerName: X-Xero-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: xero}
spec:
  http:
    url: http://127.0.0.1:8099/xero
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: xero}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["xero.**", "xero."]   # with and without a type
      destinations: [xero]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
