"""Reads the code and the violated constraint from a driver's error, but no value of a row."""

import re

# MySQL names a constraint only in its text. A duplicate's value comes before the key, so that pattern is anchored.
MYSQL = {1062: r"for key '([^']+)'\Z", 3819: r"constraint '([^']+)'"} | dict.fromkeys(
    (1451, 1452, 4025), r"CONSTRAINT `([^`]+)`"
)


def database_details(error: BaseException) -> str:
    """Returns an empty string for any other error."""
    if state := getattr(error, "sqlstate", None) or getattr(error, "pgcode", None):
        code, name = f"SQLSTATE {state}", getattr(getattr(error, "diag", error), "constraint_name", None)
    else:
        code, name = "", None
    if type(error).__module__.startswith(("pymysql", "MySQLdb", "asyncmy")):
        match error.args:
            case (int(number), str(text)):
                found = re.search(MYSQL[number], text) if number in MYSQL else None
                code, name = f"error {number}", found and found[1]
    elif kind := getattr(error, "sqlite_errorname", None):
        found = re.match(r"[A-Z ]+ constraint failed: (.+)", str(error))
        code, name = kind, found and found[1]
    return f"{code}, constraint {name}" if name else code
