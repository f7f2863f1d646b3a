# WooCommerce, with the secret of the webhook. It does not repeat failed deliveries.
# URL: https://hooks.example.com/inbox/woocommerce
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: woocommerce}
spec:
  relayRef: {name: woocommerce}
  topic: "woocommerce.{{ eventType }}"
  idempotencyKeyFrom: None                      # all deliveries of one second share their id
  aggregateIdPath: $.id
  aggregateIdPrefix: "woocommerce:"
  http:
    path: /woocommerce
    eventTypeHeader: X-WC-Webhook-Topic
    handshakes:
      - when: {form.webhook_id: "*"}
        skipAuth: true
    auth:
      hmac:
        secretFrom: {env: WOOCOMMERCE_SECRET}
        headerName: X-WC-Webhook-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: woocommerce}
spec:
  http:
    url: http://127.0.0.1:8099/woocommerce
    signing:
      hmac:
        secretFrom: {env: WOOCOMMERCE_SECRET}
        headerName: X-WC-Webhook-Signature
        signaturePrefix: ""
        signatureEncoding: Base64
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: woocommerce}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["woocommerce.**", "woocommerce."]   # with and without a type
      destinations: [woocommerce]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
