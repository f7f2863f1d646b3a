# QueueBox with PostgreSQL and a small receiver, without Kubernetes. docs/guide/compose.md explains each step:
#
#   docker compose -f deploy/compose/compose.yaml up --build --detach --wait
name: queuebox

services:
  queuebox:
    # There is no published image yet: this builds one from the source code.
    image: ${QUEUEBOX_IMAGE:-queuebox}
    build: ../..
    command: ["run", "--file", "/etc/queuebox"]
    environment:
      SHOP_DB_PASSWORD: ${SHOP_DB_PASSWORD:-change-me}
      SHOP_CONSOLE_TOKEN: ${SHOP_CONSOLE_TOKEN:-change-me}
    volumes: ["./manifests:/etc/queuebox:ro"]
    ports:
      # Only for this machine: the Source has no auth, and published ports bypass a firewall such as ufw.
      - "127.0.0.1:8080:8080"  # webhooks
      - "127.0.0.1:9090:9090"  # console, health, metrics and status
    healthcheck:
      test: ["CMD", "queuebox", "probe", "http://127.0.0.1:9090/readyz"]
      interval: 5s
      retries: 24
    depends_on:
      postgres: {condition: service_healthy}
    # Longer than drainTimeout of the Relay, 30 seconds by default.
    stop_grace_period: 45s
    restart: unless-stopped

  postgres:
    image: postgres:17
    environment:
      POSTGRES_DB: shop
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: ${SHOP_DB_PASSWORD:-change-me}
    volumes: ["database:/var/lib/postgresql/data"]
    ports: ["127.0.0.1:5432:5432"]
    healthcheck:
      # The server that the image starts for its own preparation has no TCP port.
      test: ["CMD", "pg_isready", "--host=127.0.0.1", "--username=shop", "--dbname=shop"]
      interval: 2s
      retries: 30
    restart: unless-stopped

  # Prints the messages that it receives. Replace it with your own service.
  receiver:
    image: python:3-alpine
    command: ["python3", "-u", "/receiver.py"]
    init: true
    configs:
      - source: receiver
        target: /receiver.py
    restart: unless-stopped

volumes:
  database: {}

configs:
  receiver:
    content: |
      import http.server

      class Receiver(http.server.BaseHTTPRequestHandler):
          def do_POST(self):
              body = self.rfile.read(int(self.headers["Content-Length"]))
              print(self.headers["X-Topic"], self.headers["X-Message-Id"], body.decode())
              self.send_response(204)
              self.end_headers()

          def log_message(self, *_):
              pass

      http.server.ThreadingHTTPServer.request_queue_size = 512
      http.server.ThreadingHTTPServer(("", 8099), Receiver).serve_forever()
