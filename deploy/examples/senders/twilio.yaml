# Twilio, with the method POST. The response tells Twilio to do nothing. That suits incoming
# messages and status callbacks, but would end an incoming call.
# By default, Twilio repeats only a failed connection, once. Add #rc=5&rp=all to the URL at Twilio,
# so that it also repeats after a 5xx. That covers 15 seconds at most.
# For JSON in order, replace payloadFormat with aggregateIdPath: [$.MessageSid, $.CallSid].
# MessageSid is no idempotency key: every status of a message has the same.
# URL: https://hooks.example.com/inbox/twilio
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: twilio}
spec:
  relayRef: {name: twilio}
  topic: twilio
  payloadFormat: Bytes                          # your handler gets the form
  http:
    path: /twilio
    storeQuery: true
    auth:
      twilio:
        secretFrom: {env: TWILIO_AUTH_TOKEN}
        url: https://hooks.example.com/inbox/twilio  # as entered at Twilio, without the query
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: twilio}
spec:
  # The signature covers the URL below. From these headers, a handler would derive the public one.
  omitHeaders: [Forwarded, X-Forwarded-Host, X-Forwarded-Port, X-Forwarded-Proto]
  http:
    url: http://127.0.0.1:8099/twilio
    forwardQuery: true
    signing: {like: twilio, secretFrom: {env: TWILIO_AUTH_TOKEN}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: twilio}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes: [{topics: [twilio], destinations: [twilio]}]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
