"""Inbox and outbox in Django's test database."""

from typing import Any, ClassVar, cast

from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from ..testing import Tables
from . import _default_schema, from_django
from ._settings import configured_worker

__all__ = ["QueueBoxMixin"]


class QueueBoxMixin:
    """Gives each test empty tables. List it before `TestCase`, or before `TransactionTestCase` to run handlers."""

    queuebox: ClassVar[Tables]
    queuebox_database: ClassVar[str] = "default"
    """The alias of the database that has the tables."""

    @classmethod
    def setUpClass(cls) -> None:
        # Django makes test databases only for the aliases that tests declare. Any other one is the real database.
        declared = getattr(cls, "databases", ())
        if declared != "__all__" and cls.queuebox_database not in declared:
            raise ImproperlyConfigured(f"{cls.__name__}.databases: must contain {cls.queuebox_database!r}")
        schema = _default_schema()
        if schema and connections[cls.queuebox_database].vendor == "mysql" and not schema.startswith("test_"):
            raise ImproperlyConfigured('QUEUEBOX_SCHEMA: tests would empty this database: begin its name with "test_"')
        cls.queuebox = Tables(from_django(cls.queuebox_database))
        # This comes before the transaction of a TestCase, which MySQL would commit.
        cls.queuebox.create()
        cls.queuebox.clear()
        cast(Any, super()).setUpClass()

    def handle_due(self, source: str) -> int:
        """Runs a handler of `QUEUEBOX_WORKERS` until nothing is due. Returns the count, or raises the first failure."""
        worker, handler = configured_worker(source, max_concurrency=1)
        return worker.handle_due(handler)

    def _fixture_teardown(self) -> None:
        cast(Any, super())._fixture_teardown()
        # A TestCase has rolled back. A TransactionTestCase has emptied only the tables of models.
        if not connections[self.queuebox_database].in_atomic_block:
            self.queuebox.clear()
