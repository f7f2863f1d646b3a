"""Ends a handler's session in the database while the handler may still run."""

import os
import socket
from contextlib import suppress
from typing import Any

from ._database import result_of


def cut_socket(driver: Any) -> None:
    """Disconnects a driver that has a socket. Unlike `close`, this is safe while another thread uses it."""
    with suppress(Exception), socket.socket(fileno=os.dup(_socket_of(driver).fileno())) as duplicate:
        duplicate.shutdown(socket.SHUT_RDWR)


def _socket_of(driver: Any) -> Any:
    if hasattr(driver, "fileno"):
        return driver
    # PyMySQL, asyncpg and aiomysql have no public way to it.
    if hasattr(driver, "_sock"):
        return driver._sock
    return (getattr(driver, "_transport", None) or driver._writer).get_extra_info("socket")


def close_psycopg(connection: Any) -> None:
    """Closes a blocking connection of psycopg as soon as another thread's query has failed."""
    cut_socket(connection)
    # A handler that hangs between two rows of `stream` or `copy` keeps the lock, but is not inside the driver.
    is_locked = connection.lock.acquire(timeout=1)
    connection.pgconn.finish()
    if is_locked:
        connection.lock.release()


async def freeze_sqlite(driver: Any) -> None:
    """Rolls back, and refuses all later writes. SQLite has no session that could be ended."""
    if hasattr(driver, "serialize"):
        # Most calls of sqlite3 wait for a running query without releasing the GIL, so that no thread could interrupt
        # that query. This one releases it, and then fails because the schema does not exist.
        with suppress(driver.OperationalError):
            driver.serialize(name="queuebox_none")
    await result_of(driver.execute("PRAGMA query_only = ON"))
    await result_of(driver.rollback())
