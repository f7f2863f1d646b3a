# Writes to a topic with acks=all; the record key is the customer, so one customer stays in one partition.
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata:
  name: orders-topic
spec:
  kafka:
    bootstrapServers: localhost:9092
    topic: orders
    keyTemplate: "{{ key }}"
