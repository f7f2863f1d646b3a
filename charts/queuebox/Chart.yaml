apiVersion: v2
name: queuebox
description: Transactional outbox and inbox for SQL databases. Operator and CRDs.
type: application
# The chart and the program are released together, under one version.
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.29.0-0"
home: https://git.example/queuebox
sources:
  - https://git.example/queuebox
keywords: [outbox, inbox, webhooks, messaging, kafka, rabbitmq, nats, postgresql, operator]
maintainers:
  - name: The QueueBox maintainers
    url: https://git.example/queuebox
annotations:
  artifacthub.io/category: streaming-messaging
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Auto Pilot
  artifacthub.io/prerelease: "true"
  artifacthub.io/crds: |
    - kind: Relay
      version: v1alpha1
      name: relays.queuebox.io
      displayName: Relay
      description: One database, its routes, and the workers that serve it
    - kind: Destination
      version: v1alpha1
      name: destinations.queuebox.io
      displayName: Destination
      description: Where messages go
    - kind: Source
      version: v1alpha1
      name: sources.queuebox.io
      displayName: Source
      description: Where messages come from
  artifacthub.io/crdsExamples: |
    - apiVersion: queuebox.io/v1alpha1
      kind: Relay
      metadata: {name: shop}
      spec:
        database:
          postgres:
            host: shop-db
            database: shop
            username: queuebox
            passwordFrom: {secretKeyRef: {name: shop-db, key: password}}
        routes:
          - topics: ["order.**"]
            destinations: [warehouse]
    - apiVersion: queuebox.io/v1alpha1
      kind: Destination
      metadata: {name: warehouse}
      spec:
        http: {url: "https://warehouse.example/events"}
    - apiVersion: queuebox.io/v1alpha1
      kind: Source
      metadata: {name: payments}
      spec:
        relayRef: {name: shop}
        topic: order.paid
        idempotencyKeyPath: $.id
        http:
          path: /payments
          auth: {bearer: {tokenFrom: {secretKeyRef: {name: payments, key: token}}}}
  artifacthub.io/links: |
    - name: Guide
      url: https://git.example/queuebox/blob/main/docs/guide/kubernetes.md
    - name: Resources
      url: https://git.example/queuebox/blob/main/docs/reference/kubernetes.md
  artifacthub.io/changes: |
    - kind: added
      description: The first chart
