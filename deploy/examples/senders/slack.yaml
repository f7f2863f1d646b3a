# Slack: events, slash commands and interactions. The last two are forms, and reach your handler as
# JSON. To reply to the user, post to the response_url of the message.
# URL: https://hooks.example.com/inbox/slack
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: slack}
spec:
  relayRef: {name: slack}
  topic: slack
  eventTypePath: [$.event.type, $.command, $.type]
  aggregateIdPath: [$.event.channel, $.channel_id]
  aggregateIdPrefix: "slack:"
  http:
    path: /slack
    auth: {slack: {secretFrom: {env: SLACK_SIGNING_SECRET}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: slack}
spec:
  http:
    url: http://127.0.0.1:8099/slack
    signing: {like: slack, secretFrom: {env: SLACK_SIGNING_SECRET}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: slack}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes: [{topics: [slack], destinations: [slack]}]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
