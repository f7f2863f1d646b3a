"""The worker program of Python, as clients/typescript/test/processes.ts describes it.

It uses asyncio on PostgreSQL and Django elsewhere, unless QUEUEBOX_TEST_PYTHON_STACK names a stack of `stacks.py`.
"""

import asyncio
import inspect
import json
import logging
import os
import random
import re
import signal
import sys
import threading
import time
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

import stacks

from queuebox import AsyncInboxWorker, DeadLetterError, InboxWorker, Message, Options, OutboxMessage

kind, address, given = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
name = os.environ.get("QUEUEBOX_TEST_PYTHON_STACK") or {"postgresql": "async-psycopg"}.get(kind, "django")
name = given.pop("framework", name)
is_async = name.startswith("async")
go = threading.Event()
late_tasks: list[asyncio.Task[None]] = []
trace: ContextVar[str | None] = ContextVar("trace")


class OneLine(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        log(record.getMessage())


def log(text: str) -> None:
    os.write(2, f"{text}\n".encode())


def report(event: str, message: Message) -> None:
    fields = {
        "id": message.id,
        "source": message.source,
        "idempotencyKey": message.idempotency_key,
        "aggregateId": message.aggregate_id or "",
        "eventType": message.event_type or "",
        "payload": message.payload_text,
        "headers": message.headers,
        "correlationId": message.correlation_id or "",
        "traceParent": message.trace_parent or "",
        "createdAtMs": round(message.created_at.timestamp() * 1000),
        "attempt": message.attempt,
    }
    os.write(1, json.dumps({"event": event, "timeMs": time.time_ns() // 10**6, "message": fields}).encode() + b"\n")


@contextmanager
def tracer(message: Message) -> Iterator[None]:
    trace.set(message.trace_parent)
    try:
        yield
    except Exception as error:
        log(f"span {message.trace_parent}: {error}, caused by {error.__context__}")
        raise


async def done(result: Any) -> None:
    if inspect.isawaitable(result):
        await result


async def call_late(tx: Any, sql: str) -> None:
    await done(asyncio.to_thread(go.wait) if is_async else go.wait())
    failed = 2
    for call, argument in (stack.execute, sql), (stack.publish, OutboxMessage("late", 1)):
        with suppress(Exception):
            await done(call(tx, argument))
            failed -= 1
    log(f"late calls failed: {failed}")


def run_blocking(work: Coroutine[Any, Any, None]) -> None:
    with suppress(StopIteration):
        work.send(None)


def hook(message: Message) -> None:
    report("waiting", message)
    go.wait()


async def handle(message: Message, tx: Any) -> None:
    sleep = asyncio.sleep if is_async else time.sleep
    report("begin", message)
    if options.tracer:
        log(f"in trace {trace.get()}")
    steps = [it for it in message.payload.get("steps", []) if it.get("attempt", message.attempt) == message.attempt]
    for step in steps:
        if step["do"] == "first":
            await done(stack.execute(tx, step["text"]))
    if all(step["do"] != "skip" for step in steps):
        await done(stack.execute(tx, f"INSERT INTO effects VALUES ('{message.idempotency_key}')"))
    for step in steps:
        text = step.get("text")
        match step["do"]:
            case "sql":
                await done(stack.execute(tx, text))
            case "ignore":
                with suppress(Exception):
                    await done(stack.execute(tx, text))
            case "beforeCommit":
                from sqlalchemy import event

                event.listen(tx, "before_commit", lambda _: hook(message))
            case "afterCommit":
                tx.on_commit(lambda: hook(message))
            case "try":
                with suppress(Exception):
                    await done(stack.execute(tx, text))
                    continue
                raise RuntimeError("cannot reserve")
            case "fail":
                raise RuntimeError(text)
            case "header":
                assert text in message.headers
                assert message.headers.get(text) == message.headers[text]
            case "dead":
                raise DeadLetterError(text)
            case "crash":
                os.kill(os.getpid(), signal.SIGKILL)
            case "publish":
                more = {"key": message.idempotency_key, "headers": message.headers, "schema": options.schema}
                await done(stack.publish(tx, OutboxMessage(text, {"order": 7}, **more)))
            case "late" if is_async:
                late_tasks.append(asyncio.create_task(call_late(tx, text)))
            case "late":
                threading.Thread(target=run_blocking, args=[call_late(tx, text)]).start()
            case "hang":
                while not go.is_set():
                    with suppress(asyncio.CancelledError):
                        await done(sleep(0.02))
            case "wait":
                report("waiting", message)
                while not go.is_set():
                    await done(sleep(0.02))
                    if not is_async and message.cancelled.is_set():
                        raise RuntimeError("cancelled")
    await done(sleep(random.uniform(0, 0.02)))
    report("end", message)


def handle_blocking(message: Message, tx: Any) -> None:
    run_blocking(handle(message, tx))


def read_commands() -> None:
    for line in sys.stdin:
        if line == "health\n":
            log(f"health: {worker.problem() or 'ok'}")
        else:
            (go.set if line == "go\n" else worker.stop)()
    worker.stop()


logging.getLogger("queuebox").addHandler(OneLine())
only_due, traces = given.pop("handleDue", False), given.pop("trace", False)
if given.pop("pooled", False):
    stacks.PSYCOPG["prepare_threshold"] = None
options = Options(
    "orders",
    tracer=tracer if traces else None,
    # This library has no rules for redaction, so the tests see those of the application.
    describe_error=lambda error: re.sub(r"password=\w+", "password=[REDACTED]", str(error)),
    **{
        re.sub("([A-Z])", r"_\1", option.removesuffix("Ms")).lower(): value / 1000 if option.endswith("Ms") else value
        for option, value in given.items()
    },
)
if name == "django":
    stacks.configure_django(default=(kind, address))
loop = asyncio.Runner()
stack = loop.run(stacks.connect(name, kind, address))
worker = (AsyncInboxWorker if is_async else InboxWorker)(stack.database, options)
threading.Thread(target=read_commands, daemon=True).start()
run = worker.handle_due if only_due else worker.run
try:
    log(f"due processed: {loop.run(run(handle)) if is_async else run(handle_blocking)}")
except Exception as failure:
    if not only_due:
        raise
    log(f"due failed: {failure}")
os._exit(0)
