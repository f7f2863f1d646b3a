# Mollie's webhookUrl of a payment. A request has only the id, and your handler fetches the status.
# URL: https://hooks.example.com/inbox/mollie?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: mollie}
spec:
  relayRef: {name: mollie}
  topic: mollie
  idempotencyKeyFrom: None                      # different changes have the same body
  payloadFormat: Bytes                          # your handler gets the form
  http:
    path: /mollie
    storeQuery: true
    successStatus: 200
    auth: {queryToken: {tokenFrom: {env: MOLLIE_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: mollie}
spec:
  http:
    url: http://127.0.0.1:8099/mollie
    forwardQuery: true
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: mollie}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes: [{topics: [mollie], destinations: [mollie]}]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
