#!/usr/bin/env python3
"""Compares a worker with Google's Python client. Both publish with ordering keys to Google's emulator, in turns.

It needs Linux and `./dev packages pubsub`. The time of a worker includes its start, and its work in a SQLite outbox.
"""

import argparse
import json
import os
import socket
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from uuid import uuid4

TOPIC = "projects/bench/topics/orders"
PAYLOAD = json.dumps({"note": "x" * 200})
JARS = Path("/usr/lib/google-cloud-sdk/platform/pubsub-emulator/lib")
WAIT_SECONDS = 90


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def is_listening(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def run_until(is_reached: Callable[[], bool], *command: str) -> Iterator[int]:
    """Starts a program, yields its process id once the condition holds, and then kills it."""
    deadline = time.monotonic() + WAIT_SECONDS
    with tempfile.TemporaryFile("w+") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            while not is_reached():
                if process.poll() is not None or time.monotonic() > deadline:
                    log.seek(0)
                    sys.exit(f"{command[0]} has ended or is too slow:\n{log.read()}")
                time.sleep(0.05)
            yield process.pid
        finally:
            process.kill()


def write_manifests(directory: str) -> None:
    relay = {
        "database": {"sqlite": {"path": f"{directory}/outbox.db"}},
        "http": {"address": "127.0.0.1", "port": free_port(), "managementPort": free_port()},
        "routes": [{"topics": ["**"], "destinations": ["bench"]}],
    }
    destination = {"pubsub": {"topic": TOPIC, "endpoint": "http://" + os.environ["PUBSUB_EMULATOR_HOST"]}, "batch": {}}
    for kind, spec in ("Relay", relay), ("Destination", destination):
        manifest = {"apiVersion": "queuebox.io/v1alpha1", "kind": kind, "metadata": {"name": "bench"}, "spec": spec}
        Path(directory, f"{kind}.json").write_text(json.dumps(manifest))


def measure_worker(program: str, keys: list[str]) -> tuple[float, int]:
    """Returns the messages per second, and the peak memory in MiB."""
    with tempfile.TemporaryDirectory() as directory, closing(sqlite3.connect(f"{directory}/outbox.db")) as database:
        write_manifests(directory)
        subprocess.run([program, "migrate", "-f", directory], check=True, capture_output=True)
        database.executemany("INSERT INTO outbox (topic, key, payload) VALUES ('t', ?, ?)", [(key, PAYLOAD) for key in keys])
        database.commit()

        def is_all_sent() -> bool:
            return not database.execute("SELECT 1 FROM outbox WHERE state <> 'sent' ORDER BY rowid DESC LIMIT 1").fetchall()

        began = time.monotonic()
        with run_until(is_all_sent, program, "run", "-f", directory) as pid:
            peak_kib = int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0])
            return len(keys) / (time.monotonic() - began), peak_kib // 1024


def measure_client(publisher: Any, keys: list[str]) -> float:
    """Returns the messages per second. They have the attributes that a worker sends."""
    attributes = [{"x-message-id": str(uuid4()), "x-topic": "t", "x-attempt": "0", "x-message-key": key} for key in keys]
    began = time.monotonic()
    for future in [publisher.publish(TOPIC, PAYLOAD.encode(), it["x-message-key"], **it) for it in attributes]:
        future.result(WAIT_SECONDS)
    return len(keys) / (time.monotonic() - began)


def connect(port: int) -> Any:
    sys.path.insert(0, os.environ.get("QUEUEBOX_CACHE", f"{Path.home()}/.cache/queuebox") + "/pubsub/libraries")
    os.environ["PUBSUB_EMULATOR_HOST"] = f"127.0.0.1:{port}"
    from google.cloud import pubsub_v1

    return pubsub_v1.PublisherClient(publisher_options=pubsub_v1.types.PublisherOptions(enable_message_ordering=True))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="path of queuebox, built with the feature gcp")
    parser.add_argument("--messages", type=int, default=10_000, help="each has its own key; ten keys get five times as many")
    parser.add_argument("--rounds", type=int, default=2)
    options = parser.parse_args()
    jar = os.environ.get("QUEUEBOX_TEST_PUBSUB_JAR") or next(JARS.glob("*.jar"), None)
    if not jar:
        sys.exit("install Google's package google-cloud-cli-pubsub-emulator, or set QUEUEBOX_TEST_PUBSUB_JAR")
    os.environ.update(GCE_METADATA_HOST="127.0.0.1:1", GOOGLE_APPLICATION_CREDENTIALS=os.devnull)
    port = free_port()
    # The optimising compiler of Java would compete for the processor during the first rounds.
    emulator = ["java", "-XX:TieredStopAtLevel=1", "-jar", str(jar), "--host=127.0.0.1", f"--port={port}"]
    with run_until(lambda: is_listening(port), *emulator):
        publisher = connect(port)
        publisher.create_topic(name=TOPIC)
        warm_up = [f"key-{n}" for n in range(options.messages // 10)]
        measure_worker(options.program, warm_up)
        measure_client(publisher, warm_up)
        for key_count, messages in (10, options.messages * 5), (options.messages, options.messages):
            keys = [f"key-{n % key_count}" for n in range(messages)]
            ratios = []
            for _ in range(options.rounds):
                ours, memory = measure_worker(options.program, keys)
                theirs = measure_client(publisher, keys)
                ratios.append(ours / theirs)
                print(f"{key_count} keys: worker {ours:.0f}/s with at most {memory} MiB, Google's client {theirs:.0f}/s", flush=True)
            print(f"{key_count} keys: median ratio {statistics.median(ratios):.2f}", flush=True)


if __name__ == "__main__":
    main()
