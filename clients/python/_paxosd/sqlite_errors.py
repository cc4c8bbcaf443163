"""Decides whether an exception would occur on every node, so that it may fail only its request."""

import sqlite3
from typing import Literal

# "deterministic": it follows from the request and the state. "local": it depends on the machine or the
# moment. "damage": the database file cannot be trusted.
type ErrorKind = Literal["deterministic", "local", "damage"]

_DETERMINISTIC_CODES = {
    sqlite3.SQLITE_ERROR,
    sqlite3.SQLITE_TOOBIG,
    sqlite3.SQLITE_CONSTRAINT,
    sqlite3.SQLITE_MISMATCH,
    sqlite3.SQLITE_AUTH,
    sqlite3.SQLITE_RANGE,
}

_LOCAL_ERRORS = (MemoryError, RecursionError, OSError, ImportError, SystemError)


class RefusedSql(sqlite3.NotSupportedError):
    """A statement or function that the adapter does not permit. The message has the remedy."""


def result_code_of(error: BaseException) -> int | None:
    """Returns SQLite's primary result code, or None for any other error."""
    code: int | None = getattr(error, "sqlite_errorcode", None)
    return None if code is None else code & 0xFF


def kind_of(error: BaseException | None) -> ErrorKind:
    """Classifies an error, and those that its traceback shows as causes."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        kind = _own_kind_of(error)
        if kind != "deterministic":
            return kind
        error = error.__cause__ if error.__suppress_context__ else error.__context__
    return "deterministic"


def _own_kind_of(error: BaseException) -> ErrorKind:
    # A statement causes this if it misuses a full-text index, so a rebuild would repeat it.
    if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_CORRUPT_VTAB:
        return "deterministic"
    code = result_code_of(error)
    if code in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
        return "damage"
    is_local = isinstance(error, _LOCAL_ERRORS) if code is None else code not in _DETERMINISTIC_CODES
    return "local" if is_local else "deterministic"
