{{- /* Made by `cargo xtask gen`. */ -}}
{{- if .Values.crds.enabled }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sources.queuebox.io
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
                          description: "The response as plain text: fixed, {{ "{{" }} FIELD }} or {{ "{{" }} hmac FIELD }}. Default empty."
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
                      States that messages contain an event type, so that topic can use {{ "{{" }} eventType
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
                      States that messages contain an event type, so that topic can use {{ "{{" }} eventType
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
                      States that messages contain an event type, so that topic can use {{ "{{" }} eventType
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
                      States that messages contain an event type, so that topic can use {{ "{{" }} eventType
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
                      States that messages contain an event type, so that topic can use {{ "{{" }} eventType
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
                  Template for the topic of forwarded messages, with the placeholders source and eventType. Default {{ "{{" }} eventType
                  }} for http, otherwise {{ "{{" }} source }}.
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
{{- end }}
