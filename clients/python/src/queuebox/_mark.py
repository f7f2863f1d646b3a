"""Notices a handler that has ended the worker's transaction.

Such a handler may have saved its writes although the message is not done, so another attempt could repeat them. The
worker leaves a mark that only lives as long as the transaction, and looks for it afterwards.
"""

from dataclasses import dataclass
from traceback import format_exception_only
from typing import Any
from uuid import UUID

from ._database import Row, Transaction, result_of
from ._errors import AttemptError, DeadLetterError, causes
from ._sql import statements

# MySQL may roll back after a deadlock, a lock that was not granted in time, and a row that changed since it was read.
CONFLICTS = (1213, 1205, 1020)
# PostgreSQL's responses to a SET TRANSACTION after a query, and to each statement after a failed one.
REFUSED_LEVEL = "25001"
ALREADY_FAILED = "25P02"
# The status that libpq reports inside a transaction that has not failed, while no statement runs.
IDLE_IN_TRANSACTION = 2
# The server tells psycopg when this application_name ends with its transaction, which saves the query for the mark.
NAME = "queuebox handler"
SET_MARK = "SET LOCAL queuebox.handler = 'on'"


class EndedError(AttemptError, DeadLetterError):
    """The handler has committed or rolled back."""


@dataclass
class Naming:
    """How a worker names its transactions on PostgreSQL. clients/sql/README.md has the rule."""

    probes_left: int = 10
    avoids_snapshot: bool = False

    def begins_probe(self) -> bool:
        self.probes_left -= 1
        return self.probes_left >= 0


async def set_mark(dialect: str, tx: Transaction[Any], claim: Row, *, may_query: bool) -> None:
    """On PostgreSQL it also names the transaction."""
    if dialect != "postgresql":
        await tx.execute("SAVEPOINT queuebox_handler")
    elif may_query:
        [sql] = statements(dialect, None, "name")
        # The query keeps its snapshot, which holds back VACUUM, until the next statement.
        if hasattr(tx.driver, "pgconn"):
            # Without parameters, psycopg sends both at once.
            sql = sql.replace(":id", f"'{UUID(claim['id'])}'").replace(":token", f"'{UUID(claim['token'])}'")
            await result_of(tx.driver.execute(f"{sql}; SET LOCAL application_name = '{NAME}'", prepare=False))
        else:
            await tx.execute(sql, claim)
            await tx.execute(SET_MARK)
    else:
        await tx.execute(SET_MARK)
        await tx.execute(f"SET LOCAL application_name = 'queuebox {UUID(claim['id'])} {UUID(claim['token']).hex[:8]}'")


def reports_name(driver: Any) -> bool:
    if not hasattr(driver, "pgconn") or driver.pgconn.transaction_status != IDLE_IN_TRANSACTION:
        return False
    return bool(driver.pgconn.parameter_status(b"application_name") == NAME.encode())


async def was_ended(dialect: str, tx: Transaction[Any], failure: BaseException | None) -> bool:
    if dialect == "mysql" and any(mysql_code(cause) in CONFLICTS for cause in causes(failure)):
        return False
    try:
        if dialect == "postgresql":
            # The name ends with the transaction too. A handler may change it, so its absence proves nothing.
            if failure is None and reports_name(tx.driver):
                return False
            result = await tx.execute("SELECT current_setting('queuebox.handler', true) AS mark")
            return bool(result.rows[0]["mark"] != "on")
        if dialect == "mysql" and failure is not None:
            errors = await tx.execute("SHOW ERRORS")
            if any(row["Code"] in CONFLICTS for row in errors.rows):
                return False
        await tx.execute("RELEASE SAVEPOINT queuebox_handler")
    except Exception as error:
        # An ORM may have missed a savepoint of its own first, and then refuses further statements.
        if any(misses_savepoint(cause) for cause in (*causes(error), *causes(failure))):
            return True
        raise
    return False


def mysql_code(error: BaseException) -> int | None:
    return error.args[0] if len(error.args) > 1 and isinstance(error.args[0], int) else None


def sqlstate(error: BaseException) -> str | None:
    return getattr(error, "sqlstate", getattr(error, "pgcode", None))


def mentions_set_transaction(error: BaseException) -> bool:
    # Unlike `str`, this survives an exception whose `__str__` fails.
    return "SET TRANSACTION" in "".join(format_exception_only(error))


def hides_failed_statement(failure: BaseException | None, check_error: BaseException | None) -> bool:
    """Says whether a statement has failed, and the failure doesn't show that it was not SET TRANSACTION."""
    shown = {sqlstate(cause) for cause in causes(failure)} - {None, REFUSED_LEVEL, ALREADY_FAILED}
    return not shown and any(sqlstate(cause) == ALREADY_FAILED for cause in causes(check_error))


def misses_savepoint(error: BaseException) -> bool:
    return (
        sqlstate(error) in ("3B001", "25P01")
        or (mysql_code(error) == 1305 and "SAVEPOINT" in str(error))
        or (hasattr(error, "sqlite_errorcode") and "no such savepoint" in str(error))
    )
