"""Decides whether an exception would occur on every node, so that it may fail only its request."""

import errno
import signal
import sqlite3
from typing import Literal
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

# "deterministic": it follows from the request and the state. "local": it depends on the machine or the
# moment. "damage": the database file cannot be trusted.
type ErrorKind = Literal["deterministic", "local", "damage"]

_DETERMINISTIC_CODES = {
    sqlite3.SQLITE_ERROR,
    sqlite3.SQLITE_LOCKED,  # a conflict within one connection
    sqlite3.SQLITE_TOOBIG,
    sqlite3.SQLITE_CONSTRAINT,
    sqlite3.SQLITE_MISMATCH,
    sqlite3.SQLITE_MISUSE,  # as for `executemany` with `returning`
    sqlite3.SQLITE_AUTH,
    sqlite3.SQLITE_RANGE,
}

# With this text, SQLITE_BUSY refers to the handler's own unfinished statement, and not to another process.
_OWN_STATEMENT = "SQL statements in progress"

# With this text, RecursionError refers to the limit on frames, and not to the size of the machine's stack.
_RECURSION_LIMIT = "maximum recursion depth exceeded"

_LOCAL_ERRORS = (MemoryError, RecursionError, ImportError, SystemError, TimeoutError)

# The standard library also raises OSError for invalid input, such as a timestamp, an address or compressed data.
_INPUT_ERRNOS = {None, errno.EINVAL, errno.EISDIR, errno.ENAMETOOLONG, errno.EOVERFLOW, errno.ERANGE}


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
        # The context of a misspelt time zone is a missing file or module, too.
        if isinstance(error, ZoneInfoNotFoundError):
            return "deterministic" if _has_time_zones() else "local"
        seen.add(id(error))
        kind = _own_kind_of(error)
        if kind != "deterministic":
            return kind
        error = error.__cause__ if error.__suppress_context__ else error.__context__
    return "deterministic"


def failure_of_exit(error: SystemExit) -> Exception:
    """Converts a handler's exit, which `argparse` uses for invalid input, to a failure of its request. Raises it
    again if a signal handler may have caused it, because a signal reaches only one node.
    """
    handlers = (signal.getsignal(number) for number in signal.valid_signals())
    if any(callable(each) and each is not signal.default_int_handler for each in handlers):
        raise error
    failure = RuntimeError("a handler cannot exit; raise AppError")
    failure.__cause__ = error
    return failure


def _has_time_zones() -> bool:
    try:
        ZoneInfo.no_cache("Europe/London")
    except ZoneInfoNotFoundError:
        return False
    return True


def _own_kind_of(error: BaseException) -> ErrorKind:
    # A statement causes this if it misuses a full-text index, so a rebuild would repeat it.
    if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_CORRUPT_VTAB:
        return "deterministic"
    if isinstance(error, RecursionError) and str(error).startswith(_RECURSION_LIMIT):
        return "deterministic"
    code = result_code_of(error)
    if code in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
        return "damage"
    if code is not None:
        is_local = code not in _DETERMINISTIC_CODES and _OWN_STATEMENT not in str(error)
    else:
        is_local = isinstance(error, _LOCAL_ERRORS) or (isinstance(error, OSError) and error.errno not in _INPUT_ERRNOS)
    return "local" if is_local else "deterministic"
