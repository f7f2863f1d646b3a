"""Traces and the health check."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any
from uuid import uuid4

from conftest import Shop, done, eventually, only
from opentelemetry.propagate import inject
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace import use_span
from sqlalchemy import Engine, event

from queuebox import Message, OutboxMessage

tracer = TracerProvider().get_tracer("shop")


def test_publish_takes_the_current_trace(shop: Shop) -> None:
    span = tracer.start_span("request")

    async def handle(message: Message, tx: Any) -> None:
        await done(shop.stack.publish(tx, OutboxMessage("none", 1)))
        with use_span(span):
            await done(shop.stack.publish(tx, OutboxMessage("current", 1)))
            await done(shop.stack.publish(tx, OutboxMessage("own", 1, trace_parent="own")))
            inject(carrier)

    carrier: dict[str, str] = {}
    shop.receive("1")
    shop.handle_due(handle)
    assert shop.sql("SELECT trace_parent FROM outbox ORDER BY sequence") == [
        (None,),
        (carrier["traceparent"],),
        ("own",),
    ]


@only("postgresql")
def test_a_role_without_the_right_to_the_trace_still_publishes(shop: Shop) -> None:
    name = f"narrow_{uuid4().hex}"
    shop.sql(f"""CREATE ROLE {name}; CREATE SCHEMA AUTHORIZATION {name}; CREATE VIEW {name}.outbox AS TABLE outbox;
        GRANT INSERT (id, topic, payload) ON {name}.outbox TO {name}; GRANT USAGE ON outbox_sequence_seq TO {name}""")

    async def handle(message: Message, tx: Any) -> None:
        await done(shop.stack.execute(tx, f"SET LOCAL ROLE {name}"))
        with tracer.start_as_current_span("request"):
            await done(shop.stack.publish(tx, OutboxMessage("paid", 1, schema=name)))
        await done(shop.stack.execute(tx, "RESET ROLE"))

    shop.receive("1")
    shop.handle_due(handle)
    assert shop.sql("SELECT topic, trace_parent FROM outbox") == [("paid", None)]


@only("sqlalchemy postgresql")
def test_only_handlers_make_spans(shop: Shop) -> None:
    def instrument(*_: object) -> None:
        recorded.add(tracer.start_span("query").is_recording())

    recorded: set[bool] = set()
    event.listen(Engine, "before_cursor_execute", instrument)
    try:
        shop.handle_due(lambda _, tx: shop.ship(tx, 1))
        assert recorded == {False}
        shop.receive("1")
        shop.handle_due(lambda _, tx: shop.ship(tx, 1))
        assert recorded == {False, True}
    finally:
        event.remove(Engine, "before_cursor_execute", instrument)


@only("sqlalchemy postgresql")
def test_problem_says_why_a_worker_gets_no_messages(shop: Shop) -> None:
    worker = shop.worker(poll_interval=0.01, listen=False)
    with ThreadPoolExecutor() as threads:
        shop.sql("ALTER TABLE inbox RENAME TO away")
        running = threads.submit(shop.call, worker.run, lambda _, tx: shop.ship(tx, 1))
        try:
            eventually(lambda: "cannot read the inbox" in (worker.problem() or ""))
            shop.sql("ALTER TABLE away RENAME TO inbox")
            eventually(lambda: worker.problem() is None)
        finally:
            worker.stop()
            shop.sql("ALTER TABLE IF EXISTS away RENAME TO inbox")
        running.result()
    assert worker.problem() == "the worker is not running"
