  pubsub:                           # logs in with the Google identity of the worker
    topic: "projects/my-project/topics/events"
    region: europe-west1            # order holds only within one region
