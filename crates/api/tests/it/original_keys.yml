# Each key that the original QueueBox documents for its queuebox.yml, in each of its forms.
server: {httpPort: 8081, managementPort: 9091}
database:
  type: postgresql
  url: jdbc:postgresql://db.example:5433/shop
  username: app
  password: canary-database
  poolSize: 12
  connectionTimeoutMs: 7000
  startupTimeoutMs: 90000
  migrate: false
  outboxTableName: letters
  inboxTableName: arrivals
  columnMapping:
    outbox: {id: a, topic: b, key: c, aggregateType: d, payload: e, headers: f, state: g, attempt: h, maxAttempts: i,
      scheduledAt: j, createdAt: k, updatedAt: l, claimedAt: m, claimToken: o, leaseExpiresAt: p, lastError: q, sequence: r}
    inbox: {id: a, source: b, idempotencyKey: c, aggregateId: d, eventType: e, payload: f, state: g, createdAt: h,
      processedAt: i, claimedAt: j, claimToken: k, leaseExpiresAt: l, correlationId: m, consumption: o, scheduledAt: p,
      attempt: q, lastError: r, headers: s, updatedAt: t}
outbox:
  pollIntervalMs: 150
  batchSize: 40
  concurrency: 6
  retryBaseDelayMs: 500
  maxAttempts: 4
  claimTimeoutMs: 300000
  pendingGaugeIntervalMs: 4000
  shutdownTimeoutMs: 25000
  capture:
    mode: postgres-logical
    enabled: true
    identity: shop
    stateDirectory: /var/lib/capture
    schema: public
    publication: shop
    slot: shop
    reconciliationIntervalMs: 2000
    connection: {hostname: direct.example, port: 5434, database: shop, username: reader, password: canary-capture,
      encrypt: true, trustServerCertificate: false}
inbox:
  basePath: /hooks
  maxBodyBytes: 500000
  relay: {enabled: true, pollIntervalMs: 200, batchSize: 30, claimTimeoutMs: 300000, pendingGaugeIntervalMs: 4000, maxAttempts: 9}
http: {maxErrorBodyBytes: 1000, blockPrivateAddresses: true}
admin:
  enabled: true
  insecure: false
  maxTransformTimeoutMs: 800
  maxPayloadBytes: 30000
  auth: {type: hmac, secret: canary-admin, headerName: X-Mac, timestampHeader: X-At, timestampTolerance: 45000}
destinations:
  oauth:
    type: http
    baseUrl: https://a.example
    path: /in
    timeoutMs: 9000
    headers: {X-Shop: north}
    transform: {expression: $, timeoutMs: 70, maxDepth: 20, onError: Dead}
    auth: {type: oauth2, clientId: shop, clientSecret: "file:/run/oauth", tokenUrl: "https://id.example/token", scope: send,
      extraParams: {audience: a}}
  basic: {type: http, baseUrl: "http://a.example", auth: {type: basic, username: shop, password: canary-basic}}
  header: {type: http, baseUrl: "http://a.example", auth: {type: header, headerName: X-Key, headerValue: canary-header}}
  usual-header: {type: http, baseUrl: "http://a.example", auth: {type: header, headerValue: "file:/run/header"}}
  rabbit: {type: rabbitmq, url: "amqp://mq.example:5672", exchange: "e.{{ aggregateType }}.{{ data.kind }}", exchangeType: direct,
    routingKeyTemplate: "{{ key }}", deliveryMode: transient, headers: {X-Shop: north}, transform: {expression: $, onError: Skip}}
  rabbit-column: {type: rabbitmq, url: "amqps://u:canary-mq@mq.example/v", exchange: unused, exchangeFrom: aggregate_type,
    exchangeType: fanout, deliveryMode: persistent}
  kafka: {type: kafka, bootstrapServers: "k1:9092,k2:9092", topic: "t.{{ payload.a.b }}", keyTemplate: "{{ topic }}{{ key }}",
    timeoutMs: 2000, securityProtocol: SASL_SSL, saslMechanism: SCRAM-SHA-512, saslUsername: u, saslPassword: canary-kafka,
    headers: {X-Shop: north}}
  kafka-column: {type: kafka, bootstrapServers: "k1:9092", topic: unused, topicFrom: key, securityProtocol: SSL}
  kafka-without-key: {type: kafka, bootstrapServers: "k1:9092", topic: t, keyTemplate: "", securityProtocol: PLAINTEXT}
  nats: {type: nats, servers: "nats://n1:4222,nats://n2:4222", subject: "s.{{ topic }}", jetStream: true, timeoutMs: 900,
    username: u, password: canary-nats, headers: {X-Shop: north}}
  nats-column: {type: nats, servers: "nats://n1:4222", subject: unused, subjectFrom: topic, jetStream: false, token: canary-token}
