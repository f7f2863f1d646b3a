# App Store Server Notifications, version 2. Your handler verifies and decodes signedPayload. A
# repeat that Apple has signed again is delivered again, with the same notificationUUID.
# URL: https://hooks.example.com/inbox/app-store?token=TOKEN
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: app-store}
spec:
  relayRef: {name: app-store}
  topic: app-store
  idempotencyKeyFrom: Digest
  http:
    path: /app-store
    successStatus: 200
    auth: {queryToken: {tokenFrom: {env: APP_STORE_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: app-store}
spec:
  http:
    url: http://127.0.0.1:8099/app-store
    auth: {bearer: {tokenFrom: {env: HANDLER_TOKEN}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: app-store}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes: [{topics: [app-store], destinations: [app-store]}]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
