# Svix, through which services such as Clerk send. Each has its own fields in the body. If the
# headers begin with webhook- instead of svix-, use standardWebhooks for auth and signing.
# URL: https://hooks.example.com/inbox/svix
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: svix}
spec:
  relayRef: {name: svix}
  topic: "svix.{{ eventType }}"
  eventTypePath: $.type
  http:
    path: /svix
    auth: {svix: {secretFrom: {env: SVIX_SECRET}}}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: svix}
spec:
  http:
    url: http://127.0.0.1:8099/svix
    signing: {like: svix, secretFrom: {env: SVIX_SECRET}}
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: svix}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["svix.**", "svix."]   # with and without a type
      destinations: [svix]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
