# A shop that keeps messages moving, for a first look at the operator. docs/guide/kubernetes.md explains it.
#
# NOT FOR PRODUCTION: the password and the token are in this file, and the database ends with its pod.
#
#   kubectl apply -f deploy/demo.yaml
#   kubectl get queuebox
#   kubectl logs deployment/demo-warehouse --follow
#   kubectl delete -f deploy/demo.yaml
apiVersion: queuebox.io/v1alpha1
kind: Relay
metadata: {name: demo}
spec:
  database:
    postgres:
      host: demo-postgres
      database: shop
      username: shop
      passwordFrom: {secretKeyRef: {name: demo, key: password}}
  routes:
    - topics: ["order.**"]
      destinations: [demo-warehouse]
  retention:
    outbox: {maxAge: 1h, deadMaxAge: 1d}
    inbox: {maxAge: 1h, deadMaxAge: 1d}
---
apiVersion: queuebox.io/v1alpha1
kind: Destination
metadata: {name: demo-warehouse}
spec:
  http: {url: "http://demo-warehouse:8099/events"}
---
apiVersion: queuebox.io/v1alpha1
kind: Source
metadata: {name: demo-payments}
spec:
  relayRef: {name: demo}
  topic: order.paid
  idempotencyKeyPath: $.id
  http:
    path: /payments
    auth: {bearer: {tokenFrom: {secretKeyRef: {name: demo, key: token}}}}
---
# All that follows stands in for what you already have: a database, a receiver, an application and a sender of webhooks.
apiVersion: v1
kind: Secret
metadata: {name: demo}
stringData: {password: not-for-production, token: not-for-production-either}
---
apiVersion: v1
kind: Service
metadata: {name: demo-postgres}
spec:
  selector: {app: demo-postgres}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: demo-postgres}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: demo-postgres}}
  template:
    metadata: {labels: {app: demo-postgres}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: postgres
          image: postgres:17
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: POSTGRES_DB, value: shop}
            - {name: POSTGRES_USER, value: shop}
            - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: demo, key: password}}}
            # PostgreSQL must own its directory, and the volume belongs to root.
            - {name: PGDATA, value: /var/lib/postgresql/data/shop}
          readinessProbe:
            exec: {command: [pg_isready, --host=127.0.0.1, --username=shop]}
            periodSeconds: 3
            timeoutSeconds: 5
          volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: demo-warehouse}
spec:
  selector: {app: demo-warehouse}
  ports: [{port: 8099}]
---
# Prints the messages that it receives.
apiVersion: apps/v1
kind: Deployment
metadata: {name: demo-warehouse}
spec:
  selector: {matchLabels: {app: demo-warehouse}}
  template:
    metadata: {labels: {app: demo-warehouse}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: 1
      containers:
        - name: warehouse
          image: python:3-alpine
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          readinessProbe: {tcpSocket: {port: 8099}, periodSeconds: 3}
          command:
            - python3
            - -uc
            - |
              import http.server, sys

              class Warehouse(http.server.BaseHTTPRequestHandler):
                  def do_POST(self):
                      body = self.rfile.read(int(self.headers["Content-Length"]))
                      sys.stdout.write(f"{self.headers['X-Topic']} {body.decode()}\n")
                      self.send_response(204)
                      self.end_headers()

                  def log_message(self, *_):
                      pass

              http.server.ThreadingHTTPServer.request_queue_size = 512
              http.server.ThreadingHTTPServer(("", 8099), Warehouse).serve_forever()
---
# Inserts an order every second, and posts a payment every three. Both fail until the first worker is ready.
apiVersion: apps/v1
kind: Deployment
metadata: {name: demo-traffic}
spec:
  selector: {matchLabels: {app: demo-traffic}}
  template:
    metadata: {labels: {app: demo-traffic}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: 1
      containers:
        - name: orders
          image: postgres:17
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: demo, key: password}}}
            - {name: PGCONNECT_TIMEOUT, value: "5"}
          command:
            - sh
            - -c
            - |
              order=1
              while sleep 1; do
                psql --host=demo-postgres --username=shop --command="
                  INSERT INTO outbox (topic, key, payload)
                  VALUES ('order.created', 'customer-' || $order % 10, jsonb_build_object('order', $order))
                " && order=$((order + 1))
              done
        - name: payments
          image: python:3-alpine
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: TOKEN, valueFrom: {secretKeyRef: {name: demo, key: token}}}
          command:
            - python3
            - -uc
            - |
              import json, os, time, urllib.request

              url = "http://demo-relay:8080/inbox/payments"
              headers = {"Authorization": "Bearer " + os.environ["TOKEN"], "Content-Type": "application/json"}
              while True:
                  body = json.dumps({"id": f"payment-{int(time.time())}", "cents": 995}).encode()
                  try:
                      with urllib.request.urlopen(urllib.request.Request(url, body, headers), timeout=10) as response:
                          print(response.status, response.read().decode())
                  except OSError as error:
                      print(error)
                  time.sleep(3)
