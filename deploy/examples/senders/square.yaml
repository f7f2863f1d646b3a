# Square, with the signature key of the subscription. Square signs the URL: write yours into the
# Source's signedText, and the one that your handler expects into the Destination's.
# URL: https://hooks.example.com/inbox/square
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: square}
spec:
  relayRef: {name: square}
  topic: "square.{{ eventType }}"
  idempotencyKeyPath: $.event_id
  eventTypePath: $.type
  aggregateIdPath: $.data.id
  aggregateIdPrefix: "square:"
  http:
    path: /square
    auth:
      hmac:
        secretFrom: {env: SQUARE_SECRET}
        headerName: X-Square-HmacSha256-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
        signedText: "https://hooks.example.com/inbox/square{{ body }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: square}
spec:
  omitHeaders: [X-Square-Signature]             # the older signature covers the original bytes
  http:
    url: http://127.0.0.1:8099/square
    signing:
      hmac:
        secretFrom: {env: SQUARE_SECRET}
        headerName: X-Square-HmacSha256-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
        signedText: "https://hooks.example.com/inbox/square{{ body }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: square}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["square.**", "square."]   # with and without a type
      destinations: [square]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
