# Azure Event Grid, with the schema CloudEvents 1.0.
# URL: https://hooks.example.com/inbox/event-grid-cloudevents?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: event-grid-cloudevents}
spec:
  relayRef: {name: event-grid-cloudevents}
  topic: "event-grid-cloudevents.{{ eventType }}"
  http:
    path: /event-grid-cloudevents
    cloudEvents: true
    auth: {queryToken: {tokenFrom: {env: EVENT_GRID_CLOUDEVENTS_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: event-grid-cloudevents}
spec:
  http:
    url: http://127.0.0.1:8099/event-grid-cloudevents
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: event-grid-cloudevents}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["event-grid-cloudevents.**", "event-grid-cloudevents."]   # with and without a type
      destinations: [event-grid-cloudevents]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
