"""Names a handler's session in the database, and ends it while the handler may still run."""

import os
import socket
from contextlib import closing, suppress
from typing import Any
from uuid import UUID

from ._database import Row, result_of

# The status that libpq reports inside a transaction that has not failed, while no statement runs.
IDLE_IN_TRANSACTION = 2


def transaction_name(row: Row) -> str:
    """Returns the `application_name` of a handler's transaction on PostgreSQL. It needs no escaping."""
    return f"queuebox {UUID(str(row['id']))} {UUID(str(row['claim_token'])).hex[:8]}"


def reports_name(driver: Any, name: str) -> bool:
    """Says whether psycopg knows that it is in the transaction with this name. The server reports each change of it."""
    if not hasattr(driver, "pgconn") or driver.pgconn.transaction_status != IDLE_IN_TRANSACTION:
        return False
    return bool(driver.pgconn.parameter_status(b"application_name") == name.encode())


async def run_unprepared(driver: Any, sql: str) -> None:
    """Runs statements whose text never repeats, which would fill the caches of drivers and ORMs for PostgreSQL."""
    if hasattr(driver, "pgconn"):
        await result_of(driver.execute(sql, prepare=False))
    elif hasattr(driver, "fetchval"):
        await driver.execute(sql)
    else:
        with closing(driver.cursor()) as cursor:
            cursor.execute(sql)


def cut_socket(driver: Any) -> None:
    """Disconnects a driver that shows its socket. Unlike `close`, this is safe while another thread uses it."""
    with suppress(Exception), socket.socket(fileno=os.dup(driver.fileno())) as duplicate:
        duplicate.shutdown(socket.SHUT_RDWR)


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
    await result_of(driver.execute("PRAGMA query_only = ON"))
    await result_of(driver.rollback())
