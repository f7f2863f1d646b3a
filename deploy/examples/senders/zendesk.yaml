# Zendesk: a webhook that subscribes to events. The time of a request is signed, but its age is not
# checked. For a trigger, whose body you write, set a fixed topic and your own paths.
# URL: https://hooks.example.com/inbox/zendesk
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: zendesk}
spec:
  relayRef: {name: zendesk}
  topic: "zendesk.{{ eventType }}"
  idempotencyKeyPath: $.id
  eventTypePath: $.type
  aggregateIdPath: $.subject
  aggregateIdPrefix: "zendesk:"
  http:
    path: /zendesk
    auth:
      hmac:
        secretFrom: {env: ZENDESK_SECRET}
        headerName: X-Zendesk-Webhook-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
        signedText: "{{ header.X-Zendesk-Webhook-Signature-Timestamp }}{{ body }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: zendesk}
spec:
  http:
    url: http://127.0.0.1:8099/zendesk
    signing:
      hmac:
        secretFrom: {env: ZENDESK_SECRET}
        headerName: X-Zendesk-Webhook-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
        signedText: "{{ header.X-Zendesk-Webhook-Signature-Timestamp }}{{ body }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: zendesk}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["zendesk.**", "zendesk."]   # with and without a type
      destinations: [zendesk]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
