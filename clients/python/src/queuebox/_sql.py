"""The statements that all client libraries share, and the differences between databases."""

import re
from functools import lru_cache
from importlib.resources import files
from pathlib import Path

# The worker's own transactions lock messages too. With this setting, PostgreSQL ends those of a lost node.
LIMIT_IDLE_TIME = "set_config('idle_in_transaction_session_timeout', CAST(CAST(:lease_ms AS bigint) AS text), true)"
# A driver that parses JSON rounds its numbers, and fails a whole claim for one payload that is nested too deep.
CLAIMED = """id, source, idempotency_key, aggregate_id, event_type, correlation_id, trace_parent, created_at, attempt,
    crashes, claim_token, CAST(payload AS text) AS payload, CAST(headers AS text) AS headers"""


def dialect_of(name: str) -> str:
    if name not in ("postgresql", "mysql", "mariadb", "sqlite"):
        raise ValueError(f"database: unsupported value {name!r}: must be one of postgresql, mysql, mariadb, sqlite")
    return "mysql" if name == "mariadb" else name


def quote(dialect: str, name: str) -> str:
    return f"`{name}`" if dialect == "mysql" else f'"{name}"'


def table(dialect: str, schema: str | None, name: str) -> str:
    if schema is None:
        return name
    if not isinstance(schema, str) or not re.fullmatch(r"\w[\w-]{0,127}", schema, re.ASCII):
        raise ValueError(f'schema: invalid value {schema!r}: must be 1 to 128 letters, digits, "_" or "-"')
    return f"{quote(dialect, schema)}.{name}"


def read(subdirectory: str, name: str) -> str:
    """Returns a file of clients/sql without its comments."""
    directory = files("queuebox") / "sql"
    if not directory.is_dir():
        directory = Path(__file__).parents[3] / "sql"  # The package runs from a checkout.
    return re.sub(r"(?m)^ *--.*\n", "", (directory / subdirectory / f"{name}.sql").read_text("utf-8"))


@lru_cache
def statements(dialect: str, schema: str | None, name: str) -> list[str]:
    """Returns the statements of a file. On MySQL a claim has several."""
    text = read(dialect, name)
    if dialect == "postgresql" and name in ("claim", "take"):
        text = f"WITH claimed AS ({text}) SELECT {CLAIMED}, {LIMIT_IDLE_TIME} AS idle_limit FROM claimed"
    return re.sub(r"\binbox\b", table(dialect, schema, "inbox"), text).split(";\n")


@lru_cache
def pyformat(sql: str) -> str:
    """Writes `:name` parameters as psycopg and Django expect them."""
    return re.sub(r"(?<![:\w]):([a-z_]+)", r"%(\1)s", sql.replace("%", "%%"))
