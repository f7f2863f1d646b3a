# HubSpot, with the client secret of your app. HubSpot signs the URL, so write yours into
# signedText. This is for the subscriptions of an app. The webhooks of workflows have no eventId, and
# are refused and kept: give them a Source with idempotencyKeyFrom: None and a fixed topic.
# URL: https://hooks.example.com/inbox/hubspot
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: hubspot}
spec:
  relayRef: {name: hubspot}
  topic: "hubspot.{{ eventType }}"
  # The eventId alone may repeat.
  idempotencyKeyExpression: >-
    $exists(portalId) and $exists(eventId) and $exists(occurredAt) ?
    $join([portalId, subscriptionId, eventId, occurredAt, objectId, propertyName,
    fromObjectId, toObjectId, associationType].$string(), ":")
  trustIdempotencyKey: true                     # a repeat has another attemptNumber
  eventTypePath: [$.subscriptionType, $.eventType]
  aggregateIdPath: $.objectId
  aggregateIdPrefix: "hubspot:"
  storedHeaders: []                             # its older signature covers the whole array
  http:
    path: /hubspot
    split: true
    auth:
      hmac:
        secretFrom: {env: HUBSPOT_SECRET}
        headerName: X-HubSpot-Signature-v3
        signaturePrefix: ""
        signatureEncoding: Base64
        timestampHeader: X-HubSpot-Request-Timestamp
        signedText: "POSThttps://hooks.example.com/inbox/hubspot{{ body }}{{ timestamp }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: hubspot}
spec:
  http:
    url: http://127.0.0.1:8099/hubspot
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: hubspot}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["hubspot.**", "hubspot."]   # with and without a type
      destinations: [hubspot]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
