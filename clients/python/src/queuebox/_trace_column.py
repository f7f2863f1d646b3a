"""Decides whether a message gets the current trace.

An outbox may lack the column, and a role the right to it. A trace that the application has not asked for must not fail
its transaction then, so each connection or engine asks the database once.
"""

from weakref import WeakKeyDictionary

from ._sql import table
from ._tracing import current_trace_parent

_known: WeakKeyDictionary[object, dict[str | None, bool]] = WeakKeyDictionary()


class TraceColumn:
    def __init__(self, connection: object, dialect: str, schema: str | None) -> None:
        self._dialect, self._schema, self._current = dialect, schema, current_trace_parent()
        self._is_writable = _known.setdefault(connection, {}) if self._current else {}

    def check(self) -> str | None:
        """Returns a query whose first row is for `record`, unless there is nothing to find out."""
        if not self._current or self._schema in self._is_writable:
            return None
        outbox = table(self._dialect, self._schema, "outbox")
        database = f"'{self._schema}'" if self._schema else "DATABASE()"
        columns = {
            "postgresql": f"""pg_attribute WHERE attrelid = to_regclass('{outbox}')
                AND has_column_privilege(attrelid, attnum, 'INSERT') AND attname""",
            "mysql": f"""information_schema.columns WHERE table_schema = {database} AND table_name = 'outbox'
                AND INSTR(privileges, 'insert') AND column_name""",
            "sqlite": f"pragma_table_info('outbox', '{self._schema or 'main'}') WHERE name",
        }[self._dialect]
        return f"SELECT 1 FROM {columns} = 'trace_parent'"

    def record(self, row: object) -> None:
        self._is_writable[self._schema] = row is not None

    def value(self) -> str | None:
        return self._current if self._is_writable.get(self._schema) else None
