# Azure Event Grid, with its own event schema.
# URL: https://hooks.example.com/inbox/event-grid?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: event-grid}
spec:
  relayRef: {name: event-grid}
  topic: "event-grid.{{ eventType }}"
  idempotencyKeyPath: $.id
  eventTypePath: $.eventType
  http:
    path: /event-grid
    split: true
    handshakes:
      - when: {header.aeg-event-type: SubscriptionValidation}
        responseJson: {validationResponse: "{{ body.0.data.validationCode }}"}
    auth: {queryToken: {tokenFrom: {env: EVENT_GRID_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: event-grid}
spec:
  http:
    url: http://127.0.0.1:8099/event-grid
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: event-grid}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["event-grid.**", "event-grid."]   # with and without a type
      destinations: [event-grid]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
