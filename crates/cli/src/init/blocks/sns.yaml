  sns:                              # logs in with the AWS identity of the worker
    topicArn: "arn:aws:sns:eu-west-1:123456789012:events.fifo"
