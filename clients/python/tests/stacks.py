"""Connects each driver and ORM to a database of the tests."""

import os
import uuid
from collections.abc import Callable
from typing import Any, NamedTuple

SOCKET = os.environ.get("QUEUEBOX_TEST_MYSQL_SOCKET")
CONNECTIONS = 20
# Further arguments for the connections of psycopg's pools.
PSYCOPG: dict[str, Any] = {}
# With TLS, the proxy of the contract tests could not read the statements.
PYMYSQL = {"ssl_disabled": True}
# Behind a pooler, SQLAlchemy's first queries and its pings need these. Its cache of statements stays on.
ASYNCPG = {"statement_cache_size": 0, "prepared_statement_name_func": lambda: str(uuid.uuid4())}


class Stack(NamedTuple):
    """The functions of an async stack return awaitables."""

    database: Any
    execute: Callable[[Any, str], Any]
    publish: Callable[[Any, Any], Any]
    close: Callable[[], Any]
    begin: Callable[[], Any] | None = None
    """Begins a transaction of the application's own."""


def configure_django(**databases: tuple[str, str]) -> None:
    """Takes the kind and the address of each alias."""
    import django
    from django.conf import settings

    found: dict[str, Any] = {}
    for alias, (kind, address) in databases.items():
        found[alias] = {"ENGINE": f"django.db.backends.{kind.replace('sqlite', 'sqlite3')}", "NAME": address}
        if kind == "mysql":
            import pymysql

            pymysql.install_as_MySQLdb()
            found[alias] |= {"HOST": SOCKET, "USER": "root", "OPTIONS": PYMYSQL}
    settings.configure(DATABASES=found, INSTALLED_APPS=["queuebox.django"], LOGGING_CONFIG=None)
    django.setup(set_prefix=False)


def url(stack: str, kind: str, address: str) -> str:
    is_async = stack != "sqlalchemy"
    return {
        "postgresql": f"postgresql+{'asyncpg' if stack == 'async-sqlalchemy' else 'psycopg'}:///{address}",
        "mysql": f"mysql+{'aiomysql' if is_async else 'pymysql'}://root@/{address}?unix_socket={SOCKET}",
        "sqlite": f"sqlite+{'aiosqlite' if is_async else 'pysqlite'}:///{address}",
    }[kind]


async def connect(stack: str, kind: str, address: str, alias: str = "default") -> Stack:
    if stack == "django":
        from queuebox.django import from_django, publish

        return Stack(
            from_django(alias),
            lambda tx, sql: tx.cursor().execute(sql),
            lambda _, message: publish(message, using=alias),
            lambda: None,
        )
    if "sqlalchemy" in stack:
        return connect_sqlalchemy(stack, url(stack, kind, address))

    from psycopg_pool import AsyncConnectionPool, ConnectionPool

    from queuebox import psycopg as ours

    if stack == "psycopg":
        pool = ConnectionPool(f"dbname={address}", kwargs=PSYCOPG, min_size=1, max_size=CONNECTIONS, open=True)
        return Stack(ours.from_pool(pool), lambda tx, sql: tx.execute(sql), ours.publish, pool.close, pool.connection)
    other = AsyncConnectionPool(f"dbname={address}", kwargs=PSYCOPG, min_size=1, max_size=CONNECTIONS, open=False)
    await other.open()
    database = ours.from_async_pool(other)
    return Stack(database, lambda tx, sql: tx.execute(sql), ours.publish_async, other.close, other.connection)


def connect_sqlalchemy(stack: str, address: str) -> Stack:
    from sqlalchemy import create_engine, text
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
    from sqlalchemy.orm import sessionmaker

    from queuebox import sqlalchemy as ours

    def execute(session: Any, sql: str) -> Any:
        return session.execute(text(sql))

    if stack == "sqlalchemy":
        more = PYMYSQL if "pymysql" in address else {}
        engine = create_engine(address, pool_size=CONNECTIONS, max_overflow=0, pool_pre_ping=True, connect_args=more)
        blocking = sessionmaker(engine)
        return Stack(ours.from_sessionmaker(blocking), execute, ours.publish, engine.dispose, blocking.begin)
    more = ASYNCPG if "asyncpg" in address else {}
    other = create_async_engine(address, pool_size=CONNECTIONS, max_overflow=0, pool_pre_ping=True, connect_args=more)
    sessions = async_sessionmaker(other)
    return Stack(ours.from_async_sessionmaker(sessions), execute, ours.publish_async, other.dispose, sessions.begin)
