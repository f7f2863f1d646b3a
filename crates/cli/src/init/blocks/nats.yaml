  nats:
    servers: "nats://127.0.0.1:4222"
    subject: "events.{{ topic }}"   # create a stream for events.> first
