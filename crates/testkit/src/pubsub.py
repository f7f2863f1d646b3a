"""A proxy before Google's emulator of Pub/Sub. Usage: pubsub.py PORT

Below /v1, it adds the limits that the emulator lacks, and notes what is acknowledged. Below /test, it runs Google's client.
"""

import json
import os
import select
import sys
import time
from functools import cache
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from google.cloud import pubsub_v1

Json = dict[str, Any]
PULL_SECONDS = 5
message_of_ack: dict[str, str] = {}
acknowledged: set[str] = set()


@cache
def clients(address: str) -> tuple[Any, Any]:
    os.environ["PUBSUB_EMULATOR_HOST"] = address
    options = pubsub_v1.types.PublisherOptions(enable_message_ordering=True)
    return pubsub_v1.PublisherClient(publisher_options=options), pubsub_v1.SubscriberClient()


class Peer:
    """The other side of one test's topic and subscription."""

    def __init__(self, port: int, topic: str) -> None:
        self.publisher, self.subscriber = clients(f"127.0.0.1:{port}")
        self.topic = topic
        self.subscription = topic.replace("/topics/", "/subscriptions/")
        self.published: set[str] = set()
        self.messages: list[Json] = []

    def create(self) -> None:
        self.publisher.create_topic(name=self.topic)
        self.subscriber.create_subscription({"name": self.subscription, "topic": self.topic, "enable_message_ordering": True})

    def delete(self) -> None:
        self.subscriber.delete_subscription(subscription=self.subscription)
        self.publisher.delete_topic(topic=self.topic)

    def publish(self, messages: list[Json]) -> None:
        futures = []
        for it in messages:
            data = it["data"].encode() if isinstance(it["data"], str) else bytes(it["data"])
            futures.append(self.publisher.publish(self.topic, data, it.get("key", ""), **it.get("attributes", {})))
        self.published.update([future.result() for future in futures])

    def read(self) -> list[Json]:
        request = {"subscription": self.subscription, "max_messages": 1000, "return_immediately": True}
        while pulled := self.subscriber.pull(request).received_messages:
            for it in (each.message for each in pulled):
                self.messages.append({"data": it.data.decode("latin-1"), "key": it.ordering_key, "attributes": dict(it.attributes)})
            self.subscriber.acknowledge(subscription=self.subscription, ack_ids=[it.ack_id for it in pulled])
        return self.messages

    def outstanding(self) -> int:
        return len(self.published - acknowledged)


peer_of = cache(Peer)


def broken_limit(size: int, messages: list[Json]) -> str | None:
    keys = {it.get("orderingKey", "") for it in messages}
    attributes = [pair for it in messages for pair in it.get("attributes", {}).items()]
    rules = {
        "the request is too large": size > 10_000_000,
        "the ordering keys differ": len(keys) > 1,
        "an ordering key is too long": any(len(key.encode()) > 1024 for key in keys),
        "too many attributes": any(len(it.get("attributes", {})) > 100 for it in messages),
        "an attribute is too long": any(len(name.encode()) > 256 or len(value.encode()) > 1024 for name, value in attributes),
        "an attribute is reserved": any(name.startswith("goog") and not name.startswith("googclient_") for name, _ in attributes),
    }
    return next((rule for rule, is_broken in rules.items() if is_broken), None)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    emulator: HTTPConnection | None = None

    def do_POST(self) -> None:
        size = int(self.headers["content-length"])
        status, response = self.respond(size, json.loads(self.rfile.read(size)))
        body = json.dumps(response).encode()
        self.send_response_only(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def respond(self, size: int, request: Json) -> tuple[int, Any]:
        if self.path.startswith("/test/"):
            method = getattr(peer_of(request["emulator"], request["topic"]), self.path.removeprefix("/test/"))
            return 200, method() if request["argument"] is None else method(request["argument"])
        if limit := broken_limit(size, request.get("messages", [])):
            return 400, {"error": {"status": "INVALID_ARGUMENT", "message": limit}}
        if self.path.endswith(":pull"):
            return self.pull(request)
        status, response = self.forward(request)
        if self.path.endswith(":acknowledge") and status == 200:
            acknowledged.update([message_of_ack[it] for it in request["ackIds"]])
        return status, response

    def pull(self, request: Json) -> tuple[int, Json]:
        """Waits here, because the emulator goes on pulling for a client that has hung up."""
        end = time.monotonic() + (0 if request.get("returnImmediately") else PULL_SECONDS)
        while True:
            status, response = self.forward(request | {"returnImmediately": True})
            message_of_ack.update({it["ackId"]: it["message"]["messageId"] for it in response.get("receivedMessages", [])})
            if response or time.monotonic() > end or select.select([self.connection], [], [], 0.2)[0]:
                return status, response

    def forward(self, request: Json) -> tuple[int, Json]:
        self.emulator = self.emulator or HTTPConnection(os.environ["PUBSUB_EMULATOR_HOST"])
        self.emulator.request("POST", self.path, json.dumps(request), {"content-type": "application/json"})
        response = self.emulator.getresponse()
        return response.status, json.load(response)


ThreadingHTTPServer.request_queue_size = 1024
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
