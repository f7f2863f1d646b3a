{{- /* Made by `cargo xtask gen`. */ -}}
{{- if .Values.crds.enabled }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: destinations.queuebox.io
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
                      Template for the type of messages without the header ce-type. Default {{ "{{" }} topic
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
                  Headers whose values have placeholders, such as {{ "{{" }} key }}. They replace headers of the message. A header is left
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
                        description: Template that gives the tenant of a message, such as {{ "{{" }} headers.tenant }}.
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
                              Template of what is signed, with {{ "{{" }} body }}, {{ "{{" }} timestamp }} and {{ "{{" }} header.NAME }}. Use it instead of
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
                      {{ "{{" }} key }}.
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
                    description: Template for the record key. Default {{ "{{" }} key }}.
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
                        description: Time in ISO 8601, such as {{ "{{" }} timestamp }}, or in seconds since 1970.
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
                    description: Template for the routing key. Default {{ "{{" }} topic }}.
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
{{- end }}
