# Mailgun's events. Their signature is in the body, where your handler can still check it.
# URL: https://hooks.example.com/inbox/mailgun?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: mailgun}
spec:
  relayRef: {name: mailgun}
  topic: "mailgun.{{ eventType }}"
  # An id is unique only within a day.
  idempotencyKeyExpression: '`event-data`[id and timestamp].(id & ":" & $floor(timestamp))'
  trustIdempotencyKey: true                     # a repeat may have another signature
  eventTypePath: $['event-data'].event
  aggregateIdPath: $['event-data'].message.headers['message-id']   # erasing keeps keys, so use no address
  aggregateIdPrefix: "mailgun:"
  http:
    path: /mailgun
    successStatus: 200
    auth: {queryToken: {tokenFrom: {env: MAILGUN_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: mailgun}
spec:
  http:
    url: http://127.0.0.1:8099/mailgun
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: mailgun}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["mailgun.**", "mailgun."]   # with and without a type
      destinations: [mailgun]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
