# Where messages come from: POST /inbox/payments. The same id twice is one message.
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata:
  name: payments
spec:
  relayRef:
    name: shop
  topic: order.paid
  idempotencyKeyPath: $.id
  aggregateIdPath: $.order
  http:
    path: /payments
    auth: {none: {}}   # everyone who reaches the port can send messages
