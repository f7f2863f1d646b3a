import asyncio
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import pytest
from conftest import Shop, eventually, only
from django.core.management import CommandError, call_command
from django.test import override_settings

from queuebox import Message, Options

WRONG = {
    "source": " ",
    "schema": 'a"b',
    "keep_order": "false",
    "max_concurrency": 0,
    "max_attempts": "3",
    "poll_interval": float("nan"),
    "lease": None,
    "shutdown_grace": -1,
    "handler_timeout": 0,
    "isolation": "snapshot",
    "tracer": "tracer",
}


@pytest.mark.parametrize("name", WRONG)
def test_a_wrong_option_is_named(name: str) -> None:
    with pytest.raises(ValueError, match=f"^{name}: "):
        Options(**{"source": "orders", name: WRONG[name]})


@only("sqlite", "psycopg")
def test_more_handlers_than_connections_are_refused(shop: Shop) -> None:
    with pytest.raises(ValueError, match="^max_concurrency: "):
        shop.worker(max_concurrency=20)


@pytest.mark.usefixtures("addresses")
@pytest.mark.parametrize(
    ("setting", "named"),
    [
        ({}, "handler: required"),
        ({"handler": "operator.missing"}, "missing"),
        ({"handler": "operator.add", "max_atempts": 1}, "max_atempts"),
        ({"handler": "operator.add", "database": "other"}, "database: unsupported value 'other'"),
    ],
)
def test_the_command_names_a_wrong_setting(setting: dict[str, Any], named: str) -> None:
    with override_settings(QUEUEBOX_WORKERS={"orders": setting}), pytest.raises(CommandError, match=named):
        call_command("queuebox_worker", "orders")


@only("django sqlite", "psycopg postgresql")
def test_a_source_has_one_handler_which_any_number_of_workers_may_run(shop: Shop) -> None:
    def ship(message: Message, tx: Any, carrier: int) -> None: ...
    def refund(message: Message, tx: Any) -> None: ...

    async def run(worker: Any, handler: Any) -> None:
        await (worker.run(handler) if shop.is_async else asyncio.wrap_future(threads.submit(worker.run, handler)))

    async def check() -> None:
        workers, other = [shop.worker(), shop.worker()], shop.worker()
        running = [asyncio.create_task(run(it, partial(ship, carrier=n))) for n, it in enumerate(workers)]
        other.stop()
        try:
            await asyncio.to_thread(eventually, lambda: not any(it.problem() for it in workers))
            with pytest.raises(RuntimeError, match="source orders has two handlers"):
                await run(other, refund)
        finally:
            for worker in workers:
                worker.stop()
            await asyncio.gather(*running)
        await run(other, refund)

    with ThreadPoolExecutor() as threads:
        shop.loop.run(check())
