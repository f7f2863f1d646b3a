"""Reads the setting QUEUEBOX_WORKERS."""

from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.core.management.base import CommandError
from django.utils.module_loading import import_string

from .._options import Options
from .._workers import InboxWorker, check_handler
from . import from_django


def configured_worker(source: str, **overrides: Any) -> tuple[InboxWorker[Any], Callable[..., object]]:
    try:
        options: dict[str, Any] = dict(getattr(settings, "QUEUEBOX_WORKERS", {}).get(source, {}), **overrides)
        if "handler" not in options:
            raise ValueError("handler: required")
        for name in ("handler", "describe_error", "tracer"):
            if isinstance(options.get(name), str):
                options[name] = import_string(options[name])
        handler, database = options.pop("handler"), from_django(options.pop("database", "default"))
        check_handler(handler)
        return InboxWorker(database, Options(source, **options)), handler
    except (ImportError, TypeError, ValueError) as error:
        raise CommandError(f"QUEUEBOX_WORKERS[{source!r}]: {error}") from error
