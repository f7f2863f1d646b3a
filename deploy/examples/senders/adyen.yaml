# Adyen's standard webhook, as JSON with basic authentication. Its HMAC is in the body, where your
# handler can still check it.
# URL: https://hooks.example.com/inbox/adyen
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: adyen}
spec:
  relayRef: {name: adyen}
  topic: "adyen.{{ eventType }}"
  idempotencyKeyFrom: Digest                    # a repeat with newer details is delivered too
  eventTypePath: $.notificationItems[0].NotificationRequestItem.eventCode
  aggregateIdPath: $.notificationItems[0].NotificationRequestItem.merchantReference
  aggregateIdPrefix: "adyen:"
  http:
    path: /adyen
    auth: {basic: {username: adyen, passwordFrom: {env: ADYEN_PASSWORD}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: adyen}
spec:
  http:
    url: http://127.0.0.1:8099/adyen
    auth: {basic: {username: adyen, passwordFrom: {env: ADYEN_PASSWORD}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: adyen}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["adyen.**", "adyen."]   # with and without a type
      destinations: [adyen]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
