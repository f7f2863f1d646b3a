# Zoom, with the secret token of your app.
# URL: https://hooks.example.com/inbox/zoom
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: zoom}
spec:
  relayRef: {name: zoom}
  topic: "zoom.{{ eventType }}"
  idempotencyKeyFrom: Digest                    # an event has a time, but no id
  eventTypePath: $.event
  aggregateIdPath: $.payload.object.id
  aggregateIdPrefix: "zoom:"
  http:
    path: /zoom
    successStatus: 200
    handshakes:
      - when: {body.event: endpoint.url_validation}
        responseJson:
          plainToken: "{{ body.payload.plainToken }}"
          encryptedToken: "{{ hmac body.payload.plainToken }}"
    auth:
      hmac:
        secretFrom: {env: ZOOM_SECRET}
        headerName: x-zm-signature
        signaturePrefix: v0=
        timestampHeader: x-zm-request-timestamp
        timestampUnit: Seconds
        signedText: "v0:{{ timestamp }}:{{ body }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: zoom}
spec:
  http:
    url: http://127.0.0.1:8099/zoom
    signing:
      hmac:
        secretFrom: {env: ZOOM_SECRET}
        headerName: x-zm-signature
        signaturePrefix: v0=
        timestampHeader: x-zm-request-timestamp
        timestampUnit: Seconds
        signedText: "v0:{{ timestamp }}:{{ body }}"
---
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: zoom}
spec:
  database:
    postgres:
      urlFrom: {env: DATABASE_URL}
  routes:
    - topics: ["zoom.**", "zoom."]   # with and without a type
      destinations: [zoom]
  retention:
    outbox: {maxAge: 7d, deadMaxAge: 90d}
    inbox: {maxAge: 30d, deadMaxAge: 90d}
