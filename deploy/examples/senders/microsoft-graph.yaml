# Change notifications of Microsoft Graph. Choose a clientState other than the token. If your
# handler needs validationTokens, which are outside of the array, remove all three paths and set a
# fixed topic.
# URL: https://hooks.example.com/inbox/microsoft-graph?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: microsoft-graph}
spec:
  relayRef: {name: microsoft-graph}
  topic: "microsoft-graph.{{ eventType }}"
  idempotencyKeyFrom: None                      # the id of a notification is optional
  eventTypePath: [$.changeType, $.lifecycleEvent]
  aggregateIdPath: $.subscriptionId
  aggregateIdPrefix: "microsoft-graph:"
  http:
    path: /microsoft-graph
    splitPath: $.value
    handshakes:
      - responseText: "{{ query.validationToken }}"
    auth: {queryToken: {tokenFrom: {env: MICROSOFT_GRAPH_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: microsoft-graph}
spec:
  http:
    url: http://127.0.0.1:8099/microsoft-graph
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: microsoft-graph}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["microsoft-graph.**", "microsoft-graph."]   # with and without a type
      destinations: [microsoft-graph]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
