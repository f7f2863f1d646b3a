  sqs:                              # logs in with the AWS identity of the worker
    queueUrl: "https://sqs.eu-west-1.amazonaws.com/123456789012/events.fifo"
