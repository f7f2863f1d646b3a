apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: relays.queuebox.io
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: queuebox.io
  names:
    categories:
    - queuebox
    kind: Relay
    plural: relays
    shortNames:
    - qbr
    singular: relay
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.workers
      name: Workers
      type: string
    - jsonPath: .status.pending
      name: Pending
      type: integer
    - jsonPath: .status.oldest
      name: Oldest
      type: string
    - jsonPath: .status.dead
      name: Dead
      type: integer
    - jsonPath: .status.database
      name: Database
      priority: 1
      type: string
    - jsonPath: .status.replicas
      name: Replicas
      priority: 1
      type: integer
    - jsonPath: .status.paused
      name: Paused
      priority: 1
      type: string
    - jsonPath: .status.version
      name: Version
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.reportedAt
      name: Reported
      type: date
    - jsonPath: .status.summary
      name: Status
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One database, its routes, and the workers that serve it.
        properties:
          spec:
            description: One database, its routes, and the workers that serve it.
            properties:
              admin:
                description: The admin API, which lists, replays and discards messages.
                x-kubernetes-validations:
                - message: "the admin API requires auth, or insecure: true for local tests"
                  rule: "!(has(self.enabled) && self.enabled) || has(self.auth) || (has(self.insecure) && self.insecure)"
                properties:
                  auth:
                    description: Authentication of requests.
                    x-kubernetes-validations:
                    - message: set exactly one of bearer, apiKey, hmac, standardWebhooks, stripe, github
                      rule: "[has(self.bearer), has(self.apiKey), has(self.hmac), has(self.standardWebhooks), has(self.stripe), has(self.github)].filter(x, x).size() == 1"
                    properties:
                      apiKey:
                        description: A secret key in a header.
                        type: object
                        properties:
                          headerName:
                            description: Name of the header. Default X-API-Key.
                            maxLength: 255
                            minLength: 1
                            type: string
                          keyFrom:
                            description: The key.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          previousKeyFrom:
                            description: Previous key. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                        required:
                        - keyFrom
                      bearer:
                        description: "`Authorization: Bearer <token>`."
                        type: object
                        properties:
                          previousTokenFrom:
                            description: Previous token. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          tokenFrom:
                            description: The token.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - tokenFrom
                      github:
                        description: Signatures of GitHub, in the header `X-Hub-Signature-256`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - secretFrom
                      hmac:
                        description: An HMAC of the body in a header.
                        x-kubernetes-validations:
                        - message: set at most one of signedText, signaturePayloadFormat
                          rule: "[has(self.signedText), has(self.signaturePayloadFormat)].filter(x, x).size() <= 1"
                        properties:
                          algorithm:
                            description: Hash function. Default HmacSHA256.
                            enum:
                            - HmacSHA256
                            - HmacSHA512
                            - HmacSHA1
                            type: string
                          headerName:
                            description: Name of the header. Default X-Signature.
                            maxLength: 255
                            minLength: 1
                            type: string
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretEncoding:
                            description: >-
                              Decodes the secret to get the key. Without it, the text of the secret is the
                              key.
                            enum:
                            - Hex
                            - Base64
                            type: string
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          separator:
                            description: >-
                              Character between the entries of a header that has several. One entry with
                              signaturePrefix must match.
                            maxLength: 1
                            minLength: 1
                            type: string
                          signatureEncoding:
                            description: "How the signature is written: Hex, in lower case, or Base64. Default Hex."
                            enum:
                            - Hex
                            - Base64
                            type: string
                          signaturePayloadFormat:
                            description: "What is signed: Body, or TimestampDotBody. Default TimestampDotBody if timestampHeader is set, otherwise Body."
                            enum:
                            - TimestampDotBody
                            - Body
                            type: string
                          signaturePrefix:
                            description: Text before the signature. It may be empty. Default sha256=.
                            maxLength: 64
                            type: string
                          signedText:
                            description: |-
                              Template of what is signed, with {{ body }}, {{ timestamp }} and {{ header.NAME }}. Use it instead of
                              signaturePayloadFormat.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          timestampHeader:
                            description: Header with the time of the request, as a whole number since 1970.
                            maxLength: 255
                            minLength: 1
                            type: string
                          timestampPrefix:
                            description: Text before the time in timestampHeader, such as t=.
                            maxLength: 64
                            minLength: 1
                            type: string
                          timestampTolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                          timestampUnit:
                            description: Unit of the time. Default Milliseconds.
                            enum:
                            - Seconds
                            - Milliseconds
                            type: string
                        required:
                        - secretFrom
                        type: object
                      standardWebhooks:
                        description: Signatures as defined by Standard Webhooks.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                      stripe:
                        description: Signatures of Stripe, in the header `Stripe-Signature`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                    type: object
                  enabled:
                    description: Enables the admin API. Default false.
                    type: boolean
                  insecure:
                    description: Allows the admin API without authentication. Default false.
                    type: boolean
                  maxPayloadSize:
                    description: Largest request body. Default 64KiB.
                    maxLength: 32
                    type: string
                    pattern: ^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$
                  maxTransformTimeout:
                    description: Longest time that testing a transform may take. Default 1s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  readOnly:
                    description: >-
                      A bearer token that may use the console and the admin API, but change nothing.
                      Requires auth.
                    type: object
                    properties:
                      previousTokenFrom:
                        description: Previous token. It is accepted too while this field is set.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      tokenFrom:
                        description: The token.
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    required:
                    - tokenFrom
                  showPayloads:
                    description: >-
                      Shows payloads of messages, and the text of errors, which may quote them.
                      Default true.
                    type: boolean
                type: object
              autoscaling:
                description: Adjusts the number of worker pods to the backlog.
                x-kubernetes-validations:
                - message: minReplicas must not be greater than maxReplicas
                  rule: "!has(self.minReplicas) || self.minReplicas <= self.maxReplicas"
                properties:
                  maxReplicas:
                    description: Highest number of workers.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  minReplicas:
                    description: Lowest number of workers. Default 1.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  targetOldestAge:
                    description: >-
                      Workers are added while the oldest message that is ready for delivery waits
                      longer than this. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  targetPending:
                    description: >-
                      Messages ready for delivery per worker. With more of them, workers are added.
                      Default 5000.
                    format: int64
                    maximum: 1000000000
                    minimum: 1
                    type: integer
                required:
                - maxReplicas
                type: object
              database:
                description: |-
                  The database with the outbox and the inbox. Its kind is immutable. Default in a local run: SQLite in
                  ./queuebox.db.
                x-kubernetes-validations:
                - message: set exactly one of postgres, sqlserver, mysql, sqlite
                  rule: "[has(self.postgres), has(self.sqlserver), has(self.mysql), has(self.sqlite)].filter(x, x).size() == 1"
                - message: awsIam is supported only on PostgreSQL and MySQL
                  rule: "!has(self.sqlserver) || !has(self.sqlserver.awsIam)"
                - message: googleIam is supported only on PostgreSQL and MySQL
                  rule: "!has(self.sqlserver) || !has(self.sqlserver.googleIam) || !self.sqlserver.googleIam"
                properties:
                  columnMapping:
                    description: Names of columns that differ from the defaults.
                    type: object
                    properties:
                      inbox:
                        description: Columns of the inbox.
                        type: object
                        properties:
                          aggregateId:
                            description: >-
                              Column with the id of the aggregate, whose messages stay in order. Default
                              aggregate_id.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          attempt:
                            description: Column with the number of failed attempts. Default attempt.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          claimToken:
                            description: Column with the token of the worker that owns the message. Default claim_token.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          claimedAt:
                            description: Column with the time at which a worker took the message. Default claimed_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          consumption:
                            description: Column with push or pull. Default consumption.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          contentType:
                            description: Column with the type of a binary payload. Default content_type.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          correlationId:
                            description: Column with the correlation id of the request. Default correlation_id.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          crashes:
                            description: Column with the number of crashes during a delivery. Default crashes.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          createdAt:
                            description: Column with the time of the insert. Default created_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          eventType:
                            description: Column with the type of the event. Default event_type.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          headers:
                            description: Column with the headers, as a JSON object. Default headers.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          id:
                            description: Column with the UUID of the message. Default id.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          idempotencyKey:
                            description: Column with the key by which a repeat is recognized. Default idempotency_key.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          lastError:
                            description: Column with the reason of the last failure. Default last_error.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          leaseExpiresAt:
                            description: Column with the time at which a worker's claim ends. Default lease_expires_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          payload:
                            description: Column with the JSON payload. Default payload.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          payloadBytes:
                            description: Column with a binary payload. Default payload_bytes.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          processedAt:
                            description: Column with the time at which the message was finished. Default processed_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          scheduledAt:
                            description: Column with the time before which the message waits. Default scheduled_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          source:
                            description: Column with the name of the Source. Default source.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          state:
                            description: Column with the state, such as pending. Default state.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          topic:
                            description: Column with the topic, which routes match. Default topic.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          traceParent:
                            description: Column with the W3C trace context. Default trace_parent.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          updatedAt:
                            description: "Column with the time of the last change. Default: no such column."
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                      outbox:
                        description: Columns of the outbox.
                        type: object
                        properties:
                          aggregateType:
                            description: Column with the kind of thing that the message is about. Default aggregate_type.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          attempt:
                            description: Column with the number of failed attempts. Default attempt.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          claimToken:
                            description: Column with the token of the worker that owns the message. Default claim_token.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          claimedAt:
                            description: Column with the time at which a worker took the message. Default claimed_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          contentType:
                            description: Column with the type of a binary payload. Default content_type.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          crashes:
                            description: Column with the number of crashes during a delivery. Default crashes.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          createdAt:
                            description: Column with the time of the insert. Default created_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          destination:
                            description: Column with the destination of a copy. Default destination.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          failedAttempts:
                            description: Column with the log of failed attempts. Default failed_attempts.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          firstDueAt:
                            description: Column with the time at which the message was first due. Default first_due_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          headers:
                            description: Column with the headers, as a JSON object. Default headers.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          id:
                            description: Column with the UUID of the message. Default id.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          key:
                            description: Column with the key, whose messages stay in order. Default key.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          lastError:
                            description: Column with the reason of the last failure. Default last_error.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          leaseExpiresAt:
                            description: Column with the time at which a worker's claim ends. Default lease_expires_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          maxAttempts:
                            description: Column with the message's own limit of attempts. Default max_attempts.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          parentId:
                            description: Column with the id of a copy's original. Default parent_id.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          payload:
                            description: Column with the JSON payload. Default payload.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          payloadBytes:
                            description: Column with a binary payload. Default payload_bytes.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          scheduledAt:
                            description: Column with the time before which the message waits. Default scheduled_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          sequence:
                            description: Column with the number that orders the messages. Default sequence.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          state:
                            description: Column with the state, such as pending. Default state.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          topic:
                            description: Column with the topic, which routes match. Default topic.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          traceParent:
                            description: Column with the W3C trace context. Default trace_parent.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          updatedAt:
                            description: Column with the time of the last change. Default updated_at.
                            maxLength: 63
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                  connectTimeout:
                    description: Longest time to open a connection. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  headerColumns:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: Columns of the outbox that are sent as headers, by the name of the header.
                    maxProperties: 32
                    type: object
                  inboxTableName:
                    description: Name of the inbox table. Default inbox.
                    maxLength: 63
                    pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                    type: string
                  migrate:
                    description: "Who updates the tables to the newest version: the workers when they start (Auto), or you (Manual). Default Auto."
                    enum:
                    - Auto
                    - Manual
                    type: string
                  movedFrom:
                    description: |-
                      The database whose tables this change leaves, as DATABASE or HOST/DATABASE. It lets the rollout pass. Waiting
                      messages stay there.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  mysql:
                    description: MySQL 8.0.17 and later, MariaDB 10.6 and later.
                    x-kubernetes-validations:
                    - message: set host, database and username or usernameFrom, or only secretRef or urlFrom
                      rule: "has(self.urlFrom) ? !(has(self.host) || has(self.port) || has(self.database) || has(self.username) || has(self.usernameFrom) || has(self.passwordFrom) || has(self.secretRef)) : has(self.secretRef) ? !(has(self.username) || has(self.usernameFrom) || has(self.passwordFrom)) : has(self.host) && has(self.database) && (has(self.oauth2) || has(self.username) != has(self.usernameFrom))"
                    - message: >-
                        awsIam replaces the password; set host, database and username, and no
                        passwordFrom, secretRef or urlFrom
                      rule: "!has(self.awsIam) || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom))"
                    - message: oauth2 replaces the password; set no passwordFrom, secretRef, urlFrom or awsIam
                      rule: "!has(self.oauth2) || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom) || has(self.awsIam))"
                    - message: >-
                        googleIam replaces the password; set no passwordFrom, secretRef, urlFrom,
                        awsIam or oauth2
                      rule: "!has(self.googleIam) || !self.googleIam || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom) || has(self.awsIam) || has(self.oauth2))"
                    properties:
                      allowedAnonymousRoles:
                        description: |-
                          Only for postgres: anonymous roles that may use the tables, of public, anon, anonymous, web_anon and authenticated.
                          A worker refuses to start if another of them can. This grants no right.
                        items:
                          maxLength: 63
                          type: string
                        maxItems: 5
                        type: array
                      awsIam:
                        description: >-
                          Logs in to Amazon RDS or Aurora with the AWS identity of the worker, instead of
                          a password. Not for sqlserver.
                        type: object
                        properties:
                          region:
                            description: "AWS region. Default: the one in the host name."
                            maxLength: 63
                            minLength: 1
                            type: string
                          roleArn:
                            description: "IAM role to assume. Default: use the credentials of the worker as they are."
                            maxLength: 2048
                            minLength: 1
                            type: string
                      database:
                        description: Name of the database.
                        maxLength: 255
                        minLength: 1
                        type: string
                      googleIam:
                        description: |-
                          Logs in to Cloud SQL with the Google identity of the worker, instead of a password. Not for sqlserver.
                          Default false.
                        type: boolean
                      host:
                        description: Host name or IP address.
                        maxLength: 255
                        minLength: 1
                        type: string
                      oauth2:
                        description: >-
                          Logs in with an OAuth 2 access token instead of a password, as Microsoft Entra
                          ID gives it out.
                        x-kubernetes-validations:
                        - message: set exactly one of clientSecretFrom, clientAssertionFrom
                          rule: "[has(self.clientSecretFrom), has(self.clientAssertionFrom)].filter(x, x).size() == 1"
                        - message: clientSecretFrom requires clientId
                          rule: "!has(self.clientSecretFrom) || has(self.clientId)"
                        properties:
                          clientAssertionFrom:
                            description: >-
                              A signed JWT instead of a client secret, such as the token file of a Kubernetes
                              service account.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          clientAuthentication:
                            description: "How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form."
                            enum:
                            - Form
                            - Basic
                            type: string
                          clientId:
                            description: Client ID. Required with clientSecretFrom.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          clientSecretFrom:
                            description: Client secret.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          extraParams:
                            additionalProperties:
                              type: string
                              maxLength: 2048
                            description: Additional form fields of the token request.
                            type: object
                            maxProperties: 64
                          scope:
                            description: Requested scope.
                            type: string
                            maxLength: 2048
                          tokenUrl:
                            description: URL of the token endpoint.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - tokenUrl
                        type: object
                      passwordFrom:
                        description: Password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      port:
                        description: Port. Default 5432 for postgres, 1433 for sqlserver, 3306 for mysql.
                        type: integer
                        maximum: 65535
                        minimum: 1
                      schema:
                        description: "Schema of the tables. Default: the search path of the user, dbo for sqlserver. MySQL has none."
                        maxLength: 63
                        pattern: ^[A-Za-z0-9_][A-Za-z0-9_-]*$
                        type: string
                      secretRef:
                        description: |-
                          Secret with the keys username and password. Its keys host, port and dbname are used where the manifest does not
                          set these fields.
                        type: object
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                      tls:
                        description: Encryption of the connection.
                        x-kubernetes-validations:
                        - message: certFrom and keyFrom must be set together
                          rule: has(self.certFrom) == has(self.keyFrom)
                        properties:
                          caFrom:
                            description: CA certificates that are trusted, instead of those of the system.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              configMapKeyRef:
                                description: Key of a ConfigMap.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          certFrom:
                            description: Client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          keyFrom:
                            description: Private key of the client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          mode:
                            description: |-
                              How strictly the server is verified. Default VerifyFull if caFrom, awsIam or googleIam is set and for sqlserver, otherwise Prefer.
                              VerifyCAOnly accepts any host name, but only certificates from caFrom.
                            enum:
                            - Disable
                            - Prefer
                            - Require
                            - VerifyCA
                            - VerifyFull
                            - VerifyCAOnly
                            type: string
                        type: object
                      urlFrom:
                        description: URL with credentials. It replaces host, port, database, username and password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      username:
                        description: User name.
                        maxLength: 255
                        minLength: 1
                        type: string
                      usernameFrom:
                        description: User name that changes, such as one that Vault creates.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  outboxTableName:
                    description: Name of the outbox table. Default outbox.
                    maxLength: 63
                    pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                    type: string
                  poolSize:
                    description: Largest number of connections per worker. Default 5.
                    type: integer
                    maximum: 1000
                    minimum: 3
                  pooler:
                    description: |-
                      Whether PostgreSQL is behind a connection pooler in transaction mode: Transaction, None or Auto, which finds out
                      at the first connection. Default Auto.
                    enum:
                    - Auto
                    - Transaction
                    - None
                    type: string
                  postgres:
                    description: PostgreSQL 14 and later.
                    x-kubernetes-validations:
                    - message: set host, database and username or usernameFrom, or only secretRef or urlFrom
                      rule: "has(self.urlFrom) ? !(has(self.host) || has(self.port) || has(self.database) || has(self.username) || has(self.usernameFrom) || has(self.passwordFrom) || has(self.secretRef)) : has(self.secretRef) ? !(has(self.username) || has(self.usernameFrom) || has(self.passwordFrom)) : has(self.host) && has(self.database) && (has(self.oauth2) || has(self.username) != has(self.usernameFrom))"
                    - message: >-
                        awsIam replaces the password; set host, database and username, and no
                        passwordFrom, secretRef or urlFrom
                      rule: "!has(self.awsIam) || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom))"
                    - message: oauth2 replaces the password; set no passwordFrom, secretRef, urlFrom or awsIam
                      rule: "!has(self.oauth2) || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom) || has(self.awsIam))"
                    - message: >-
                        googleIam replaces the password; set no passwordFrom, secretRef, urlFrom,
                        awsIam or oauth2
                      rule: "!has(self.googleIam) || !self.googleIam || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom) || has(self.awsIam) || has(self.oauth2))"
                    properties:
                      allowedAnonymousRoles:
                        description: |-
                          Only for postgres: anonymous roles that may use the tables, of public, anon, anonymous, web_anon and authenticated.
                          A worker refuses to start if another of them can. This grants no right.
                        items:
                          maxLength: 63
                          type: string
                        maxItems: 5
                        type: array
                      awsIam:
                        description: >-
                          Logs in to Amazon RDS or Aurora with the AWS identity of the worker, instead of
                          a password. Not for sqlserver.
                        type: object
                        properties:
                          region:
                            description: "AWS region. Default: the one in the host name."
                            maxLength: 63
                            minLength: 1
                            type: string
                          roleArn:
                            description: "IAM role to assume. Default: use the credentials of the worker as they are."
                            maxLength: 2048
                            minLength: 1
                            type: string
                      database:
                        description: Name of the database.
                        maxLength: 255
                        minLength: 1
                        type: string
                      googleIam:
                        description: |-
                          Logs in to Cloud SQL with the Google identity of the worker, instead of a password. Not for sqlserver.
                          Default false.
                        type: boolean
                      host:
                        description: Host name or IP address.
                        maxLength: 255
                        minLength: 1
                        type: string
                      oauth2:
                        description: >-
                          Logs in with an OAuth 2 access token instead of a password, as Microsoft Entra
                          ID gives it out.
                        x-kubernetes-validations:
                        - message: set exactly one of clientSecretFrom, clientAssertionFrom
                          rule: "[has(self.clientSecretFrom), has(self.clientAssertionFrom)].filter(x, x).size() == 1"
                        - message: clientSecretFrom requires clientId
                          rule: "!has(self.clientSecretFrom) || has(self.clientId)"
                        properties:
                          clientAssertionFrom:
                            description: >-
                              A signed JWT instead of a client secret, such as the token file of a Kubernetes
                              service account.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          clientAuthentication:
                            description: "How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form."
                            enum:
                            - Form
                            - Basic
                            type: string
                          clientId:
                            description: Client ID. Required with clientSecretFrom.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          clientSecretFrom:
                            description: Client secret.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          extraParams:
                            additionalProperties:
                              type: string
                              maxLength: 2048
                            description: Additional form fields of the token request.
                            type: object
                            maxProperties: 64
                          scope:
                            description: Requested scope.
                            type: string
                            maxLength: 2048
                          tokenUrl:
                            description: URL of the token endpoint.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - tokenUrl
                        type: object
                      passwordFrom:
                        description: Password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      port:
                        description: Port. Default 5432 for postgres, 1433 for sqlserver, 3306 for mysql.
                        type: integer
                        maximum: 65535
                        minimum: 1
                      schema:
                        description: "Schema of the tables. Default: the search path of the user, dbo for sqlserver. MySQL has none."
                        maxLength: 63
                        pattern: ^[A-Za-z0-9_][A-Za-z0-9_-]*$
                        type: string
                      secretRef:
                        description: |-
                          Secret with the keys username and password. Its keys host, port and dbname are used where the manifest does not
                          set these fields.
                        type: object
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                      tls:
                        description: Encryption of the connection.
                        x-kubernetes-validations:
                        - message: certFrom and keyFrom must be set together
                          rule: has(self.certFrom) == has(self.keyFrom)
                        properties:
                          caFrom:
                            description: CA certificates that are trusted, instead of those of the system.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              configMapKeyRef:
                                description: Key of a ConfigMap.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          certFrom:
                            description: Client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          keyFrom:
                            description: Private key of the client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          mode:
                            description: |-
                              How strictly the server is verified. Default VerifyFull if caFrom, awsIam or googleIam is set and for sqlserver, otherwise Prefer.
                              VerifyCAOnly accepts any host name, but only certificates from caFrom.
                            enum:
                            - Disable
                            - Prefer
                            - Require
                            - VerifyCA
                            - VerifyFull
                            - VerifyCAOnly
                            type: string
                        type: object
                      urlFrom:
                        description: URL with credentials. It replaces host, port, database, username and password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      username:
                        description: User name.
                        maxLength: 255
                        minLength: 1
                        type: string
                      usernameFrom:
                        description: User name that changes, such as one that Vault creates.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  sqlite:
                    description: A SQLite file. Only for local runs.
                    type: object
                    properties:
                      busyTimeout:
                        description: How long a statement waits while another process writes. Default 5s.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      path:
                        description: Path of the file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                    required:
                    - path
                  sqlserver:
                    description: SQL Server 2019 and later.
                    x-kubernetes-validations:
                    - message: set host, database and username or usernameFrom, or only secretRef or urlFrom
                      rule: "has(self.urlFrom) ? !(has(self.host) || has(self.port) || has(self.database) || has(self.username) || has(self.usernameFrom) || has(self.passwordFrom) || has(self.secretRef)) : has(self.secretRef) ? !(has(self.username) || has(self.usernameFrom) || has(self.passwordFrom)) : has(self.host) && has(self.database) && (has(self.oauth2) || has(self.username) != has(self.usernameFrom))"
                    - message: >-
                        awsIam replaces the password; set host, database and username, and no
                        passwordFrom, secretRef or urlFrom
                      rule: "!has(self.awsIam) || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom))"
                    - message: oauth2 replaces the password; set no passwordFrom, secretRef, urlFrom or awsIam
                      rule: "!has(self.oauth2) || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom) || has(self.awsIam))"
                    - message: >-
                        googleIam replaces the password; set no passwordFrom, secretRef, urlFrom,
                        awsIam or oauth2
                      rule: "!has(self.googleIam) || !self.googleIam || !(has(self.passwordFrom) || has(self.secretRef) || has(self.urlFrom) || has(self.awsIam) || has(self.oauth2))"
                    properties:
                      allowedAnonymousRoles:
                        description: |-
                          Only for postgres: anonymous roles that may use the tables, of public, anon, anonymous, web_anon and authenticated.
                          A worker refuses to start if another of them can. This grants no right.
                        items:
                          maxLength: 63
                          type: string
                        maxItems: 5
                        type: array
                      awsIam:
                        description: >-
                          Logs in to Amazon RDS or Aurora with the AWS identity of the worker, instead of
                          a password. Not for sqlserver.
                        type: object
                        properties:
                          region:
                            description: "AWS region. Default: the one in the host name."
                            maxLength: 63
                            minLength: 1
                            type: string
                          roleArn:
                            description: "IAM role to assume. Default: use the credentials of the worker as they are."
                            maxLength: 2048
                            minLength: 1
                            type: string
                      database:
                        description: Name of the database.
                        maxLength: 255
                        minLength: 1
                        type: string
                      googleIam:
                        description: |-
                          Logs in to Cloud SQL with the Google identity of the worker, instead of a password. Not for sqlserver.
                          Default false.
                        type: boolean
                      host:
                        description: Host name or IP address.
                        maxLength: 255
                        minLength: 1
                        type: string
                      oauth2:
                        description: >-
                          Logs in with an OAuth 2 access token instead of a password, as Microsoft Entra
                          ID gives it out.
                        x-kubernetes-validations:
                        - message: set exactly one of clientSecretFrom, clientAssertionFrom
                          rule: "[has(self.clientSecretFrom), has(self.clientAssertionFrom)].filter(x, x).size() == 1"
                        - message: clientSecretFrom requires clientId
                          rule: "!has(self.clientSecretFrom) || has(self.clientId)"
                        properties:
                          clientAssertionFrom:
                            description: >-
                              A signed JWT instead of a client secret, such as the token file of a Kubernetes
                              service account.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          clientAuthentication:
                            description: "How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form."
                            enum:
                            - Form
                            - Basic
                            type: string
                          clientId:
                            description: Client ID. Required with clientSecretFrom.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          clientSecretFrom:
                            description: Client secret.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          extraParams:
                            additionalProperties:
                              type: string
                              maxLength: 2048
                            description: Additional form fields of the token request.
                            type: object
                            maxProperties: 64
                          scope:
                            description: Requested scope.
                            type: string
                            maxLength: 2048
                          tokenUrl:
                            description: URL of the token endpoint.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - tokenUrl
                        type: object
                      passwordFrom:
                        description: Password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      port:
                        description: Port. Default 5432 for postgres, 1433 for sqlserver, 3306 for mysql.
                        type: integer
                        maximum: 65535
                        minimum: 1
                      schema:
                        description: "Schema of the tables. Default: the search path of the user, dbo for sqlserver. MySQL has none."
                        maxLength: 63
                        pattern: ^[A-Za-z0-9_][A-Za-z0-9_-]*$
                        type: string
                      secretRef:
                        description: |-
                          Secret with the keys username and password. Its keys host, port and dbname are used where the manifest does not
                          set these fields.
                        type: object
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                      tls:
                        description: Encryption of the connection.
                        x-kubernetes-validations:
                        - message: certFrom and keyFrom must be set together
                          rule: has(self.certFrom) == has(self.keyFrom)
                        properties:
                          caFrom:
                            description: CA certificates that are trusted, instead of those of the system.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              configMapKeyRef:
                                description: Key of a ConfigMap.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          certFrom:
                            description: Client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          keyFrom:
                            description: Private key of the client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          mode:
                            description: |-
                              How strictly the server is verified. Default VerifyFull if caFrom, awsIam or googleIam is set and for sqlserver, otherwise Prefer.
                              VerifyCAOnly accepts any host name, but only certificates from caFrom.
                            enum:
                            - Disable
                            - Prefer
                            - Require
                            - VerifyCA
                            - VerifyFull
                            - VerifyCAOnly
                            type: string
                        type: object
                      urlFrom:
                        description: URL with credentials. It replaces host, port, database, username and password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      username:
                        description: User name.
                        maxLength: 255
                        minLength: 1
                        type: string
                      usernameFrom:
                        description: User name that changes, such as one that Vault creates.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  startupTimeout:
                    description: >-
                      How long a starting worker waits for the database. Default 60s. In a cluster it
                      waits without a limit.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                type: object
              disruption:
                description: The PodDisruptionBudget of the worker pods.
                type: object
                properties:
                  enabled:
                    description: Creates a PodDisruptionBudget. Default true.
                    type: boolean
                  maxUnavailable:
                    description: Number of worker pods that may be unavailable at the same time. Default 1.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
              drainTimeout:
                description: >-
                  Time that a worker has to finish its deliveries when it stops, at most 15m.
                  Default 30s.
                maxLength: 32
                type: string
                pattern: >-
                  ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
              http:
                description: Addresses and ports of the workers, and settings for all HTTP destinations.
                x-kubernetes-validations:
                - message: port and managementPort must differ
                  rule: "(has(self.port) ? self.port : 8080) != (has(self.managementPort) ? self.managementPort : 9090)"
                properties:
                  address:
                    description: |-
                      IP address on which webhooks are received. Default 127.0.0.1, or all addresses in a cluster and in the container
                      image.
                    maxLength: 45
                    minLength: 2
                    type: string
                  blockPrivateAddresses:
                    description: Refuses connections of http destinations to private IP addresses. Default false.
                    type: boolean
                  idleTimeout:
                    description: |-
                      How long a connection to port stays open without a request, from 1s to 24h. Set it above the idle time of your
                      load balancer. Default 75s.
                    maxLength: 32
                    type: string
                    pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
                  managementAddress:
                    description: |-
                      IP address of health, metrics, status and admin API. Default 127.0.0.1, or address in a cluster and in the
                      container image.
                    maxLength: 45
                    minLength: 2
                    type: string
                  managementPort:
                    description: Port of health, metrics, status and admin API. Default 9090.
                    type: integer
                    maximum: 65535
                    minimum: 1
                  maxErrorBodySize:
                    description: How much of an error response is kept with the message. Default 2KiB.
                    maxLength: 32
                    type: string
                    pattern: ^[0-9]+([.][0-9]+)?(B|[KMGT]iB?|[kMGT])$
                  port:
                    description: Port on which webhooks are received. Default 8080.
                    type: integer
                    maximum: 65535
                    minimum: 1
                  shutdownDelay:
                    description: >-
                      How long a stopping worker still accepts requests. Must be less than
                      drainTimeout. Default 5s, 0s in local runs.
                    maxLength: 32
                    type: string
                    pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
                type: object
              inbox:
                description: How received messages are stored and forwarded.
                type: object
                properties:
                  basePath:
                    description: Path prefix of all http sources. Default /inbox.
                    maxLength: 255
                    pattern: ^/
                    type: string
                  bodyTimeout:
                    description: Longest time to receive a request body. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  forwarding:
                    description: Forwards messages of push sources through the outbox.
                    type: object
                    properties:
                      batchSize:
                        description: Messages per read. Default 500.
                        type: integer
                        maximum: 10000
                        minimum: 1
                      enabled:
                        description: Whether messages are forwarded. Default true.
                        type: boolean
                      maxAttempts:
                        description: "Failed attempts after which a forwarded message becomes a dead letter. Default: outbox.maxAttempts."
                        format: int32
                        maximum: 1000000
                        minimum: 1
                        type: integer
                      pendingGaugeInterval:
                        description: |-
                          How often the backlog of the inbox is counted for metrics, even if forwarding is disabled. Default 5s. Expensive counts
                          are rarer, as in the outbox.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      pollInterval:
                        description: |-
                          Longest pause between two reads of an idle worker. Default 100ms, or 1s without a push Source. It grows to 10s
                          while the outbox is read every 2s, if no Source has an initialDelay.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  maxBodySize:
                    description: |-
                      Largest request body. Default 1MiB. If a Source has auth.github, 25MiB, and with auth.meta 4MiB, as far as the
                      memory limit allows.
                    maxLength: 32
                    type: string
                    pattern: ^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$
                  maxBytesInFlight:
                    description: >-
                      Total size of request bodies in memory. Default 64MiB, at most an eighth of the
                      memory limit.
                    maxLength: 32
                    type: string
                    pattern: ^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$
                  maxCrashes:
                    description: >-
                      How often the outbox may refuse a forwarded message before it becomes a dead
                      letter. Default 5.
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  storeRetryWindow:
                    description: |-
                      How long a broker source retries to store a message before it returns it to the broker. 0s = no retry. Default
                      30s.
                    maxLength: 32
                    type: string
                    pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
                  storeTimeout:
                    description: >-
                      How long an http source tries to store a message before it responds with 500.
                      Default 5s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
              networkPolicy:
                description: The NetworkPolicy of the worker pods.
                type: object
                properties:
                  dataFrom:
                    description: "Who can reach the data port, written like from in an ingress rule. Default: everyone."
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              maxLength: 65536
                              type: string
                            except:
                              items:
                                maxLength: 65536
                                type: string
                              type: array
                              maxItems: 64
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 65536
                                    type: string
                                  operator:
                                    maxLength: 65536
                                    type: string
                                  values:
                                    items:
                                      maxLength: 65536
                                      type: string
                                    type: array
                                    maxItems: 64
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                              maxItems: 64
                            matchLabels:
                              additionalProperties:
                                maxLength: 65536
                                type: string
                              type: object
                              maxProperties: 64
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 65536
                                    type: string
                                  operator:
                                    maxLength: 65536
                                    type: string
                                  values:
                                    items:
                                      maxLength: 65536
                                      type: string
                                    type: array
                                    maxItems: 64
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                              maxItems: 64
                            matchLabels:
                              additionalProperties:
                                maxLength: 65536
                                type: string
                              type: object
                              maxProperties: 64
                          type: object
                      type: object
                    type: array
                    maxItems: 64
                  enabled:
                    description: |-
                      Creates a NetworkPolicy for incoming connections. Only the operator can then reach the management port. Default
                      false.
                    type: boolean
                  managementFrom:
                    description: >-
                      Who can reach the management port in addition to the operator, written like
                      from in an ingress rule.
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              maxLength: 65536
                              type: string
                            except:
                              items:
                                maxLength: 65536
                                type: string
                              type: array
                              maxItems: 64
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 65536
                                    type: string
                                  operator:
                                    maxLength: 65536
                                    type: string
                                  values:
                                    items:
                                      maxLength: 65536
                                      type: string
                                    type: array
                                    maxItems: 64
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                              maxItems: 64
                            matchLabels:
                              additionalProperties:
                                maxLength: 65536
                                type: string
                              type: object
                              maxProperties: 64
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 65536
                                    type: string
                                  operator:
                                    maxLength: 65536
                                    type: string
                                  values:
                                    items:
                                      maxLength: 65536
                                      type: string
                                    type: array
                                    maxItems: 64
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                              maxItems: 64
                            matchLabels:
                              additionalProperties:
                                maxLength: 65536
                                type: string
                              type: object
                              maxProperties: 64
                          type: object
                      type: object
                    type: array
                    maxItems: 64
              outbox:
                description: How messages are read from the outbox and retried.
                type: object
                properties:
                  backoff:
                    description: Delays between attempts. They double from initial (1s) to max (10m).
                    type: object
                    properties:
                      initial:
                        description: Delay before the second attempt.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      max:
                        description: Longest delay.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  batchSize:
                    description: Messages per read. Default 1000.
                    type: integer
                    maximum: 10000
                    minimum: 1
                  claimTimeout:
                    description: >-
                      How long the messages of a killed worker wait until another worker delivers
                      them, at least 3s. Default 15s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  maxAttempts:
                    description: |-
                      Failed attempts after which a message becomes a dead letter, unless its row sets max_attempts. Default 15, which
                      takes about an hour.
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  maxCrashes:
                    description: >-
                      Worker crashes during its delivery after which a message becomes a dead letter.
                      Default 5.
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  maxInFlight:
                    description: >-
                      Messages that a worker delivers at the same time. A batch counts as one.
                      Default 512.
                    type: integer
                    maximum: 100000
                    minimum: 1
                  maxInFlightBytes:
                    description: >-
                      Total payload size of these messages. Default 64MiB, at most an eighth of the
                      memory limit.
                    maxLength: 32
                    type: string
                    pattern: ^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$
                  maxPayloadSize:
                    description: >-
                      Messages with a larger payload become dead letters. Default 16MiB. A small
                      memory limit lowers it.
                    maxLength: 32
                    type: string
                    pattern: ^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$
                  onSent:
                    description: "What happens to a delivered message: Keep or Delete. Default Keep."
                    enum:
                    - Keep
                    - Delete
                    type: string
                  pendingGaugeInterval:
                    description: |-
                      How often the backlog is counted for metrics. Default 5s. Expensive counts, as of more than 5,000 messages, are up
                      to four times rarer, but not beyond 20s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  pollInterval:
                    description: |-
                      Longest pause between two reads of an idle worker. Default 100ms, and 2s after ten seconds without messages
                      where PostgreSQL notifies the worker.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
              paused:
                description: Stops all workers after they have finished their deliveries. Default false.
                type: boolean
              pod:
                description: Settings of the worker pods, such as image and resources.
                type: object
                properties:
                  affinity:
                    description: Affinity, as in a pod.
                    type: object
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                  type: object
                                weight:
                                  maximum: 2147483647
                                  minimum: -2147483647
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                            maxItems: 64
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                  type: object
                                type: array
                                maxItems: 64
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                maxLength: 65536
                                                type: string
                                              operator:
                                                maxLength: 65536
                                                type: string
                                              values:
                                                items:
                                                  maxLength: 65536
                                                  type: string
                                                type: array
                                                maxItems: 64
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          maxItems: 64
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 65536
                                            type: string
                                          type: object
                                          maxProperties: 64
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        maxLength: 65536
                                        type: string
                                      type: array
                                      maxItems: 64
                                    mismatchLabelKeys:
                                      items:
                                        maxLength: 65536
                                        type: string
                                      type: array
                                      maxItems: 64
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                maxLength: 65536
                                                type: string
                                              operator:
                                                maxLength: 65536
                                                type: string
                                              values:
                                                items:
                                                  maxLength: 65536
                                                  type: string
                                                type: array
                                                maxItems: 64
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          maxItems: 64
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 65536
                                            type: string
                                          type: object
                                          maxProperties: 64
                                      type: object
                                    namespaces:
                                      items:
                                        maxLength: 65536
                                        type: string
                                      type: array
                                      maxItems: 64
                                    topologyKey:
                                      maxLength: 65536
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  maximum: 2147483647
                                  minimum: -2147483647
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                            maxItems: 64
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 65536
                                        type: string
                                      type: object
                                      maxProperties: 64
                                  type: object
                                matchLabelKeys:
                                  items:
                                    maxLength: 65536
                                    type: string
                                  type: array
                                  maxItems: 64
                                mismatchLabelKeys:
                                  items:
                                    maxLength: 65536
                                    type: string
                                  type: array
                                  maxItems: 64
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 65536
                                        type: string
                                      type: object
                                      maxProperties: 64
                                  type: object
                                namespaces:
                                  items:
                                    maxLength: 65536
                                    type: string
                                  type: array
                                  maxItems: 64
                                topologyKey:
                                  maxLength: 65536
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                            maxItems: 64
                        type: object
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                maxLength: 65536
                                                type: string
                                              operator:
                                                maxLength: 65536
                                                type: string
                                              values:
                                                items:
                                                  maxLength: 65536
                                                  type: string
                                                type: array
                                                maxItems: 64
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          maxItems: 64
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 65536
                                            type: string
                                          type: object
                                          maxProperties: 64
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        maxLength: 65536
                                        type: string
                                      type: array
                                      maxItems: 64
                                    mismatchLabelKeys:
                                      items:
                                        maxLength: 65536
                                        type: string
                                      type: array
                                      maxItems: 64
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                maxLength: 65536
                                                type: string
                                              operator:
                                                maxLength: 65536
                                                type: string
                                              values:
                                                items:
                                                  maxLength: 65536
                                                  type: string
                                                type: array
                                                maxItems: 64
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                          maxItems: 64
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 65536
                                            type: string
                                          type: object
                                          maxProperties: 64
                                      type: object
                                    namespaces:
                                      items:
                                        maxLength: 65536
                                        type: string
                                      type: array
                                      maxItems: 64
                                    topologyKey:
                                      maxLength: 65536
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  maximum: 2147483647
                                  minimum: -2147483647
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                            maxItems: 64
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 65536
                                        type: string
                                      type: object
                                      maxProperties: 64
                                  type: object
                                matchLabelKeys:
                                  items:
                                    maxLength: 65536
                                    type: string
                                  type: array
                                  maxItems: 64
                                mismatchLabelKeys:
                                  items:
                                    maxLength: 65536
                                    type: string
                                  type: array
                                  maxItems: 64
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            maxLength: 65536
                                            type: string
                                          operator:
                                            maxLength: 65536
                                            type: string
                                          values:
                                            items:
                                              maxLength: 65536
                                              type: string
                                            type: array
                                            maxItems: 64
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                      maxItems: 64
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 65536
                                        type: string
                                      type: object
                                      maxProperties: 64
                                  type: object
                                namespaces:
                                  items:
                                    maxLength: 65536
                                    type: string
                                  type: array
                                  maxItems: 64
                                topologyKey:
                                  maxLength: 65536
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                            maxItems: 64
                        type: object
                  annotations:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: Additional annotations of the pods.
                    type: object
                    maxProperties: 64
                  env:
                    description: Environment variables of the container, as in a pod.
                    items:
                      properties:
                        name:
                          maxLength: 65536
                          type: string
                        value:
                          maxLength: 65536
                          type: string
                        valueFrom:
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  maxLength: 65536
                                  type: string
                                name:
                                  maxLength: 65536
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                            fieldRef:
                              properties:
                                apiVersion:
                                  maxLength: 65536
                                  type: string
                                fieldPath:
                                  maxLength: 65536
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            fileKeyRef:
                              properties:
                                key:
                                  maxLength: 65536
                                  type: string
                                optional:
                                  type: boolean
                                path:
                                  maxLength: 65536
                                  type: string
                                volumeName:
                                  maxLength: 65536
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                            resourceFieldRef:
                              properties:
                                containerName:
                                  maxLength: 65536
                                  type: string
                                divisor:
                                  x-kubernetes-int-or-string: true
                                resource:
                                  maxLength: 65536
                                  type: string
                              required:
                              - resource
                              type: object
                            secretKeyRef:
                              properties:
                                key:
                                  maxLength: 65536
                                  type: string
                                name:
                                  maxLength: 65536
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                          type: object
                      required:
                      - name
                      type: object
                    type: array
                    maxItems: 64
                  extraVolumeMounts:
                    description: Additional volume mounts of the container, as in a pod.
                    items:
                      properties:
                        mountPath:
                          maxLength: 65536
                          type: string
                        mountPropagation:
                          maxLength: 65536
                          type: string
                        name:
                          maxLength: 65536
                          type: string
                        readOnly:
                          type: boolean
                        recursiveReadOnly:
                          maxLength: 65536
                          type: string
                        subPath:
                          maxLength: 65536
                          type: string
                        subPathExpr:
                          maxLength: 65536
                          type: string
                      required:
                      - mountPath
                      - name
                      type: object
                    type: array
                    maxItems: 64
                  extraVolumes:
                    description: >-
                      Additional volumes of type secret, configMap, csi, projected or emptyDir, as in
                      a pod.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                    maxItems: 64
                  hostAliases:
                    description: Additional entries of /etc/hosts, as in a pod.
                    items:
                      properties:
                        hostnames:
                          items:
                            maxLength: 65536
                            type: string
                          type: array
                          maxItems: 64
                        ip:
                          maxLength: 65536
                          type: string
                      required:
                      - ip
                      type: object
                    type: array
                    maxItems: 64
                  image:
                    description: Image of the workers.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  imagePullSecrets:
                    description: Secrets for pulling the image.
                    items:
                      description: Name of an object in the same namespace.
                      properties:
                        name:
                          description: Name of the object.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    maxItems: 64
                  labels:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: Additional labels of the pods.
                    type: object
                    maxProperties: 64
                  logLevel:
                    description: Log filter, such as info or debug. Default info.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  nodeSelector:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: Node selector, as in a pod.
                    type: object
                    maxProperties: 64
                  priorityClassName:
                    description: Priority class, as in a pod.
                    maxLength: 253
                    minLength: 1
                    type: string
                  resources:
                    description: Resources of the container, as in a pod.
                    type: object
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              maxLength: 65536
                              type: string
                            request:
                              maxLength: 65536
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        maxItems: 64
                      limits:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        type: object
                        maxProperties: 64
                      requests:
                        additionalProperties:
                          x-kubernetes-preserve-unknown-fields: true
                        type: object
                        maxProperties: 64
                  securityContext:
                    description: Security context of the pod.
                    type: object
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            maxLength: 65536
                            type: string
                          type:
                            maxLength: 65536
                            type: string
                        required:
                        - type
                        type: object
                      fsGroup:
                        maximum: 9007199254740991
                        minimum: -9007199254740991
                        type: integer
                      fsGroupChangePolicy:
                        maxLength: 65536
                        type: string
                      runAsGroup:
                        maximum: 9007199254740991
                        minimum: -9007199254740991
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        maximum: 9007199254740991
                        minimum: -9007199254740991
                        type: integer
                      seLinuxChangePolicy:
                        maxLength: 65536
                        type: string
                      seLinuxOptions:
                        properties:
                          level:
                            maxLength: 65536
                            type: string
                          role:
                            maxLength: 65536
                            type: string
                          type:
                            maxLength: 65536
                            type: string
                          user:
                            maxLength: 65536
                            type: string
                        type: object
                      seccompProfile:
                        properties:
                          localhostProfile:
                            maxLength: 65536
                            type: string
                          type:
                            maxLength: 65536
                            type: string
                        required:
                        - type
                        type: object
                      supplementalGroups:
                        items:
                          maximum: 9007199254740991
                          minimum: -9007199254740991
                          type: integer
                        type: array
                        maxItems: 64
                      supplementalGroupsPolicy:
                        maxLength: 65536
                        type: string
                      sysctls:
                        items:
                          properties:
                            name:
                              maxLength: 65536
                              type: string
                            value:
                              maxLength: 65536
                              type: string
                          required:
                          - name
                          - value
                          type: object
                        type: array
                        maxItems: 64
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            maxLength: 65536
                            type: string
                          gmsaCredentialSpecName:
                            maxLength: 65536
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            maxLength: 65536
                            type: string
                        type: object
                  serviceAccountAnnotations:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: >-
                      Annotations of the ServiceAccount that the operator creates, such as the role
                      of a cloud provider.
                    type: object
                    maxProperties: 64
                  serviceAccountName:
                    description: ServiceAccount of the workers, instead of the one that the operator creates.
                    maxLength: 253
                    minLength: 1
                    type: string
                  sidecars:
                    description: |-
                      Containers next to each worker, such as the auth proxy of a database, as in a pod. They start before the worker
                      and stop after it, and cannot be privileged.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                    maxItems: 64
                  tolerations:
                    description: Tolerations, as in a pod.
                    items:
                      properties:
                        effect:
                          maxLength: 65536
                          type: string
                        key:
                          maxLength: 65536
                          type: string
                        operator:
                          maxLength: 65536
                          type: string
                        tolerationSeconds:
                          maximum: 9007199254740991
                          minimum: -9007199254740991
                          type: integer
                        value:
                          maxLength: 65536
                          type: string
                      type: object
                    type: array
                    maxItems: 64
                  topologySpreadConstraints:
                    description: Topology spread constraints, as in a pod.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 65536
                                    type: string
                                  operator:
                                    maxLength: 65536
                                    type: string
                                  values:
                                    items:
                                      maxLength: 65536
                                      type: string
                                    type: array
                                    maxItems: 64
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                              maxItems: 64
                            matchLabels:
                              additionalProperties:
                                maxLength: 65536
                                type: string
                              type: object
                              maxProperties: 64
                          type: object
                        matchLabelKeys:
                          items:
                            maxLength: 65536
                            type: string
                          type: array
                          maxItems: 64
                        maxSkew:
                          maximum: 2147483647
                          minimum: -2147483647
                          type: integer
                        minDomains:
                          maximum: 2147483647
                          minimum: -2147483647
                          type: integer
                        nodeAffinityPolicy:
                          maxLength: 65536
                          type: string
                        nodeTaintsPolicy:
                          maxLength: 65536
                          type: string
                        topologyKey:
                          maxLength: 65536
                          type: string
                        whenUnsatisfiable:
                          maxLength: 65536
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    type: array
                    maxItems: 64
              replicas:
                default: 1
                description: >-
                  Number of worker pods. Ignored while autoscaling is set. Default 1, or the
                  chart's relayDefaults.replicas.
                format: int32
                maximum: 1000
                minimum: 0
                type: integer
              retention:
                description: When finished messages are deleted. By default they are kept forever.
                type: object
                properties:
                  inbox:
                    description: >-
                      Processed messages and dead letters of the inbox. QueueBox no longer recognizes
                      repeats of deleted messages.
                    type: object
                    properties:
                      batchSize:
                        description: Messages per DELETE statement. Default 1000.
                        type: integer
                        maximum: 100000
                        minimum: 1
                      cleanupInterval:
                        description: Pause between two cleanups. Default 1h.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      deadMaxAge:
                        description: Deletes dead letters that are older. By default they stay.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      maxAge:
                        description: >-
                          Deletes processed messages that are older. Choose a longer time than senders
                          take to repeat a message.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  outbox:
                    description: Delivered messages and dead letters of the outbox.
                    x-kubernetes-validations:
                    - message: set an age or a count, not both
                      rule: "!(has(self.maxCount) && has(self.maxAge)) && !(has(self.deadMaxCount) && has(self.deadMaxAge))"
                    properties:
                      batchSize:
                        description: Messages per DELETE statement. Default 1000.
                        type: integer
                        maximum: 100000
                        minimum: 1
                      cleanupInterval:
                        description: Pause between two cleanups. Default 1h.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      deadMaxAge:
                        description: Deletes dead letters that are older. By default they stay.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      deadMaxCount:
                        description: >-
                          Keeps this number of the newest dead letters, and deletes the others, however
                          young. Prefer deadMaxAge.
                        format: int64
                        maximum: 1000000000000
                        minimum: 1
                        type: integer
                      maxAge:
                        description: Deletes delivered messages that are older.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      maxCount:
                        description: Keeps this number of the newest delivered messages, and deletes the others.
                        format: int64
                        maximum: 1000000000000
                        minimum: 1
                        type: integer
                    type: object
              routes:
                description: Which topics go to which destinations. The first route that matches is used.
                items:
                  description: Sends messages with certain topics to one or more destinations.
                  properties:
                    destinations:
                      description: >-
                        Names of Destinations. Each of them gets every message. Required unless drop is
                        true.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 16
                      minItems: 1
                      type: array
                    drop:
                      description: Finishes the messages without delivering them. Default false.
                      type: boolean
                    routingKey:
                      description: Template for the routing key or record key. It replaces that of the destination.
                      maxLength: 16384
                      type: string
                    routingKeyMissingFieldDefault:
                      description: |-
                        Value for placeholders of routingKey that are missing in the message. Without it, such a message becomes a dead
                        letter.
                      maxLength: 255
                      type: string
                    topics:
                      description: Topic patterns. * stands for one segment without a dot, ** for any text.
                      items:
                        maxLength: 255
                        minLength: 1
                        type: string
                      maxItems: 64
                      minItems: 1
                      type: array
                    transform:
                      description: >-
                        Changes the payload before each attempt. The transform of the destination
                        follows.
                      type: object
                      properties:
                        expression:
                          description: JSONata expression.
                          maxLength: 16384
                          minLength: 1
                          type: string
                        maxDepth:
                          description: Deepest nesting of one evaluation. Default 100.
                          type: integer
                          maximum: 10000
                          minimum: 1
                        onError:
                          description: |-
                            What happens when the transform fails: Fail (retry), Skip (use the payload unchanged) or Dead (dead letter).
                            Default Fail.
                          enum:
                          - Fail
                          - Skip
                          - Dead
                          type: string
                        payloadAs:
                          description: |-
                            How the expression gets a payload. Json: parsed. Text: as a string with its JSON, exactly as it is stored.
                            $rawJson() puts such a string into the result as JSON. Default Json.
                          enum:
                          - Json
                          - Text
                          type: string
                        timeout:
                          description: Processor time that one evaluation may use. Default 100ms.
                          maxLength: 32
                          type: string
                          pattern: >-
                            ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      required:
                      - expression
                    when:
                      description: >-
                        JSONata condition on the payload, $key and $headers. If it is false, the next
                        route is tested.
                      maxLength: 16384
                      minLength: 1
                      type: string
                  required:
                  - topics
                  type: object
                  x-kubernetes-validations:
                  - message: "set either destinations or drop: true"
                    rule: has(self.destinations) != (has(self.drop) && self.drop)
                maxItems: 256
                type: array
              service:
                description: |-
                  The Service that receives webhooks. It is created for the first http Source. While this field is set, it stays
                  after the last one is deleted.
                x-kubernetes-validations:
                - message: loadBalancerClass and loadBalancerSourceRanges require type LoadBalancer
                  rule: "!(has(self.loadBalancerClass) || has(self.loadBalancerSourceRanges)) || (has(self.type) && self.type == 'LoadBalancer')"
                - message: externalTrafficPolicy requires type NodePort or LoadBalancer
                  rule: "!has(self.externalTrafficPolicy) || (has(self.type) && self.type != 'ClusterIP')"
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: Annotations of the Service, such as those of a cloud's load balancer.
                    type: object
                    maxProperties: 64
                  externalTrafficPolicy:
                    description: Which workers get the requests that arrive at a node.
                    enum:
                    - Cluster
                    - Local
                    type: string
                  internalTrafficPolicy:
                    description: Which workers get the requests that arrive at a node.
                    enum:
                    - Cluster
                    - Local
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                      maxLength: 2048
                    description: Additional labels of the Service.
                    type: object
                    maxProperties: 64
                  loadBalancerClass:
                    description: Implementation of the load balancer. Kubernetes refuses to change it later.
                    type: string
                    maxLength: 2048
                  loadBalancerSourceRanges:
                    description: "Ranges of the addresses that may reach the load balancer, such as 192.0.2.0/24. Default: all."
                    items:
                      type: string
                      maxLength: 2048
                    maxItems: 256
                    type: array
                  type:
                    description: How a Service is exposed.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              strategy:
                description: >-
                  How worker pods are replaced. The rollout check needs an old pod that keeps
                  running.
                x-kubernetes-validations:
                - message: rollingUpdate requires type RollingUpdate
                  rule: "!has(self.rollingUpdate) || !has(self.type) || self.type == 'RollingUpdate'"
                properties:
                  rollingUpdate:
                    description: Limits of a rolling update.
                    type: object
                    properties:
                      maxSurge:
                        description: Number or percentage of additional pods. Default 25%.
                        x-kubernetes-int-or-string: true
                      maxUnavailable:
                        description: Number or percentage of pods that may stop before new ones are ready. Default 0.
                        x-kubernetes-int-or-string: true
                  type:
                    description: Whether old and new pods run at the same time.
                    enum:
                    - RollingUpdate
                    - Recreate
                    type: string
                type: object
              wakeUp:
                description: How idle workers notice new messages.
                type: object
                properties:
                  connection:
                    description: >-
                      A direct connection for notifications, if the database is behind a connection
                      pooler such as PgBouncer.
                    type: object
                    properties:
                      database:
                        description: Name of the database.
                        maxLength: 255
                        minLength: 1
                        type: string
                      host:
                        description: Host name or IP address.
                        maxLength: 255
                        minLength: 1
                        type: string
                      passwordFrom:
                        description: Password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      port:
                        description: Port.
                        type: integer
                        maximum: 65535
                        minimum: 1
                      tls:
                        description: Encryption of the connection.
                        x-kubernetes-validations:
                        - message: certFrom and keyFrom must be set together
                          rule: has(self.certFrom) == has(self.keyFrom)
                        properties:
                          caFrom:
                            description: CA certificates that are trusted, instead of those of the system.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              configMapKeyRef:
                                description: Key of a ConfigMap.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          certFrom:
                            description: Client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          keyFrom:
                            description: Private key of the client certificate.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          mode:
                            description: |-
                              How strictly the server is verified. Default VerifyFull if caFrom, awsIam or googleIam is set and for sqlserver, otherwise Prefer.
                              VerifyCAOnly accepts any host name, but only certificates from caFrom.
                            enum:
                            - Disable
                            - Prefer
                            - Require
                            - VerifyCA
                            - VerifyFull
                            - VerifyCAOnly
                            type: string
                        type: object
                      username:
                        description: User name.
                        maxLength: 255
                        minLength: 1
                        type: string
                  mode:
                    description: >-
                      Auto uses notifications of the database if it supports them, Polling never
                      does. Default Auto.
                    enum:
                    - Auto
                    - Polling
                    type: string
            type: object
            x-kubernetes-validations:
            - message: the kind of the database is immutable; create a new object instead
              rule: "!has(self.database) || !has(oldSelf.database) || (has(self.database.postgres) == has(oldSelf.database.postgres) && has(self.database.sqlserver) == has(oldSelf.database.sqlserver) && has(self.database.mysql) == has(oldSelf.database.mysql) && has(self.database.sqlite) == has(oldSelf.database.sqlite))"
          status:
            description: Status of a Relay.
            type: object
            properties:
              adminEnabled:
                description: >-
                  True if the admin API and the console are enabled, by spec.admin or by the
                  defaults of the installation.
                type: boolean
              backlog:
                description: The backlog of the outbox with the time at which it was counted.
                type: object
                properties:
                  dead:
                    description: Dead letters.
                    format: int64
                    type: integer
                  observedAt:
                    description: Time of the count.
                    format: date-time
                    type: string
                  oldestSeconds:
                    description: How long the oldest message has been ready for delivery, in seconds.
                    format: int64
                    type: integer
                  pending:
                    description: Messages that wait for delivery.
                    format: int64
                    type: integer
                  startable:
                    description: Messages that wait only for a worker.
                    format: int64
                    type: integer
              conditions:
                description: Conditions such as Ready, each with its reason.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      maxLength: 2048
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    reason:
                      maxLength: 2048
                      type: string
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      maxLength: 2048
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                maxItems: 64
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
              configHash:
                description: Hash of the configuration that the workers use.
                type: string
                maxLength: 2048
              database:
                description: "Kind of the database: postgres, sqlserver or mysql."
                type: string
                maxLength: 2048
              dead:
                description: Dead letters.
                format: int64
                type: integer
              observedGeneration:
                description: Generation of the manifest that this status describes. -1 = not processed yet.
                format: int64
                type: integer
              oldest:
                description: How long the oldest message has been ready for delivery.
                type: string
                maxLength: 2048
              paused:
                description: True if spec.paused stops the workers, otherwise False.
                type: string
                maxLength: 2048
              pending:
                description: >-
                  Messages that wait for delivery. Absent if no worker has reported a number for
                  five minutes.
                format: int64
                type: integer
              readyReplicas:
                description: Worker pods that are ready.
                format: int32
                type: integer
              replicas:
                description: Worker pods.
                format: int32
                type: integer
              reportedAt:
                description: |-
                  When the operator last wrote this status. It does so about once a minute, so an old time means that no operator
                  is running.
                format: date-time
                type: string
              selector:
                description: Label selector of the worker pods.
                type: string
                maxLength: 2048
              summary:
                description: The most important fact in one line.
                type: string
                maxLength: 2048
              version:
                description: >-
                  Version of QueueBox that the workers last reported. During an upgrade several,
                  separated by commas.
                type: string
                maxLength: 2048
              workers:
                description: Ready and desired worker pods, such as 1/2.
                type: string
                maxLength: 2048
            default:
              observedGeneration: -1
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: destinations.queuebox.io
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: queuebox.io
  names:
    categories:
    - queuebox
    kind: Destination
    plural: destinations
    shortNames:
    - qbd
    singular: destination
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.type
      name: Type
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Delivering")].status
      name: Delivering
      type: string
    - jsonPath: .status.endpoint
      name: Endpoint
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.summary
      name: Status
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A named exit: messages are delivered there at least once."
        properties:
          spec:
            description: Receives messages from the outbox, at least once each.
            properties:
              backoff:
                description: "Delays between attempts. Default: outbox.backoff of the Relay, or 5s to 6h with endpointsFrom if that is unset."
                type: object
                properties:
                  initial:
                    description: Delay before the second attempt.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  max:
                    description: Longest delay.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
              batch:
                description: >-
                  Sends several messages in one request to HTTP, Kafka or Pub/Sub. {} uses the
                  defaults. Kafka has it by default, unless limits has a rate or maxInFlight.
                x-kubernetes-validations:
                - message: maxWait must be at most 5s
                  rule: "!has(self.maxWait) || self.maxWait.contains('d') || duration(self.maxWait) <= duration('5s')"
                properties:
                  element:
                    description: "Message: each element has id, topic, key, headers and payload. Payload: it is the payload alone. Default Message."
                    enum:
                    - Message
                    - Payload
                    type: string
                  format:
                    description: JsonArray or JsonLines. Default JsonArray.
                    enum:
                    - JsonArray
                    - JsonLines
                    type: string
                  maxBytes:
                    description: Largest body. A larger message is sent alone. Default 1MiB.
                    maxLength: 32
                    type: string
                    pattern: ^(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(B|[KMGT]iB?|[kMGT])$
                  maxMessages:
                    description: Most messages in a request. Default 100, or 1000 with kafka and pubsub.
                    type: integer
                    maximum: 1000
                    minimum: 1
                  maxWait:
                    description: How long a message waits for others to fill its request, at most 5s. Default 0s.
                    maxLength: 32
                    type: string
                    pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
                  transform:
                    description: |-
                      Makes the body from the array of elements. With JsonLines, each item of its result is a line. onError must not
                      be Skip.
                    type: object
                    properties:
                      expression:
                        description: JSONata expression.
                        maxLength: 16384
                        minLength: 1
                        type: string
                      maxDepth:
                        description: Deepest nesting of one evaluation. Default 100.
                        type: integer
                        maximum: 10000
                        minimum: 1
                      onError:
                        description: |-
                          What happens when the transform fails: Fail (retry), Skip (use the payload unchanged) or Dead (dead letter).
                          Default Fail.
                        enum:
                        - Fail
                        - Skip
                        - Dead
                        type: string
                      payloadAs:
                        description: |-
                          How the expression gets a payload. Json: parsed. Text: as a string with its JSON, exactly as it is stored.
                          $rawJson() puts such a string into the result as JSON. Default Json.
                        enum:
                        - Json
                        - Text
                        type: string
                      timeout:
                        description: Processor time that one evaluation may use. Default 100ms.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                    required:
                    - expression
                type: object
              breaker:
                description: Pauses a destination after many failures in a row.
                type: object
                properties:
                  failures:
                    description: First attempts that must fail in a row to pause the destination. Default 10.
                    type: integer
                    maximum: 1000000
                    minimum: 1
                  mode:
                    description: Auto or Disabled. Default Auto.
                    enum:
                    - Auto
                    - Disabled
                    type: string
                  openFor:
                    description: >-
                      Longest time between two probes. If it is not set, that time doubles from 1s to
                      10s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
              cloudEvents:
                description: Sends each message as a CloudEvent. {} uses the defaults.
                type: object
                properties:
                  mode:
                    description: >-
                      Binary (attributes in headers) or Structured (attributes and payload in one
                      JSON body). Default Binary.
                    enum:
                    - Binary
                    - Structured
                    type: string
                  source:
                    description: |-
                      Source of messages without the header ce-source: a URI or a path. Default: /queuebox/ and the name of the
                      Relay.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  type:
                    description: >-
                      Template for the type of messages without the header ce-type. Default {{ topic
                      }}.
                    maxLength: 16384
                    minLength: 1
                    type: string
              fairness:
                description: Lets groups of messages, such as tenants, take turns and fail on their own.
                type: object
                properties:
                  groupBy:
                    description: |-
                      The group of a message: a template with topic, key, aggregateType, headers.NAME or payload.NAME, before any
                      transform. Messages that lack a value share one group.
                    minLength: 1
                    type: string
                    maxLength: 2048
                required:
                - groupBy
              formerNames:
                description: >-
                  Names that this Destination had before. It takes over their waiting messages,
                  dead letters and pauses.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 16
                type: array
              headerPrecedence:
                description: |-
                  Whose header is sent if the message has one of the same name: Message or Destination. Default Message for
                  the messages of your application, and Destination for those that a Source has received.
                enum:
                - Message
                - Destination
                type: string
              headerTemplates:
                additionalProperties:
                  type: string
                  maxLength: 2048
                description: |-
                  Headers whose values have placeholders, such as {{ key }}. They replace headers of the message. A header is left
                  out if one of its values is missing.
                maxProperties: 64
                type: object
              headers:
                additionalProperties:
                  type: string
                  maxLength: 2048
                description: Headers that are sent with each message.
                maxProperties: 64
                type: object
              http:
                description: Sends messages to an HTTP endpoint.
                x-kubernetes-validations:
                - message: set exactly one of url, urlFrom, endpointsFrom
                  rule: "[has(self.url), has(self.urlFrom), has(self.endpointsFrom)].filter(x, x).size() == 1"
                - message: auth is unsupported with endpointsFrom
                  rule: "!has(self.endpointsFrom) || !has(self.auth)"
                - message: "signing: set at most one of standardWebhooks, hmac"
                  rule: >-
                    has(self.endpointsFrom) || !has(self.signing) ||
                    !has(self.signing.standardWebhooks) || !has(self.signing.hmac)
                - message: set exactly one of signing.standardWebhooks.secretFrom, endpointsFrom
                  rule: "!has(self.signing) || !has(self.signing.standardWebhooks) || has(self.signing.standardWebhooks.secretFrom) != has(self.endpointsFrom)"
                - message: set exactly one of signing.hmac.secretFrom, endpointsFrom
                  rule: "!has(self.signing) || !has(self.signing.hmac) || has(self.signing.hmac.secretFrom) != has(self.endpointsFrom)"
                - message: set exactly one of signing.secretFrom, endpointsFrom
                  rule: "!has(self.signing) || !has(self.signing.like) || has(self.signing.secretFrom) != has(self.endpointsFrom)"
                - message: proxy requires endpointsFrom.allowPrivateAddresses
                  rule: "!has(self.endpointsFrom) || !has(self.proxy) || (has(self.endpointsFrom.allowPrivateAddresses) && self.endpointsFrom.allowPrivateAddresses)"
                properties:
                  auth:
                    description: Credentials that are sent.
                    x-kubernetes-validations:
                    - message: set at most one of bearer, basic, header, oauth2, google
                      rule: "[has(self.bearer), has(self.basic), has(self.header), has(self.oauth2), has(self.google)].filter(x, x).size() <= 1"
                    properties:
                      basic:
                        description: "`Authorization: Basic …`."
                        type: object
                        properties:
                          passwordFrom:
                            description: Password.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          username:
                            description: User name.
                            type: string
                            maxLength: 2048
                        required:
                        - passwordFrom
                        - username
                      bearer:
                        description: "`Authorization: Bearer <token>`."
                        type: object
                        properties:
                          tokenFrom:
                            description: The token.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - tokenFrom
                      google:
                        description: >-
                          An ID token of the worker's Google identity, as Cloud Run takes it. {} uses the
                          defaults.
                        type: object
                        properties:
                          audience:
                            description: "Audience of the token. Default: scheme, host and port of url. Required with urlFrom."
                            maxLength: 2048
                            minLength: 1
                            type: string
                      header:
                        description: A secret value in any header.
                        type: object
                        properties:
                          name:
                            description: Name of the header. Default Authorization.
                            maxLength: 255
                            minLength: 1
                            type: string
                          valueFrom:
                            description: Value of the header.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - valueFrom
                      oauth2:
                        description: OAuth 2 client credentials.
                        x-kubernetes-validations:
                        - message: set exactly one of clientSecretFrom, clientAssertionFrom
                          rule: "[has(self.clientSecretFrom), has(self.clientAssertionFrom)].filter(x, x).size() == 1"
                        - message: clientSecretFrom requires clientId
                          rule: "!has(self.clientSecretFrom) || has(self.clientId)"
                        properties:
                          clientAssertionFrom:
                            description: >-
                              A signed JWT instead of a client secret, such as the token file of a Kubernetes
                              service account.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          clientAuthentication:
                            description: "How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form."
                            enum:
                            - Form
                            - Basic
                            type: string
                          clientId:
                            description: Client ID. Required with clientSecretFrom.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          clientSecretFrom:
                            description: Client secret.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          extraParams:
                            additionalProperties:
                              type: string
                              maxLength: 2048
                            description: Additional form fields of the token request.
                            type: object
                            maxProperties: 64
                          scope:
                            description: Requested scope.
                            type: string
                            maxLength: 2048
                          tokenUrl:
                            description: URL of the token endpoint.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - tokenUrl
                        type: object
                    type: object
                  endpointsFrom:
                    description: >-
                      Sends each message to the endpoints of its tenant, which a table of the
                      application lists, instead of url.
                    type: object
                    properties:
                      allowHttp:
                        description: Allows URLs that begin with http://. Default false.
                        type: boolean
                      allowPrivateAddresses:
                        description: Allows addresses that are not on the internet. Default false.
                        type: boolean
                      blockedNetworks:
                        description: >-
                          Further networks that no URL may lead to, such as 11.0.0.0/8. They are refused
                          with allowPrivateAddresses too.
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                        maxItems: 256
                        type: array
                      disableAfter:
                        description: Disables an endpoint whose attempts have all failed for this long. Default 5d.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      disabledTopic:
                        description: >-
                          Topic of a message that is published when an endpoint is disabled. By default
                          there is none.
                        maxLength: 255
                        minLength: 1
                        type: string
                      failingAfter:
                        description: >-
                          How long all attempts at an endpoint must fail before that is announced.
                          Default 1h.
                        maxLength: 32
                        type: string
                        pattern: >-
                          ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                      failingTopic:
                        description: >-
                          Topic of a message that is published when an endpoint has been failing for
                          failingAfter. By default there is none.
                        maxLength: 255
                        minLength: 1
                        type: string
                      headersColumn:
                        description: >-
                          Column with a JSON object of each endpoint's own headers. By default there is
                          none.
                        maxLength: 63
                        minLength: 1
                        type: string
                      keepMissedFor:
                        description: >-
                          For this long after its disabled_at, an endpoint gets its messages as dead
                          letters, which you can replay. Default 7d.
                        maxLength: 32
                        type: string
                        pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
                      maxAttempts:
                        description: |-
                          Failed attempts after which a copy becomes a dead letter. Default: outbox.maxAttempts if the Relay sets it, else 24,
                          which take about three days.
                        format: int32
                        maximum: 1000000
                        minimum: 1
                        type: integer
                      ordered:
                        description: With false, a message does not wait for earlier ones of its key. Default true.
                        type: boolean
                      recoveredTopic:
                        description: >-
                          Topic of a message that is published when such an endpoint works again. By
                          default there is none.
                        maxLength: 255
                        minLength: 1
                        type: string
                      table:
                        description: >-
                          NAME in the schema of the outbox, or SCHEMA.NAME. "queuebox generate endpoints"
                          prints the table.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      tenant:
                        description: Template that gives the tenant of a message, such as {{ headers.tenant }}.
                        minLength: 1
                        type: string
                        maxLength: 2048
                    required:
                    - table
                    - tenant
                  forwardQuery:
                    description: >-
                      Adds the query of a received webhook to the URL. Its Source needs
                      http.storeQuery. Default false.
                    type: boolean
                  method:
                    description: Method of the requests. GET sends no body. Default POST.
                    enum:
                    - POST
                    - PUT
                    - PATCH
                    - DELETE
                    - GET
                    type: string
                  permanentStatuses:
                    description: |-
                      Response codes after which a message is not retried but becomes a dead letter: numbers from 300 to 599, 4xx or
                      5xx.
                    items:
                      description: >-
                        IntOrString is a type that can hold an int32 or a string.  When used in JSON or
                        YAML marshalling and unmarshalling, it produces or consumes the inner type. 
                        This allows you to have, for example, a JSON field that can accept a name or number.
                      x-kubernetes-int-or-string: true
                    type: array
                    maxItems: 64
                  proxy:
                    description: >-
                      Forward proxy for all requests, also those for OAuth 2 tokens. HTTP_PROXY and
                      HTTPS_PROXY are not read.
                    x-kubernetes-validations:
                    - message: username and passwordFrom must be set together
                      rule: has(self.username) == has(self.passwordFrom)
                    properties:
                      passwordFrom:
                        description: Its password.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      url:
                        description: Address of the proxy, such as http://proxy.internal:3128.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      username:
                        description: User name for Basic authentication at the proxy.
                        minLength: 1
                        type: string
                        maxLength: 2048
                    required:
                    - url
                    type: object
                  signing:
                    description: >-
                      Signs each request. With endpointsFrom, the default is standardWebhooks, which
                      you can combine with another method.
                    x-kubernetes-validations:
                    - message: set at most one of hmac, like
                      rule: "[has(self.hmac), has(self.like)].filter(x, x).size() <= 1"
                    - message: secretFrom requires like
                      rule: "!has(self.secretFrom) || has(self.like)"
                    - message: previousSecretFrom requires secretFrom
                      rule: "!has(self.previousSecretFrom) || has(self.secretFrom)"
                    properties:
                      hmac:
                        description: An HMAC of the body in a header.
                        x-kubernetes-validations:
                        - message: set at most one of signedText, signaturePayloadFormat
                          rule: "[has(self.signedText), has(self.signaturePayloadFormat)].filter(x, x).size() <= 1"
                        properties:
                          algorithm:
                            description: Hash function. Default HmacSHA256.
                            enum:
                            - HmacSHA256
                            - HmacSHA512
                            - HmacSHA1
                            type: string
                          headerName:
                            description: Name of the header. Default X-Signature.
                            maxLength: 255
                            minLength: 1
                            type: string
                          secretEncoding:
                            description: >-
                              Decodes the secret to get the key. Without it, the text of the secret is the
                              key.
                            enum:
                            - Hex
                            - Base64
                            type: string
                          secretFrom:
                            description: >-
                              The secret. Required, except with endpointsFrom, where each endpoint has its
                              own.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          separator:
                            description: >-
                              Character between the entries of the header. With it, an endpoint's
                              previous_secret adds a second signature.
                            maxLength: 1
                            minLength: 1
                            type: string
                          signatureEncoding:
                            description: "How the signature is written: Hex, in lower case, or Base64. Default Hex."
                            enum:
                            - Hex
                            - Base64
                            type: string
                          signaturePayloadFormat:
                            description: "What is signed: Body, or TimestampDotBody. Default TimestampDotBody if timestampHeader is set, otherwise Body."
                            enum:
                            - TimestampDotBody
                            - Body
                            type: string
                          signaturePrefix:
                            description: Text before the signature. It may be empty. Default sha256=.
                            maxLength: 64
                            type: string
                          signedText:
                            description: |-
                              Template of what is signed, with {{ body }}, {{ timestamp }} and {{ header.NAME }}. Use it instead of
                              signaturePayloadFormat.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          timestampHeader:
                            description: >-
                              Header for the time of the request, as a whole number since 1970. With
                              separator, it may be that of the signature.
                            maxLength: 255
                            minLength: 1
                            type: string
                          timestampPrefix:
                            description: Text before the time in timestampHeader, such as t=.
                            maxLength: 64
                            minLength: 1
                            type: string
                          timestampUnit:
                            description: Unit of the time. Default Milliseconds.
                            enum:
                            - Seconds
                            - Milliseconds
                            type: string
                        type: object
                      like:
                        description: >-
                          Signs as this sender does, so that a handler that was written for it accepts
                          the requests.
                        enum:
                        - github
                        - meta
                        - paddle
                        - shopify
                        - slack
                        - stripe
                        - svix
                        - twilio
                        type: string
                      previousSecretFrom:
                        description: >-
                          Previous secret for like, which adds a second signature. Only stripe, svix and
                          paddle have room for one.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      secretFrom:
                        description: >-
                          The secret for like. Required, except with endpointsFrom, where each endpoint
                          has its own.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      standardWebhooks:
                        description: Signatures as defined by Standard Webhooks.
                        x-kubernetes-validations:
                        - message: previousSecretFrom requires secretFrom
                          rule: "!has(self.previousSecretFrom) || has(self.secretFrom)"
                        properties:
                          headerPrefix:
                            description: "How the names of the three headers begin: webhook- or svix-. Default webhook-."
                            enum:
                            - webhook-
                            - svix-
                            type: string
                          previousSecretFrom:
                            description: >-
                              Previous secret. Requests get a second signature with it while this field is
                              set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: >-
                              The secret. Required, except with endpointsFrom, where each endpoint has its
                              own.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                        type: object
                    type: object
                  successStatuses:
                    description: >-
                      Response codes from 300 to 599 that count as success like 2xx, such as 409 for
                      a repeat.
                    items:
                      type: integer
                      maximum: 599
                      minimum: 300
                    maxItems: 64
                    type: array
                  successWhen:
                    description: |-
                      JSONata condition that a response with a successful code must also meet. It reads the JSON body, $status,
                      $headers, and the body as text in $body.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  timeout:
                    description: Longest time of one attempt. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  tls:
                    description: Private CA and client certificate.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  url:
                    description: |-
                      URL that begins with http:// or https://, without credentials. Path and query may contain placeholders, such as
                      {{ key }}.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  urlFrom:
                    description: A URL that is a secret, instead of url. It has no placeholders.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                type: object
              kafka:
                description: Writes messages to a Kafka topic.
                x-kubernetes-validations:
                - message: set one of topic, topicFrom
                  rule: "[has(self.topic), has(self.topicFrom)].filter(x, x).size() >= 1"
                properties:
                  allowAutoCreateTopics:
                    description: >-
                      Lets the broker create a topic that does not exist, if it has
                      auto.create.topics.enable. Default true.
                    type: boolean
                  bootstrapServers:
                    description: Comma-separated list of host:port.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  compression:
                    description: "Compression of the records: none, gzip, snappy, lz4 or zstd. Default none."
                    enum:
                    - none
                    - gzip
                    - snappy
                    - lz4
                    - zstd
                    type: string
                  keyFormat:
                    description: |-
                      Form of the record key: Text, Int32 or Int64 (big-endian, as Java writes them), or Bytes, which decodes a key that
                      begins with "base64:". Default Text.
                    enum:
                    - Text
                    - Int32
                    - Int64
                    - Bytes
                    type: string
                  keyTemplate:
                    description: Template for the record key. Default {{ key }}.
                    maxLength: 16384
                    type: string
                  partitioner:
                    description: |-
                      Hash by which a key chooses its partition: Murmur2, as in Java's producer and Debezium, or Crc32, as in librdkafka.
                      Default Murmur2.
                    enum:
                    - Murmur2
                    - Crc32
                    type: string
                  sasl:
                    description: Login.
                    x-kubernetes-validations:
                    - message: >-
                        set one of tokenFrom, oauth2, awsIam for OAUTHBEARER, and username and
                        passwordFrom for other mechanisms
                      rule: "self.mechanism == 'OAUTHBEARER' ? ((has(self.awsIam) ? !has(self.tokenFrom) && !has(self.oauth2) : has(self.tokenFrom) != has(self.oauth2)) && !has(self.username) && !has(self.passwordFrom)) : (has(self.username) && has(self.passwordFrom) && !has(self.tokenFrom) && !has(self.oauth2) && !has(self.awsIam))"
                    properties:
                      allowPlaintext:
                        description: Lets PLAIN or OAUTHBEARER send the password or token without tls. Default false.
                        type: boolean
                      awsIam:
                        description: >-
                          Logs in to Amazon MSK with the AWS identity of the worker, for OAUTHBEARER,
                          instead of tokenFrom.
                        type: object
                        properties:
                          region:
                            description: "AWS region. Default: the one in the host name."
                            maxLength: 63
                            minLength: 1
                            type: string
                          roleArn:
                            description: "IAM role to assume. Default: use the credentials of the worker as they are."
                            maxLength: 2048
                            minLength: 1
                            type: string
                      mechanism:
                        description: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER.
                        enum:
                        - PLAIN
                        - SCRAM-SHA-256
                        - SCRAM-SHA-512
                        - OAUTHBEARER
                        type: string
                      oauth2:
                        description: >-
                          OAuth 2 client credentials that get the access tokens for OAUTHBEARER, instead
                          of tokenFrom.
                        x-kubernetes-validations:
                        - message: set exactly one of clientSecretFrom, clientAssertionFrom
                          rule: "[has(self.clientSecretFrom), has(self.clientAssertionFrom)].filter(x, x).size() == 1"
                        - message: clientSecretFrom requires clientId
                          rule: "!has(self.clientSecretFrom) || has(self.clientId)"
                        properties:
                          clientAssertionFrom:
                            description: >-
                              A signed JWT instead of a client secret, such as the token file of a Kubernetes
                              service account.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          clientAuthentication:
                            description: "How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form."
                            enum:
                            - Form
                            - Basic
                            type: string
                          clientId:
                            description: Client ID. Required with clientSecretFrom.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          clientSecretFrom:
                            description: Client secret.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          extraParams:
                            additionalProperties:
                              type: string
                              maxLength: 2048
                            description: Additional form fields of the token request.
                            type: object
                            maxProperties: 64
                          scope:
                            description: Requested scope.
                            type: string
                            maxLength: 2048
                          tokenUrl:
                            description: URL of the token endpoint.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - tokenUrl
                        type: object
                      passwordFrom:
                        description: Password. Required, except with OAUTHBEARER.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      tokenFrom:
                        description: Access token for OAUTHBEARER. A file is read again every few seconds.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      username:
                        description: User name. Required, except with OAUTHBEARER.
                        minLength: 1
                        type: string
                        maxLength: 2048
                    required:
                    - mechanism
                    type: object
                  timeout:
                    description: Longest time of one attempt, at least 2s. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  tls:
                    description: Encrypts the connection. {} trusts the CA certificates of the system.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  topic:
                    description: Name of the Kafka topic, or a template for it.
                    maxLength: 16384
                    minLength: 1
                    type: string
                  topicFrom:
                    description: Column of the outbox that contains the Kafka topic. It replaces topic.
                    enum:
                    - aggregate_type
                    - topic
                    - key
                    type: string
                required:
                - bootstrapServers
                type: object
              limits:
                description: Limits of the traffic for the whole Relay. Each worker gets its share.
                x-kubernetes-validations:
                - message: burst requires requestsPerSecond or requestsPerMinute
                  rule: "!has(self.burst) || has(self.requestsPerSecond) || has(self.requestsPerMinute)"
                - message: set at most one of requestsPerSecond, requestsPerMinute
                  rule: "[has(self.requestsPerSecond), has(self.requestsPerMinute)].filter(x, x).size() <= 1"
                properties:
                  adaptive:
                    description: >-
                      Sends less than these limits while the receiver responds with 429 or 503, or
                      times out. Default true.
                    type: boolean
                  burst:
                    description: "Deliveries that can start at once after a pause. Default: those of one second, and at least 1."
                    type: integer
                    maximum: 1000000
                    minimum: 1
                  maxInFlight:
                    description: >-
                      Most deliveries at the same time. Default 64 for http, 256 with endpointsFrom,
                      otherwise outbox.maxInFlight of the Relay.
                    type: integer
                    maximum: 100000
                    minimum: 1
                  requestsPerMinute:
                    description: >-
                      Deliveries per minute, instead of requestsPerSecond. They are spread over the
                      minute.
                    type: integer
                    maximum: 60000000
                    minimum: 1
                  requestsPerSecond:
                    description: Deliveries per second.
                    type: integer
                    maximum: 1000000
                    minimum: 1
                type: object
              maxAge:
                description: "A message that has been due for longer becomes a dead letter instead of being sent. Default: no limit."
                maxLength: 32
                type: string
                pattern: >-
                  ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
              nats:
                description: Publishes messages to a NATS subject.
                x-kubernetes-validations:
                - message: set one of subject, subjectFrom
                  rule: "[has(self.subject), has(self.subjectFrom)].filter(x, x).size() >= 1"
                properties:
                  credentialsFrom:
                    description: >-
                      Credentials file (.creds) with the JWT and the seed of a user, instead of
                      another login.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  domain:
                    description: >-
                      JetStream domain of the stream, if it is not that of the servers, as behind a
                      leaf node.
                    maxLength: 255
                    minLength: 1
                    type: string
                  jetStream:
                    description: >-
                      Waits until JetStream has stored the message. Without it, messages can be lost.
                      Default true.
                    type: boolean
                  nkeyFrom:
                    description: Seed of a user's NKey, instead of another login.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  passwordFrom:
                    description: Password.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  servers:
                    description: Comma-separated list of servers, without credentials.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  subject:
                    description: Subject, or a template for it.
                    maxLength: 16384
                    minLength: 1
                    type: string
                  subjectFrom:
                    description: Column of the outbox that contains the subject. It replaces subject.
                    enum:
                    - aggregate_type
                    - topic
                    - key
                    type: string
                  timeout:
                    description: Longest time until JetStream acknowledges a message. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  tls:
                    description: Private CA and client certificate.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  tlsFirst:
                    description: >-
                      Begins the connection with the TLS handshake, for servers with handshake_first.
                      Default false.
                    type: boolean
                  tokenFrom:
                    description: Token, instead of username and password.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  username:
                    description: User name.
                    minLength: 1
                    type: string
                    maxLength: 2048
                required:
                - servers
                type: object
              omitHeaders:
                description: |-
                  Headers that are left out, whether QueueBox adds them or the message has them, such as x-attempt. headers and
                  headerTemplates can then set them.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
              onDeadLetter:
                description: |-
                  What later messages of a dead letter's key do. ReleaseKey: they are delivered. HoldKey: they wait until it is
                  replayed or discarded. Default: HoldKey for the changes of a table that triggers publish, otherwise ReleaseKey.
                enum:
                - ReleaseKey
                - HoldKey
                type: string
              paused:
                description: Stops deliveries. The messages wait. Default false.
                type: boolean
              pubsub:
                description: Publishes messages to a Google Cloud Pub/Sub topic.
                x-kubernetes-validations:
                - message: "Pub/Sub keeps order only within a region; set region or endpoint, or ordered: false"
                  rule: has(self.region) || has(self.endpoint) || (has(self.ordered) && !self.ordered)
                properties:
                  endpoint:
                    description: >-
                      URL to send requests to, instead of region. With http://, as for an emulator,
                      there is no login.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  messageAttributes:
                    description: "Names of the headers that are sent as attributes, in addition to x-message-id. Default: all."
                    items:
                      maxLength: 256
                      minLength: 1
                      type: string
                    maxItems: 99
                    minItems: 1
                    type: array
                  ordered:
                    description: >-
                      Sends the key of a message as its ordering key. Without that, a batch can mix
                      keys. Default true.
                    type: boolean
                  region:
                    description: >-
                      Region that takes the messages, such as europe-west1. With ordered, this or
                      endpoint is required.
                    maxLength: 40
                    minLength: 1
                    type: string
                  timeout:
                    description: Longest time of one attempt. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  topic:
                    description: Full name of the topic, such as projects/shop/topics/orders.
                    maxLength: 512
                    minLength: 1
                    type: string
                required:
                - topic
                type: object
              rabbitmq:
                description: Publishes messages to a RabbitMQ exchange.
                x-kubernetes-validations:
                - message: set exactly one of url, urlFrom
                  rule: "[has(self.url), has(self.urlFrom)].filter(x, x).size() == 1"
                - message: set one of exchange, exchangeFrom
                  rule: "[has(self.exchange), has(self.exchangeFrom)].filter(x, x).size() >= 1"
                properties:
                  declareExchange:
                    description: |-
                      Creates the exchange as a durable one if it does not exist. Default true, or false if its name depends on the
                      message.
                    type: boolean
                  deliveryMode:
                    description: "Whether RabbitMQ keeps messages on disk: persistent or transient. Default persistent."
                    enum:
                    - persistent
                    - transient
                    type: string
                  exchange:
                    description: |-
                      Name of the exchange, or a template for it. "" is the default exchange, which sends to the queue that the
                      routing key names.
                    maxLength: 16384
                    type: string
                  exchangeFrom:
                    description: Column of the outbox that contains the exchange. It replaces exchange.
                    enum:
                    - aggregate_type
                    - topic
                    - key
                    type: string
                  exchangeType:
                    description: "Type of the exchange: topic, direct, fanout or headers. Default topic."
                    enum:
                    - topic
                    - direct
                    - fanout
                    - headers
                    type: string
                  mandatory:
                    description: |-
                      Whether an attempt fails if no queue is bound for the message. With false, RabbitMQ drops such a message, and it
                      counts as delivered. Default true.
                    type: boolean
                  passwordFrom:
                    description: Password.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  properties:
                    description: >-
                      Templates for the AMQP properties of each message. A property is not set if one
                      of its values is missing.
                    type: object
                    properties:
                      appId:
                        description: Name of the application that publishes.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      contentEncoding:
                        description: Encoding that the body already has.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      contentType:
                        description: Content type of the body. Default application/json, or that of a binary payload.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      correlationId:
                        description: ID that relates the message to others.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      expiration:
                        description: Milliseconds after which RabbitMQ drops the message from a queue.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      priority:
                        description: Priority from 0 to 255.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      replyTo:
                        description: Queue for replies.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      timestamp:
                        description: Time in ISO 8601, such as {{ timestamp }}, or in seconds since 1970.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      type:
                        description: Type of the message.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      userId:
                        description: User who publishes. RabbitMQ compares it with the login.
                        maxLength: 1024
                        minLength: 1
                        type: string
                  routingKey:
                    description: Template for the routing key. Default {{ topic }}.
                    maxLength: 16384
                    type: string
                  timeout:
                    description: Longest time until RabbitMQ confirms a message. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  tls:
                    description: Private CA and client certificate.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  url:
                    description: "URL that begins with amqp:// or amqps://, without credentials. It may list several nodes: amqp://a,b:5673/shop."
                    minLength: 1
                    type: string
                    maxLength: 2048
                  urlFrom:
                    description: URL with credentials.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  username:
                    description: User name.
                    minLength: 1
                    type: string
                    maxLength: 2048
                type: object
              retryAfterMax:
                description: >-
                  Longest delay that the receiver can request with Retry-After. 0s ignores the
                  header. Default 5m.
                maxLength: 32
                type: string
                pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
              retryAfterScope:
                description: |-
                  What waits for Retry-After: the Message that got the response, or the whole Destination. Default Message.
                  With fairness, the group of the message waits unless this is set to Message.
                enum:
                - Message
                - Destination
                type: string
              sns:
                description: Publishes messages to an Amazon SNS topic.
                type: object
                properties:
                  endpoint:
                    description: "URL to send requests to, such as that of a VPC endpoint or an emulator. Default: that of SNS in the region."
                    maxLength: 1024
                    minLength: 1
                    type: string
                  messageAttributes:
                    description: |-
                      Names of the headers that are sent, as message attributes. Default: all. Those that do not fit into 10
                      share the attribute x-queuebox-headers.
                    items:
                      maxLength: 256
                      minLength: 1
                      type: string
                    maxItems: 10
                    minItems: 1
                    type: array
                  region:
                    description: "AWS region. Default: the one in topicArn."
                    maxLength: 63
                    minLength: 1
                    type: string
                  roleArn:
                    description: "IAM role to assume. Default: use the credentials of the worker as they are."
                    maxLength: 2048
                    minLength: 1
                    type: string
                  timeout:
                    description: Longest time of one attempt. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  topicArn:
                    description: >-
                      ARN of the topic. If it ends in .fifo, the key of a message is its message
                      group.
                    maxLength: 1024
                    minLength: 1
                    type: string
                required:
                - topicArn
              sqs:
                description: Sends messages to an Amazon SQS queue.
                type: object
                properties:
                  endpoint:
                    description: "URL to send requests to, such as that of a VPC endpoint or an emulator. Default: the host of queueUrl."
                    maxLength: 1024
                    minLength: 1
                    type: string
                  messageAttributes:
                    description: |-
                      Names of the headers that are sent, as message attributes. Default: all. Those that do not fit into 10
                      share the attribute x-queuebox-headers.
                    items:
                      maxLength: 256
                      minLength: 1
                      type: string
                    maxItems: 10
                    minItems: 1
                    type: array
                  queueUrl:
                    description: >-
                      URL of the queue. If it ends in .fifo, the key of a message is its message
                      group.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  region:
                    description: "AWS region. Default: the one in queueUrl."
                    maxLength: 63
                    minLength: 1
                    type: string
                  roleArn:
                    description: "IAM role to assume. Default: use the credentials of the worker as they are."
                    maxLength: 2048
                    minLength: 1
                    type: string
                  timeout:
                    description: Longest time of one attempt. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                required:
                - queueUrl
              transform:
                description: Changes the payload before each attempt, after the transform of the route.
                type: object
                properties:
                  expression:
                    description: JSONata expression.
                    maxLength: 16384
                    minLength: 1
                    type: string
                  maxDepth:
                    description: Deepest nesting of one evaluation. Default 100.
                    type: integer
                    maximum: 10000
                    minimum: 1
                  onError:
                    description: |-
                      What happens when the transform fails: Fail (retry), Skip (use the payload unchanged) or Dead (dead letter).
                      Default Fail.
                    enum:
                    - Fail
                    - Skip
                    - Dead
                    type: string
                  payloadAs:
                    description: |-
                      How the expression gets a payload. Json: parsed. Text: as a string with its JSON, exactly as it is stored.
                      $rawJson() puts such a string into the result as JSON. Default Json.
                    enum:
                    - Json
                    - Text
                    type: string
                  timeout:
                    description: Processor time that one evaluation may use. Default 100ms.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                required:
                - expression
            type: object
            x-kubernetes-validations:
            - message: set exactly one of http, rabbitmq, kafka, nats, sqs, sns, pubsub
              rule: "[has(self.http), has(self.rabbitmq), has(self.kafka), has(self.nats), has(self.sqs), has(self.sns), has(self.pubsub)].filter(x, x).size() == 1"
            - message: the kind of a Destination is immutable; create a new object instead
              rule: >-
                has(self.http) == has(oldSelf.http) && has(self.rabbitmq) ==
                has(oldSelf.rabbitmq) && has(self.kafka) == has(oldSelf.kafka) && has(self.nats) ==
                has(oldSelf.nats) && has(self.sqs) == has(oldSelf.sqs) && has(self.sns) == has(oldSelf.sns) &&
                has(self.pubsub) == has(oldSelf.pubsub)
            - message: batch is unsupported with endpointsFrom
              rule: "!has(self.batch) || !has(self.http) || !has(self.http.endpointsFrom)"
            - message: batch requires a body, and GET sends none
              rule: "!has(self.batch) || !has(self.http) || !has(self.http.method) || self.http.method != 'GET'"
          status:
            description: Status of a Destination.
            type: object
            properties:
              conditions:
                description: Conditions such as Ready, each with its reason.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      maxLength: 2048
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    reason:
                      maxLength: 2048
                      type: string
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      maxLength: 2048
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                maxItems: 64
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
              endpoint:
                description: Address of the destination, without credentials.
                type: string
                maxLength: 2048
              observedGeneration:
                description: Generation of the manifest that this status describes. -1 = not processed yet.
                format: int64
                type: integer
              relays:
                description: Relays with a route to this destination.
                items:
                  type: string
                  maxLength: 2048
                type: array
                maxItems: 64
              summary:
                description: The most important fact in one line.
                type: string
                maxLength: 2048
              type:
                description: "Type: http, rabbitmq, kafka, nats, sqs, sns or pubsub."
                type: string
                maxLength: 2048
            default:
              observedGeneration: -1
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sources.queuebox.io
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: queuebox.io
  names:
    categories:
    - queuebox
    kind: Source
    plural: sources
    shortNames:
    - qbs
    singular: source
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.type
      name: Type
      type: string
    - jsonPath: .spec.relayRef.name
      name: Relay
      type: string
    - jsonPath: .status.consumption
      name: Consumption
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.url
      name: URL
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.summary
      name: Status
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A named entrance: messages are stored in the inbox of its Relay, once per idempotency key."
        properties:
          spec:
            description: >-
              Receives messages from a webhook or a broker and stores them in the inbox of a
              Relay, once per idempotency key.
            properties:
              aggregateIdExpression:
                description: JSONata expression for the aggregate ID.
                maxLength: 16384
                minLength: 1
                type: string
              aggregateIdPath:
                description: |-
                  JSONPath of the aggregate ID in the body, or a list of them. Messages with the same aggregate ID are handled one
                  at a time, oldest first.
                x-kubernetes-preserve-unknown-fields: true
              aggregateIdPrefix:
                description: |-
                  Text to put before each aggregate ID, such as "shop:". Sources that forward share one order, so equal IDs of
                  different senders would otherwise wait for each other.
                maxLength: 64
                minLength: 1
                type: string
              consumption:
                description: |-
                  How messages leave the inbox: push forwards them through the outbox, pull leaves them to workers of your
                  application. Default push.
                enum:
                - push
                - pull
                type: string
              eventTypeExpression:
                description: JSONata expression for the event type.
                maxLength: 16384
                minLength: 1
                type: string
              eventTypePath:
                description: JSONPath of the event type in the body, or a list of them.
                x-kubernetes-preserve-unknown-fields: true
              filter:
                description: Ignores messages with certain headers.
                type: object
                properties:
                  exclude:
                    description: Ignores messages that match at least one of these rules.
                    items:
                      description: One rule with exactly one test of a header.
                      properties:
                        equals:
                          description: The value must be equal to this.
                          type: string
                          maxLength: 2048
                        exists:
                          description: The header must exist. Only true is allowed.
                          enum:
                          - true
                          type: boolean
                        header:
                          description: Name of the header. Case does not matter.
                          maxLength: 255
                          minLength: 1
                          type: string
                        in:
                          description: The value must be one of these.
                          items:
                            type: string
                            maxLength: 2048
                          maxItems: 64
                          minItems: 1
                          type: array
                        matches:
                          description: The value must match this topic pattern.
                          maxLength: 255
                          minLength: 1
                          type: string
                      required:
                      - header
                      type: object
                      x-kubernetes-validations:
                      - message: set exactly one of equals, in, matches, exists
                        rule: "[has(self.equals), has(self.__in__), has(self.matches), has(self.exists)].filter(x, x).size() == 1"
                    type: array
                    maxItems: 64
                  require:
                    description: Ignores messages that do not match all of these rules.
                    items:
                      description: One rule with exactly one test of a header.
                      properties:
                        equals:
                          description: The value must be equal to this.
                          type: string
                          maxLength: 2048
                        exists:
                          description: The header must exist. Only true is allowed.
                          enum:
                          - true
                          type: boolean
                        header:
                          description: Name of the header. Case does not matter.
                          maxLength: 255
                          minLength: 1
                          type: string
                        in:
                          description: The value must be one of these.
                          items:
                            type: string
                            maxLength: 2048
                          maxItems: 64
                          minItems: 1
                          type: array
                        matches:
                          description: The value must match this topic pattern.
                          maxLength: 255
                          minLength: 1
                          type: string
                      required:
                      - header
                      type: object
                      x-kubernetes-validations:
                      - message: set exactly one of equals, in, matches, exists
                        rule: "[has(self.equals), has(self.__in__), has(self.matches), has(self.exists)].filter(x, x).size() == 1"
                    type: array
                    maxItems: 64
              http:
                description: Receives webhooks.
                type: object
                properties:
                  aggregateIdHeader:
                    description: Header with the aggregate ID.
                    maxLength: 255
                    minLength: 1
                    type: string
                  auth:
                    description: "Authentication of requests. Required. To accept every request, write auth: {none: {}}."
                    x-kubernetes-validations:
                    - message: >-
                        set exactly one of bearer, apiKey, hmac, standardWebhooks, stripe, github,
                        shopify, slack, svix, paddle, twilio, meta, sendgrid, basic, queryToken, none
                      rule: "[has(self.bearer), has(self.apiKey), has(self.hmac), has(self.standardWebhooks), has(self.stripe), has(self.github), has(self.shopify), has(self.slack), has(self.svix), has(self.paddle), has(self.twilio), has(self.meta), has(self.sendgrid), has(self.basic), has(self.queryToken), has(self.none)].filter(x, x).size() == 1"
                    properties:
                      apiKey:
                        description: A secret key in a header.
                        type: object
                        properties:
                          headerName:
                            description: Name of the header. Default X-API-Key.
                            maxLength: 255
                            minLength: 1
                            type: string
                          keyFrom:
                            description: The key.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          previousKeyFrom:
                            description: Previous key. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                        required:
                        - keyFrom
                      basic:
                        description: "`Authorization: Basic …`."
                        type: object
                        properties:
                          passwordFrom:
                            description: Password.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          previousPasswordFrom:
                            description: Previous password. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          username:
                            description: User name.
                            type: string
                            maxLength: 2048
                        required:
                        - passwordFrom
                        - username
                      bearer:
                        description: "`Authorization: Bearer <token>`."
                        type: object
                        properties:
                          previousTokenFrom:
                            description: Previous token. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          tokenFrom:
                            description: The token.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - tokenFrom
                      github:
                        description: Signatures of GitHub, in the header `X-Hub-Signature-256`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - secretFrom
                      hmac:
                        description: An HMAC of the body in a header.
                        x-kubernetes-validations:
                        - message: set at most one of signedText, signaturePayloadFormat
                          rule: "[has(self.signedText), has(self.signaturePayloadFormat)].filter(x, x).size() <= 1"
                        properties:
                          algorithm:
                            description: Hash function. Default HmacSHA256.
                            enum:
                            - HmacSHA256
                            - HmacSHA512
                            - HmacSHA1
                            type: string
                          headerName:
                            description: Name of the header. Default X-Signature.
                            maxLength: 255
                            minLength: 1
                            type: string
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretEncoding:
                            description: >-
                              Decodes the secret to get the key. Without it, the text of the secret is the
                              key.
                            enum:
                            - Hex
                            - Base64
                            type: string
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          separator:
                            description: >-
                              Character between the entries of a header that has several. One entry with
                              signaturePrefix must match.
                            maxLength: 1
                            minLength: 1
                            type: string
                          signatureEncoding:
                            description: "How the signature is written: Hex, in lower case, or Base64. Default Hex."
                            enum:
                            - Hex
                            - Base64
                            type: string
                          signaturePayloadFormat:
                            description: "What is signed: Body, or TimestampDotBody. Default TimestampDotBody if timestampHeader is set, otherwise Body."
                            enum:
                            - TimestampDotBody
                            - Body
                            type: string
                          signaturePrefix:
                            description: Text before the signature. It may be empty. Default sha256=.
                            maxLength: 64
                            type: string
                          signedText:
                            description: |-
                              Template of what is signed, with {{ body }}, {{ timestamp }} and {{ header.NAME }}. Use it instead of
                              signaturePayloadFormat.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          timestampHeader:
                            description: Header with the time of the request, as a whole number since 1970.
                            maxLength: 255
                            minLength: 1
                            type: string
                          timestampPrefix:
                            description: Text before the time in timestampHeader, such as t=.
                            maxLength: 64
                            minLength: 1
                            type: string
                          timestampTolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                          timestampUnit:
                            description: Unit of the time. Default Milliseconds.
                            enum:
                            - Seconds
                            - Milliseconds
                            type: string
                        required:
                        - secretFrom
                        type: object
                      meta:
                        description: >-
                          Signatures of Facebook, Instagram and WhatsApp. QueueBox responds to their
                          verification requests.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The app secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          verifyTokenFrom:
                            description: The verify token that you enter together with the URL.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - secretFrom
                        - verifyTokenFrom
                      none:
                        description: "No authentication: everyone who reaches the port can send messages. Write none: {}."
                        maxProperties: 0
                        type: object
                      paddle:
                        description: Signatures of Paddle Billing, in the header `Paddle-Signature`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                      queryToken:
                        description: >-
                          A token in the query of the URL, for senders that let you set nothing else. It
                          is never stored.
                        type: object
                        properties:
                          parameter:
                            description: Name of the parameter. Default token.
                            maxLength: 255
                            minLength: 1
                            type: string
                          previousTokenFrom:
                            description: Previous token. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          tokenFrom:
                            description: The token.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - tokenFrom
                      sendgrid:
                        description: Signatures of SendGrid's Event Webhook.
                        type: object
                        properties:
                          previousPublicKeyFrom:
                            description: Previous key. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          publicKeyFrom:
                            description: The verification key, in Base64 or PEM.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: >-
                              Rejects requests whose time differs by more than this. Without it, every time
                              is accepted.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - publicKeyFrom
                      shopify:
                        description: Signatures of Shopify, in the header `X-Shopify-Hmac-Sha256`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The client secret of the app, or the webhook secret of the store.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        required:
                        - secretFrom
                      slack:
                        description: >-
                          Signatures of Slack, in the header `X-Slack-Signature`. QueueBox responds to
                          its URL verification.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                      standardWebhooks:
                        description: Signatures as defined by Standard Webhooks.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                      stripe:
                        description: Signatures of Stripe, in the header `Stripe-Signature`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                      svix:
                        description: Signatures of Svix, in the header `svix-signature`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The secret.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          tolerance:
                            description: Rejects requests whose time differs by more than this. Default 5m.
                            maxLength: 32
                            type: string
                            pattern: >-
                              ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                        required:
                        - secretFrom
                      twilio:
                        description: Signatures of Twilio, in the header `X-Twilio-Signature`.
                        type: object
                        properties:
                          previousSecretFrom:
                            description: Previous secret. It is accepted too while this field is set.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          secretFrom:
                            description: The auth token of the account, or the secret of a shared key.
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          url:
                            description: >-
                              Public URL of this Source as Twilio calls it, without the query. It is part of
                              the signature.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - secretFrom
                        - url
                    type: object
                  cloudEvents:
                    description: |-
                      Receives CloudEvents in binary or structured mode, and batches of them. Their source and id are the idempotency
                      key, and their type is the default event type. Default false.
                    type: boolean
                  eventTypeHeader:
                    description: Header with the event type.
                    maxLength: 255
                    minLength: 1
                    type: string
                  handshakes:
                    description: >-
                      Requests with which the sender tests the URL. The first rule that matches gives
                      the response.
                    items:
                      description: A request with which the sender tests the URL. It gets 200, and is not stored.
                      properties:
                        method:
                          description: Method of the request. Default POST.
                          enum:
                          - POST
                          - GET
                          - HEAD
                          type: string
                        queryToken:
                          description: Checks this token instead of http.auth.
                          type: object
                          properties:
                            parameter:
                              description: Name of the parameter. Default token.
                              maxLength: 255
                              minLength: 1
                              type: string
                            previousTokenFrom:
                              description: Previous token. It is accepted too while this field is set.
                              x-kubernetes-validations:
                              - message: set exactly one of secretKeyRef, env, file
                                rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                              properties:
                                env:
                                  description: Name of an environment variable.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                file:
                                  description: Path of a file.
                                  minLength: 1
                                  type: string
                                  maxLength: 2048
                                secretKeyRef:
                                  description: Key of a Secret.
                                  type: object
                                  properties:
                                    key:
                                      type: string
                                      maxLength: 253
                                      minLength: 1
                                    name:
                                      type: string
                                      maxLength: 253
                                      minLength: 1
                                  required:
                                  - key
                                  - name
                              type: object
                            tokenFrom:
                              description: The token.
                              properties:
                                env:
                                  description: Name of an environment variable.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                file:
                                  description: Path of a file.
                                  minLength: 1
                                  type: string
                                  maxLength: 2048
                                secretKeyRef:
                                  description: Key of a Secret.
                                  type: object
                                  properties:
                                    key:
                                      type: string
                                      maxLength: 253
                                      minLength: 1
                                    name:
                                      type: string
                                      maxLength: 253
                                      minLength: 1
                                  required:
                                  - key
                                  - name
                              type: object
                              x-kubernetes-validations:
                              - message: set exactly one of secretKeyRef, env, file
                                rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                          required:
                          - tokenFrom
                        responseJson:
                          additionalProperties:
                            type: string
                            maxLength: 2048
                          description: The response as a JSON object, with values like responseText.
                          type: object
                          maxProperties: 64
                        responseText:
                          description: "The response as plain text: fixed, {{ FIELD }} or {{ hmac FIELD }}. Default empty."
                          type: string
                          maxLength: 2048
                        skipAuth:
                          description: >-
                            Responds without checking http.auth, for a sender whose handshake has no
                            credentials. Default false.
                          type: boolean
                        when:
                          additionalProperties:
                            type: string
                            maxLength: 2048
                          description: |-
                            Values that the request must have, by query.NAME, header.NAME, form.NAME or body.PATH. The value * stands for
                            any. The request must also have the fields that the response uses.
                          type: object
                          maxProperties: 64
                      type: object
                      x-kubernetes-validations:
                      - message: set at most one of responseText, responseJson
                        rule: "[has(self.responseText), has(self.responseJson)].filter(x, x).size() <= 1"
                    maxItems: 8
                    type: array
                  idempotencyKeyHeader:
                    description: Header with the idempotency key.
                    maxLength: 255
                    minLength: 1
                    type: string
                  invalidElements:
                    description: |-
                      What an invalid element of a batch causes: Reject refuses the whole request, and DeadLetter stores the element as
                      a dead letter next to the others. Needs split or cloudEvents. Default Reject, or DeadLetter with auth.sendgrid.
                    enum:
                    - Reject
                    - DeadLetter
                    type: string
                  keepRefused:
                    description: |-
                      Keeps a verified webhook that the Source refuses as a dead letter, with its body before the transform. Needs
                      auth. Required if the Source also has a transform, which may be there to remove personal data. Otherwise
                      default true with auth.
                    type: boolean
                  path:
                    description: >-
                      Path after inbox.basePath of the Relay, such as /github. Must be unique in the
                      Relay.
                    maxLength: 1024
                    type: string
                    pattern: ^/
                  rateLimit:
                    description: Limits requests. Each worker gets an equal share of the limit.
                    type: object
                    properties:
                      requestsPerMinute:
                        description: Requests per minute for the whole Relay.
                        type: integer
                        maximum: 100000000
                        minimum: 1
                    required:
                    - requestsPerMinute
                  responseBody:
                    description: |-
                      Body of the response to an accepted webhook. Knative and Dapr need None. With Never, errors have no body either.
                      Default Json, or what the sender in auth requires.
                    enum:
                    - Json
                    - None
                    - Never
                    type: string
                  split:
                    description: |-
                      Stores each element of a JSON array, or each line of NDJSON, as a message of its own: all of a request, or none.
                      Default false.
                    type: boolean
                  splitPath:
                    description: >-
                      JSONPath of the array to split, such as $.events. It implies split. The fields
                      around the array are not stored.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  storeQuery:
                    description: >-
                      Stores the query of the URL, without tokens, as the header x-received-query.
                      Default false.
                    type: boolean
                  successStatus:
                    description: |-
                      Status of the response to a new or filtered webhook: 200 or 202. Default 202, or 200 if the sender in auth
                      requires it.
                    type: integer
                    maximum: 202
                    minimum: 200
                required:
                - path
              idempotencyKeyExpression:
                description: JSONata expression for the idempotency key.
                maxLength: 16384
                minLength: 1
                type: string
              idempotencyKeyFrom:
                description: |-
                  For senders whose events have no ID. With Digest, messages with the same body are one. With None, each message is
                  new, except when a broker delivers it again. Excludes all other settings for the idempotency key.
                enum:
                - Digest
                - None
                type: string
              idempotencyKeyPath:
                description: |-
                  JSONPath of the idempotency key in the body, or a list of them. Required unless another field names the key.
                  For brokers, an empty list selects the id of the message.
                x-kubernetes-preserve-unknown-fields: true
              ignoreIdempotencyKeyHeader:
                description: "For brokers: does not take the idempotency key from the header x-idempotency-key. Default false."
                type: boolean
              initialDelay:
                description: Delays each message by this time before it leaves the inbox.
                maxLength: 32
                type: string
                pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
              kafka:
                description: Reads Kafka topics.
                type: object
                properties:
                  attributeHeaders:
                    description: Names of the headers that contain idempotency key, aggregate ID and event type.
                    type: object
                    properties:
                      aggregateId:
                        description: Header with the aggregate ID. Default x-aggregate-id.
                        maxLength: 255
                        minLength: 1
                        type: string
                      eventType:
                        description: Header with the event type. Default x-event-type.
                        maxLength: 255
                        minLength: 1
                        type: string
                      idempotencyKey:
                        description: Header with the idempotency key. Default x-idempotency-key.
                        maxLength: 255
                        minLength: 1
                        type: string
                  autoOffsetReset:
                    description: |-
                      Where reading starts in a topic that the consumer group has never read: earliest or latest. Default earliest.
                      New partitions, and those whose offsets are gone, are read from their oldest record.
                    enum:
                    - earliest
                    - latest
                    type: string
                  bootstrapServers:
                    description: Comma-separated list of host:port.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  eventTypeFromHeader:
                    description: >-
                      States that messages contain an event type, so that topic can use {{ eventType
                      }}. Default false.
                    type: boolean
                  groupId:
                    description: Consumer group.
                    maxLength: 255
                    minLength: 1
                    type: string
                  idempotencyFromRecordKey:
                    description: >-
                      Uses the record key as idempotency key if the headers contain none. Default
                      false.
                    type: boolean
                  idempotencyKeyFallback:
                    description: |-
                      Idempotency key of messages that have none: Digest (SHA-256 of the body) or Position (topic, partition and
                      offset). If you set Digest, a second message with the same body is a doubtful repeat. By default it is passed
                      on, and the key is the digest, or the position if idempotencyKeyPath is an empty list.
                    enum:
                    - Digest
                    - Position
                    type: string
                  maxPollRecords:
                    description: Largest number of records that are read but not stored yet. Default 100.
                    type: integer
                    maximum: 100000
                    minimum: 1
                  sasl:
                    description: Login.
                    x-kubernetes-validations:
                    - message: >-
                        set one of tokenFrom, oauth2, awsIam for OAUTHBEARER, and username and
                        passwordFrom for other mechanisms
                      rule: "self.mechanism == 'OAUTHBEARER' ? ((has(self.awsIam) ? !has(self.tokenFrom) && !has(self.oauth2) : has(self.tokenFrom) != has(self.oauth2)) && !has(self.username) && !has(self.passwordFrom)) : (has(self.username) && has(self.passwordFrom) && !has(self.tokenFrom) && !has(self.oauth2) && !has(self.awsIam))"
                    properties:
                      allowPlaintext:
                        description: Lets PLAIN or OAUTHBEARER send the password or token without tls. Default false.
                        type: boolean
                      awsIam:
                        description: >-
                          Logs in to Amazon MSK with the AWS identity of the worker, for OAUTHBEARER,
                          instead of tokenFrom.
                        type: object
                        properties:
                          region:
                            description: "AWS region. Default: the one in the host name."
                            maxLength: 63
                            minLength: 1
                            type: string
                          roleArn:
                            description: "IAM role to assume. Default: use the credentials of the worker as they are."
                            maxLength: 2048
                            minLength: 1
                            type: string
                      mechanism:
                        description: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER.
                        enum:
                        - PLAIN
                        - SCRAM-SHA-256
                        - SCRAM-SHA-512
                        - OAUTHBEARER
                        type: string
                      oauth2:
                        description: >-
                          OAuth 2 client credentials that get the access tokens for OAUTHBEARER, instead
                          of tokenFrom.
                        x-kubernetes-validations:
                        - message: set exactly one of clientSecretFrom, clientAssertionFrom
                          rule: "[has(self.clientSecretFrom), has(self.clientAssertionFrom)].filter(x, x).size() == 1"
                        - message: clientSecretFrom requires clientId
                          rule: "!has(self.clientSecretFrom) || has(self.clientId)"
                        properties:
                          clientAssertionFrom:
                            description: >-
                              A signed JWT instead of a client secret, such as the token file of a Kubernetes
                              service account.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          clientAuthentication:
                            description: "How client ID and secret are sent: Form (client_secret_post) or Basic (client_secret_basic). Default Form."
                            enum:
                            - Form
                            - Basic
                            type: string
                          clientId:
                            description: Client ID. Required with clientSecretFrom.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          clientSecretFrom:
                            description: Client secret.
                            x-kubernetes-validations:
                            - message: set exactly one of secretKeyRef, env, file
                              rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                            properties:
                              env:
                                description: Name of an environment variable.
                                maxLength: 253
                                minLength: 1
                                type: string
                              file:
                                description: Path of a file.
                                minLength: 1
                                type: string
                                maxLength: 2048
                              secretKeyRef:
                                description: Key of a Secret.
                                type: object
                                properties:
                                  key:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                  name:
                                    type: string
                                    maxLength: 253
                                    minLength: 1
                                required:
                                - key
                                - name
                            type: object
                          extraParams:
                            additionalProperties:
                              type: string
                              maxLength: 2048
                            description: Additional form fields of the token request.
                            type: object
                            maxProperties: 64
                          scope:
                            description: Requested scope.
                            type: string
                            maxLength: 2048
                          tokenUrl:
                            description: URL of the token endpoint.
                            minLength: 1
                            type: string
                            maxLength: 2048
                        required:
                        - tokenUrl
                        type: object
                      passwordFrom:
                        description: Password. Required, except with OAUTHBEARER.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      tokenFrom:
                        description: Access token for OAUTHBEARER. A file is read again every few seconds.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      username:
                        description: User name. Required, except with OAUTHBEARER.
                        minLength: 1
                        type: string
                        maxLength: 2048
                    required:
                    - mechanism
                    type: object
                  tls:
                    description: Encrypts the connection. {} trusts the CA certificates of the system.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  topics:
                    description: Topics to read.
                    items:
                      maxLength: 249
                      minLength: 1
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                required:
                - bootstrapServers
                - groupId
                - topics
              maxSilence:
                description: >-
                  Reports the Source in explain and in an alert when no message has arrived for
                  this long. Default never.
                maxLength: 32
                type: string
                pattern: ^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))+$
              nats:
                description: Reads a NATS JetStream stream.
                type: object
                properties:
                  ackWait:
                    description: Time after which the server sends an unacknowledged message again. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  attributeHeaders:
                    description: Names of the headers that contain idempotency key, aggregate ID and event type.
                    type: object
                    properties:
                      aggregateId:
                        description: Header with the aggregate ID. Default x-aggregate-id.
                        maxLength: 255
                        minLength: 1
                        type: string
                      eventType:
                        description: Header with the event type. Default x-event-type.
                        maxLength: 255
                        minLength: 1
                        type: string
                      idempotencyKey:
                        description: Header with the idempotency key. Default x-idempotency-key.
                        maxLength: 255
                        minLength: 1
                        type: string
                  batchSize:
                    description: Largest number of unacknowledged messages. Default 100.
                    type: integer
                    maximum: 100000
                    minimum: 1
                  credentialsFrom:
                    description: >-
                      Credentials file (.creds) with the JWT and the seed of a user, instead of
                      another login.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  domain:
                    description: >-
                      JetStream domain of the stream, if it is not that of the servers, as behind a
                      leaf node.
                    maxLength: 255
                    minLength: 1
                    type: string
                  durable:
                    description: Name of the durable consumer. QueueBox creates it if it does not exist.
                    maxLength: 255
                    minLength: 1
                    type: string
                  eventTypeFromHeader:
                    description: >-
                      States that messages contain an event type, so that topic can use {{ eventType
                      }}. Default false.
                    type: boolean
                  filterSubject:
                    description: Reads only messages with this subject. Wildcards are allowed.
                    maxLength: 255
                    minLength: 1
                    type: string
                  idempotencyKeyFallback:
                    description: |-
                      Idempotency key of messages that have none: Digest (SHA-256 of the body) or Position (stream and sequence).
                      If you set Digest, a second message with the same body is a doubtful repeat. By default it is passed on, and the
                      key is the digest, or the position if idempotencyKeyPath is an empty list.
                    enum:
                    - Digest
                    - Position
                    type: string
                  nkeyFrom:
                    description: Seed of a user's NKey, instead of another login.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  passwordFrom:
                    description: Password.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  readers:
                    description: |-
                      One lets one worker at a time read, which keeps the order of the broker. All lets all workers read, in any
                      order. Default One.
                    enum:
                    - One
                    - All
                    type: string
                  servers:
                    description: Comma-separated list of servers, without credentials.
                    minLength: 1
                    type: string
                    maxLength: 2048
                  stream:
                    description: Stream to read.
                    maxLength: 255
                    minLength: 1
                    type: string
                  tls:
                    description: Private CA and client certificate.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  tlsFirst:
                    description: >-
                      Begins the connection with the TLS handshake, for servers with handshake_first.
                      Default false.
                    type: boolean
                  tokenFrom:
                    description: Token, instead of username and password.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  username:
                    description: User name.
                    minLength: 1
                    type: string
                    maxLength: 2048
                required:
                - durable
                - servers
                - stream
              paused:
                description: Stops receiving. Default false.
                type: boolean
              payloadFormat:
                description: |-
                  Json accepts only JSON. Bytes stores every body unchanged, with its content type, and reads nothing from it.
                  Default Json.
                enum:
                - Json
                - Bytes
                type: string
              pubsub:
                description: Reads a Google Cloud Pub/Sub subscription.
                type: object
                properties:
                  ackDeadline:
                    description: >-
                      Deadline that a worker keeps renewing while it stores a message, in whole
                      seconds from 10s to 10m. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  attributeHeaders:
                    description: >-
                      Names of the attributes that contain idempotency key, aggregate ID and event
                      type.
                    type: object
                    properties:
                      aggregateId:
                        description: Header with the aggregate ID. Default x-aggregate-id.
                        maxLength: 255
                        minLength: 1
                        type: string
                      eventType:
                        description: Header with the event type. Default x-event-type.
                        maxLength: 255
                        minLength: 1
                        type: string
                      idempotencyKey:
                        description: Header with the idempotency key. Default x-idempotency-key.
                        maxLength: 255
                        minLength: 1
                        type: string
                  batchSize:
                    description: Most messages of one pull. Default 100.
                    type: integer
                    maximum: 1000
                    minimum: 1
                  concurrency:
                    description: Number of batches that a worker pulls and stores at the same time. Default 4.
                    type: integer
                    maximum: 32
                    minimum: 1
                  endpoint:
                    description: >-
                      URL to send requests to, instead of region. With http://, as for an emulator,
                      there is no login.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  eventTypeFromHeader:
                    description: >-
                      States that messages contain an event type, so that topic can use {{ eventType
                      }}. Default false.
                    type: boolean
                  region:
                    description: "Region to pull from, such as europe-west1. Default: Google chooses one."
                    maxLength: 40
                    minLength: 1
                    type: string
                  subscription:
                    description: Full name of a pull subscription, such as projects/shop/subscriptions/returns.
                    maxLength: 512
                    minLength: 1
                    type: string
                required:
                - subscription
              rabbitmq:
                description: Reads a RabbitMQ queue.
                x-kubernetes-validations:
                - message: set exactly one of url, urlFrom
                  rule: "[has(self.url), has(self.urlFrom)].filter(x, x).size() == 1"
                properties:
                  attributeHeaders:
                    description: Names of the headers that contain idempotency key, aggregate ID and event type.
                    type: object
                    properties:
                      aggregateId:
                        description: Header with the aggregate ID. Default x-aggregate-id.
                        maxLength: 255
                        minLength: 1
                        type: string
                      eventType:
                        description: Header with the event type. Default x-event-type.
                        maxLength: 255
                        minLength: 1
                        type: string
                      idempotencyKey:
                        description: Header with the idempotency key. Default x-idempotency-key.
                        maxLength: 255
                        minLength: 1
                        type: string
                  declareQueue:
                    description: Creates the queue as a durable one if it does not exist. Default false.
                    type: boolean
                  eventTypeFromHeader:
                    description: >-
                      States that messages contain an event type, so that topic can use {{ eventType
                      }}. Default false.
                    type: boolean
                  idempotencyKeyFallback:
                    description: |-
                      Idempotency key of messages that have none. RabbitMQ supports only Digest, the SHA-256 of the body. If you
                      set it, a second message with the same body is a doubtful repeat. By default it is passed on.
                    enum:
                    - Digest
                    - Position
                    type: string
                  passwordFrom:
                    description: Password.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  prefetchCount:
                    description: Largest number of unacknowledged messages. Default 100.
                    type: integer
                    maximum: 65535
                    minimum: 1
                  queueName:
                    description: Queue to read.
                    maxLength: 255
                    minLength: 1
                    type: string
                  readers:
                    description: |-
                      One lets one worker at a time read, which keeps the order of the broker. All lets all workers read, in any
                      order. Default One.
                    enum:
                    - One
                    - All
                    type: string
                  stream:
                    description: |-
                      States that the queue is a stream, of which each Source gets all messages. Required if two Sources read it. The
                      Source then reads no other kind of queue, and declareQueue creates a stream. Default false.
                    type: boolean
                  tls:
                    description: Private CA and client certificate.
                    x-kubernetes-validations:
                    - message: certFrom and keyFrom must be set together
                      rule: has(self.certFrom) == has(self.keyFrom)
                    properties:
                      caFrom:
                        description: CA certificates that are trusted, instead of those of the system.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, configMapKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          configMapKeyRef:
                            description: Key of a ConfigMap.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      certFrom:
                        description: Client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                      keyFrom:
                        description: Private key of the client certificate.
                        x-kubernetes-validations:
                        - message: set exactly one of secretKeyRef, env, file
                          rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                        properties:
                          env:
                            description: Name of an environment variable.
                            maxLength: 253
                            minLength: 1
                            type: string
                          file:
                            description: Path of a file.
                            minLength: 1
                            type: string
                            maxLength: 2048
                          secretKeyRef:
                            description: Key of a Secret.
                            type: object
                            properties:
                              key:
                                type: string
                                maxLength: 253
                                minLength: 1
                              name:
                                type: string
                                maxLength: 253
                                minLength: 1
                            required:
                            - key
                            - name
                        type: object
                    type: object
                  url:
                    description: "URL that begins with amqp:// or amqps://, without credentials. It may list several nodes: amqp://a,b:5673/shop."
                    minLength: 1
                    type: string
                    maxLength: 2048
                  urlFrom:
                    description: URL with credentials.
                    x-kubernetes-validations:
                    - message: set exactly one of secretKeyRef, env, file
                      rule: "[has(self.secretKeyRef), has(self.env), has(self.file)].filter(x, x).size() == 1"
                    properties:
                      env:
                        description: Name of an environment variable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      file:
                        description: Path of a file.
                        minLength: 1
                        type: string
                        maxLength: 2048
                      secretKeyRef:
                        description: Key of a Secret.
                        type: object
                        properties:
                          key:
                            type: string
                            maxLength: 253
                            minLength: 1
                          name:
                            type: string
                            maxLength: 253
                            minLength: 1
                        required:
                        - key
                        - name
                    type: object
                  username:
                    description: User name.
                    minLength: 1
                    type: string
                    maxLength: 2048
                required:
                - queueName
                type: object
              relayRef:
                description: The Relay that stores the messages.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              scheduledAtHeader:
                description: |-
                  Header with the time at which the message was published. Messages are sorted by it within initialDelay, which is
                  required.
                maxLength: 255
                minLength: 1
                type: string
              scheduledAtPath:
                description: >-
                  JSONPath, or a list of them, of the time at which the message was published.
                  Requires initialDelay.
                x-kubernetes-preserve-unknown-fields: true
              sqs:
                description: Reads an Amazon SQS queue.
                type: object
                properties:
                  attributeHeaders:
                    description: >-
                      Names of the message attributes that contain idempotency key, aggregate ID and
                      event type.
                    type: object
                    properties:
                      aggregateId:
                        description: Header with the aggregate ID. Default x-aggregate-id.
                        maxLength: 255
                        minLength: 1
                        type: string
                      eventType:
                        description: Header with the event type. Default x-event-type.
                        maxLength: 255
                        minLength: 1
                        type: string
                      idempotencyKey:
                        description: Header with the idempotency key. Default x-idempotency-key.
                        maxLength: 255
                        minLength: 1
                        type: string
                  concurrency:
                    description: >-
                      Number of batches of up to 10 messages that a worker receives and stores at the
                      same time. Default 4.
                    type: integer
                    maximum: 100
                    minimum: 1
                  endpoint:
                    description: "URL to send requests to, such as that of a VPC endpoint or an emulator. Default: the host of queueUrl."
                    maxLength: 1024
                    minLength: 1
                    type: string
                  eventTypeFromHeader:
                    description: >-
                      States that messages contain an event type, so that topic can use {{ eventType
                      }}. Default false.
                    type: boolean
                  queueUrl:
                    description: URL of the queue.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  region:
                    description: "AWS region. Default: the one in queueUrl."
                    maxLength: 63
                    minLength: 1
                    type: string
                  roleArn:
                    description: "IAM role to assume. Default: use the credentials of the worker as they are."
                    maxLength: 2048
                    minLength: 1
                    type: string
                  unwrapSns:
                    description: |-
                      Stores the message inside an SNS notification, with its attributes as headers. Other messages are stored as they
                      are. Default false.
                    type: boolean
                  visibilityTimeout:
                    description: |-
                      Time after which SQS hands out a message again if its worker has died, in whole seconds up to 1h. It replaces
                      that of the queue, and is extended while the message is being stored. Default 30s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                  waitTime:
                    description: >-
                      How long one request waits for messages, in whole seconds up to 20s. Default
                      20s.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                required:
                - queueUrl
              storedHeaders:
                description: |-
                  The received headers that are stored and forwarded: names, or their beginnings followed by *. Default all but
                  credentials.
                items:
                  type: string
                  maxLength: 2048
                type: array
                maxItems: 64
              topic:
                description: |-
                  Template for the topic of forwarded messages, with the placeholders source and eventType. Default {{ eventType
                  }} for http, otherwise {{ source }}.
                maxLength: 16384
                minLength: 1
                type: string
              transform:
                description: Changes the body before it is stored.
                type: object
                properties:
                  expression:
                    description: JSONata expression.
                    maxLength: 16384
                    minLength: 1
                    type: string
                  maxDepth:
                    description: Deepest nesting of one evaluation. Default 100.
                    type: integer
                    maximum: 10000
                    minimum: 1
                  onError:
                    description: |-
                      What happens when the transform fails: Fail (retry), Skip (use the payload unchanged) or Dead (dead letter).
                      Default Fail.
                    enum:
                    - Fail
                    - Skip
                    - Dead
                    type: string
                  payloadAs:
                    description: |-
                      How the expression gets a payload. Json: parsed. Text: as a string with its JSON, exactly as it is stored.
                      $rawJson() puts such a string into the result as JSON. Default Json.
                    enum:
                    - Json
                    - Text
                    type: string
                  timeout:
                    description: Processor time that one evaluation may use. Default 100ms.
                    maxLength: 32
                    type: string
                    pattern: >-
                      ^(0+([.]0+)?(ns|us|µs|ms|s|m|h|d))*(0*[1-9][0-9]*([.][0-9]+)?|0+[.]0*[1-9][0-9]*)(ns|us|µs|ms|s|m|h|d)([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h|d))*$
                required:
                - expression
              trustIdempotencyKey:
                description: |-
                  Drops a message with a known idempotency key whatever its body, instead of keeping it as a doubtful repeat.
                  Default true for the key that the sender in http.auth guarantees, otherwise false.
                type: boolean
            required:
            - relayRef
            type: object
            x-kubernetes-validations:
            - message: set exactly one of http, rabbitmq, kafka, nats, sqs, pubsub
              rule: "[has(self.http), has(self.rabbitmq), has(self.kafka), has(self.nats), has(self.sqs), has(self.pubsub)].filter(x, x).size() == 1"
            - message: the kind of a Source is immutable; create a new object instead
              rule: >-
                has(self.http) == has(oldSelf.http) && has(self.rabbitmq) ==
                has(oldSelf.rabbitmq) && has(self.kafka) == has(oldSelf.kafka) && has(self.nats) ==
                has(oldSelf.nats) && has(self.sqs) == has(oldSelf.sqs) && has(self.pubsub) == has(oldSelf.pubsub)
            - message: a pull Source must not have a topic
              rule: "!has(self.topic) || !has(self.consumption) || self.consumption == 'push'"
            - message: scheduledAtHeader requires initialDelay
              rule: "!has(self.scheduledAtHeader) || has(self.initialDelay)"
            - message: transform needs JSON, but payloadFormat is Bytes
              rule: "!has(self.payloadFormat) || self.payloadFormat != 'Bytes' || !has(self.transform)"
          status:
            description: Status of a Source.
            type: object
            properties:
              conditions:
                description: Conditions such as Ready, each with its reason.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      maxLength: 2048
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    reason:
                      maxLength: 2048
                      type: string
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      maxLength: 2048
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                maxItems: 64
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
              consumption:
                description: push or pull.
                type: string
                maxLength: 2048
              observedGeneration:
                description: Generation of the manifest that this status describes. -1 = not processed yet.
                format: int64
                type: integer
              summary:
                description: The most important fact in one line.
                type: string
                maxLength: 2048
              type:
                description: "Type: http, rabbitmq, kafka, nats, sqs or pubsub."
                type: string
                maxLength: 2048
              url:
                description: Address at which an http Source receives webhooks inside the cluster.
                type: string
                maxLength: 2048
            default:
              observedGeneration: -1
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
