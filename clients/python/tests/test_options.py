from typing import Any

import pytest
from conftest import Shop, only
from django.core.management import CommandError, call_command
from django.test import override_settings

from queuebox import Options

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
