{{- /* Made by `cargo xtask gen`. */ -}}
{{- if .Values.crds.enabled }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: relays.queuebox.io
  labels:
    {{- include "queuebox.labels" . | nindent 4 }}
  {{- with include "queuebox.crdAnnotations" . }}
  {{- . | nindent 2 }}
  {{- end }}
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
                              Template of what is signed, with {{ "{{" }} body }}, {{ "{{" }} timestamp }} and {{ "{{" }} header.NAME }}. Use it instead of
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
                default: {{ (.Values.relayDefaults).replicas | default 1 | int }}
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
{{- end }}
