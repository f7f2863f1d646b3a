  kafka:
    bootstrapServers: "127.0.0.1:9092"
    topic: events                   # create it first
