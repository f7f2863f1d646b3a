  kafka:
    bootstrapServers: "127.0.0.1:9092"
    topic: events                   # create it first
  # Sends the waiting messages of a key together, which is much faster. Remove it if the topic is compacted:
  # after a time-out, an old record can arrive behind newer ones, and compaction would keep the old value.
  batch: {}
