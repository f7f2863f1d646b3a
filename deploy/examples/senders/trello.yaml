# Trello, with the secret of your application. Trello signs the URL: write yours into the Source's
# signedText, and the one that your handler expects into the Destination's.
# URL: https://hooks.example.com/inbox/trello
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: trello}
spec:
  relayRef: {name: trello}
  topic: "trello.{{ eventType }}"
  idempotencyKeyPath: $.action.id
  eventTypePath: $.action.type
  aggregateIdPath: $.model.id
  aggregateIdPrefix: "trello:"
  http:
    path: /trello
    successStatus: 200
    handshakes:
      - {method: HEAD, skipAuth: true}
    auth:
      hmac:
        secretFrom: {env: TRELLO_SECRET}
        headerName: X-Trello-Webhook
        algorithm: HmacSHA1
        signaturePrefix: ""
        signatureEncoding: Base64
        signedText: "{{ body }}https://hooks.example.com/inbox/trello"
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: trello}
spec:
  http:
    url: http://127.0.0.1:8099/trello
    signing:
      hmac:
        secretFrom: {env: TRELLO_SECRET}
        headerName: X-Trello-Webhook
        algorithm: HmacSHA1
        signaturePrefix: ""
        signatureEncoding: Base64
        signedText: "{{ body }}https://hooks.example.com/inbox/trello"
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: trello}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["trello.**", "trello."]   # with and without a type
      destinations: [trello]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