routes:
  - {topicPattern: "a.*", destination: oauth, transform: {expression: $, timeoutMs: 70, maxDepth: 20, onError: Fail}}
  - {topicPattern: "b.**", destination: rabbit, routingKeyTemplate: "{{ payload.land }}", routingKeyMissingFieldDefault: none}
  - {topicPattern: "c*.x-*", destination: kafka, routingKeyTemplate: "{{ key }}", routingKeyMissingFieldDefault: ""}
  - {topicPattern: d, destination: basic, routingKeyTemplate: "{{ topic }}"}
  - {topicPattern: "e**", destination: nats, routingKeyTemplate: "{{ topic }}"}
  - {topicPattern: f, destination: rabbit, routingKeyMissingFieldDefault: none}
sources:
  untyped: {path: /a, idempotencyKeyPath: $.id, eventTypePath: $.type}
  bearer:
    type: http
    path: /b
    consumption: push
    topic: "{{ source }}.{{ eventType }}"
    idempotencyKeyPath: $.id
    aggregateIdPath: $.order.id
    eventTypePath: $.type
    transform: {expression: $, timeoutMs: 70, maxDepth: 20, onError: Dead}
    rateLimit: {requestsPerMinute: 90}
    auth: {type: bearer, token: canary-bearer}
    filter:
      require: [{header: a, equals: x}, {header: b, in: [x, z]}]
      exclude: [{header: c, matches: "x.*"}, {header: d, exists: true}]
  key: {path: /c, idempotencyKeyPath: $.id, consumption: pull, auth: {type: api-key, key: canary-key, headerName: X-Key}}
  usual-key: {path: /d, idempotencyKeyPath: $.id, consumption: pull, topic: "", auth: {type: api-key, key: canary-key}}
  hmac:
    path: /e
    idempotencyKeyPath: $.id
    topic: e
    auth: {type: hmac, secret: canary-hmac, headerName: X-Mac, algorithm: HmacSHA512, signaturePrefix: "", timestampHeader: X-At,
      timestampTolerance: 90000, signaturePayloadFormat: TIMESTAMP_DOT_BODY}
  hmac-body: {path: /f, idempotencyKeyPath: $.id, topic: f, auth: {type: hmac, secret: canary-hmac, algorithm: HmacSHA256,
    timestampHeader: X-At, signaturePayloadFormat: BODY}}
  hmac-small: {path: /g, idempotencyKeyPath: $.id, topic: g, auth: {type: hmac, secret: canary-hmac, timestampHeader: X-At,
    timestampTolerance: "${TOLERANCE:-60000}", signaturePayloadFormat: timestamp-dot-body}}
  hmac-without-time: {path: /h, idempotencyKeyPath: $.id, topic: h, auth: {type: hmac, secret: canary-hmac,
    timestampTolerance: 300000, signaturePayloadFormat: body}}
  rabbit: {type: rabbitmq, queueName: q, connectionUrl: "amqp://u:canary-mq@mq.example", prefetchCount: 7, declareQueue: true,
    topic: "{{ eventType }}", eventTypeFromHeader: true, attributeHeaders: {idempotencyKey: a, aggregateId: b, eventType: c},
    rateLimit: {requestsPerMinute: 90}}
  kafka: {type: kafka, bootstrapServers: "k1:9092", topics: [a, b], groupId: g, autoOffsetReset: latest, maxPollRecords: 20,
    eventTypeFromHeader: false, securityProtocol: SASL_PLAINTEXT, saslMechanism: PLAIN, saslUsername: u, saslPassword: canary-kafka,
    attributeHeaders: {idempotencyKey: a, aggregateId: b, eventType: c}, rateLimit: {requestsPerMinute: 90}}
  nats: {type: nats, servers: "nats://n1:4222", stream: S, durable: d, filterSubject: "s.>", ackWaitMs: 20000, batchSize: 20,
    eventTypeFromHeader: true, username: u, password: canary-nats, attributeHeaders: {idempotencyKey: a, aggregateId: b, eventType: c}}
  nats-token: {type: nats, servers: "nats://n1:4222", stream: S, durable: e, token: canary-token, consumption: pull}
retention:
  enabled: true
  outbox: {policy: COUNT, maxAge: 90m, maxCount: 500, cleanupInterval: 45s, batchSize: 200}
  inbox: {policy: AGE, maxAge: 14d, maxCount: 500, cleanupInterval: 2h, batchSize: 200}
