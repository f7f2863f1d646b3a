# SendGrid's Event Webhook. Turn on its signature, and copy the verification key. SendGrid retries
# for a day, so requests of any age are accepted unless you set tolerance. An invalid event becomes
# a dead letter, and the rest of its batch is stored.
# URL: https://hooks.example.com/inbox/sendgrid
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: sendgrid}
spec:
  relayRef: {name: sendgrid}
  topic: "sendgrid.{{ eventType }}"
  eventTypePath: $.event
  aggregateIdPath: $.sg_message_id
  aggregateIdPrefix: "sendgrid:"
  http:
    path: /sendgrid
    split: true
    auth: {sendgrid: {publicKeyFrom: {env: SENDGRID_PUBLIC_KEY}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: sendgrid}
spec:
  http:
    url: http://127.0.0.1:8099/sendgrid
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: sendgrid}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["sendgrid.**", "sendgrid."]   # with and without a type
      destinations: [sendgrid]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
