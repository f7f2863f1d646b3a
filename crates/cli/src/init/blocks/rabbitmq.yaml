  rabbitmq:
    url: "amqp://127.0.0.1:5672"
    username: guest                 # replace it, unless RabbitMQ runs on the same host
    passwordFrom: {env: RABBITMQ_PASSWORD}
    exchange: events                # bind a queue to it; the routing key is the topic
