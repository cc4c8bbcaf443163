"""The connection that handlers and migrations receive. It checks each statement, and sees each error even if
the handler catches it.
"""

import itertools
import sqlite3
import weakref
from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Any, Literal, NoReturn, Self

from .sqlite_errors import RefusedSql, failure_of_exit, kind_of, result_code_of
from .sqlite_functions import SqlFunctions
from .sqlite_statements import TRANSACTION, refusal_of

# Below the node's default request timeout, so that a lock is reported as such.
_BUSY_TIMEOUT_S = 2.0

# The authorizer does not see a cached statement again, so the adapter's own must differ from any handler's.
_OWN_STATEMENT = " -- paxosd"

_SETTING = "would change the connection for later requests; call it in `configure`"
_FILE = "copies a file that differs between nodes; query your own tables"

# The methods that only `configure` and the adapter may call, and the reason.
_RESERVED_METHODS = {
    "backup": _FILE,
    "blobopen": "would hide errors from the adapter; use substr() and update",
    "close": "would end the adapter's transaction; leave the connection open",
    "create_aggregate": _SETTING,
    "create_collation": _SETTING,
    "create_function": _SETTING,
    "create_window_function": _SETTING,
    "deserialize": _FILE,
    "load_extension": _SETTING,
    "serialize": _FILE,
    "set_authorizer": _SETTING,
    "setconfig": _SETTING,
    "setlimit": _SETTING,
}

_statement_numbers = itertools.count()

_create_cursor = sqlite3.Connection.cursor
_execute = sqlite3.Cursor.execute

type Configure = Callable[[sqlite3.Connection], object]


# How the application's code has ended: its result, or else its exception.
type Outcome = tuple[Any, Exception | None]


class Guard:
    """Owns a connection, and lends it to the application's code."""

    def __init__(self, path: str, configure: Configure | None) -> None:
        self._is_lent = False
        # SQLite replaces the message of an authorizer or a function with its own.
        self._refusal: str | None = None
        # The error after which the application must execute nothing more: a local one, or a full rollback.
        self._ending_error: Exception | None = None
        # A cursor whose rows were not all read would keep its statement running, and so prevent a commit.
        self._cursors: set[weakref.ref[sqlite3.Cursor]] = set()
        # Set when a statement that may change the schema is compiled. SQLite repeats that after every change.
        self.has_compiled_ddl = False
        # Whether the application may execute statements, as it may in `configure`.
        self.is_usable = True
        self.db = db = _Connection(path, timeout=_BUSY_TIMEOUT_S, autocommit=True)
        db.guard = self
        self._own = sqlite3.Cursor(db)
        self._own.row_factory = None
        db.setconfig(sqlite3.SQLITE_DBCONFIG_DEFENSIVE, True)
        db.setconfig(sqlite3.SQLITE_DBCONFIG_ENABLE_FKEY, True)
        if configure is not None:
            configure(db)
        # Each handler starts with these settings, as it would after a restart.
        self._factories = (db.row_factory, db.text_factory)
        self._step_limit = db.step_limit
        db.set_progress_handler(None, 0)
        self.functions = SqlFunctions(db, self._refuse)
        db.set_authorizer(self._authorize)
        for name, reason in _RESERVED_METHODS.items():
            setattr(db, name, partial(_refuse_method, f"{name}() {reason}"))
        self.is_usable = False

    def run(self, sql: str, *parameters: object) -> None:
        """Executes one of the adapter's own statements."""
        self._own.execute(sql + _OWN_STATEMENT, parameters)

    def prepared(self, sql: str) -> Callable[..., object]:
        """Returns a function that executes one of the adapter's own statements, at less cost than `run`."""
        return partial(self._own.execute, sql + _OWN_STATEMENT)

    def values(self, sql: str) -> list[Any]:
        """Returns the first column of each row."""
        return [row[0] for row in self._own.execute(sql + _OWN_STATEMENT).fetchall()]

    def value(self, sql: str) -> Any:
        """Returns the first column of the first row, or None."""
        rows = self._own.execute(sql + _OWN_STATEMENT).fetchall()
        return rows[0][0] if rows else None

    def lend(self, time_ms: int, code: Callable[..., object], *args: object) -> Outcome:
        """Calls the application's code within a transaction. Raises any local error that SQLite has reported to it."""
        db = self.db
        if self._step_limit is not None:
            db.set_progress_handler(*self._step_limit)
        self.functions.time_ms = time_ms
        self._refusal = None
        self._ending_error = None
        self._is_lent = True
        self.is_usable = True
        try:
            outcome: Outcome = (code(db, *args), None)
        except Exception as error:
            outcome = (None, error)
        except SystemExit as error:
            outcome = (None, failure_of_exit(error))
        finally:
            self._is_lent = False
            self.is_usable = False
            db.row_factory, db.text_factory = self._factories
            if db.step_limit is not None:
                db.set_progress_handler(None, 0)
        while self._cursors:
            if (cursor := self._cursors.pop()()) is not None:
                cursor.close()
        return outcome if self._ending_error is None else self._ended(outcome, self._ending_error)

    def _ended(self, outcome: Outcome, error: Exception) -> Outcome:
        if kind_of(error) != "deterministic":
            raise error
        return outcome if outcome[1] is not None else (None, error)

    def observe(self, method: Callable[..., Any], *args: Any) -> Any:
        """Calls a method of a cursor for the application."""
        if not self.is_usable:
            self.refuse_use()
        _reserve_frames()
        try:
            return method(*args)
        except (sqlite3.Error, MemoryError) as error:
            reported = self.note(error)
        raise reported

    def refuse_use(self) -> NoReturn:
        if not self._is_lent:
            raise RefusedSql("the database is available only until the handler returns; do not use threads")
        raise RuntimeError("an earlier error has ended this request") from self._ending_error

    def note(self, error: Exception) -> Exception:
        """Records an error of SQLite, and returns the one that the application receives."""
        reported = self._explain(error)
        if self._is_lent and (kind_of(reported) != "deterministic" or not self.db.in_transaction):
            self._ending_error = reported
            self.is_usable = False
        return reported

    def _explain(self, error: Exception) -> Exception:
        refusal = self._refusal
        self._refusal = None
        if result_code_of(error) == sqlite3.SQLITE_INTERRUPT and self.db.is_limited_by_steps:
            return sqlite3.OperationalError("interrupted by the progress handler")
        return error if refusal is None or kind_of(error) != "deterministic" else RefusedSql(refusal)

    def track(self, cursor: sqlite3.Cursor) -> None:
        self._cursors.add(weakref.ref(cursor, self._cursors.discard))

    def _refuse(self, reason: str) -> NoReturn:
        self._refusal = reason
        raise RefusedSql(reason)

    def _authorize(self, action: int, first: str | None, second: str | None, database: str | None, _: str | None) -> int:
        if first == "sqlite_master" and action != sqlite3.SQLITE_READ:
            self.has_compiled_ddl = True
        refusal = refusal_of(action, first, second, database) if self._is_lent else None
        if refusal is None:
            return sqlite3.SQLITE_OK
        self._refusal = refusal
        return sqlite3.SQLITE_DENY

    def close(self) -> None:
        self.functions.close()
        sqlite3.Connection.close(self.db)


def _refuse_method(reason: str, /, *_: object, **__: object) -> NoReturn:
    raise RefusedSql(reason)


def _reserve_frames(is_last: bool = False) -> None:
    """Needs as many frames as `Guard._authorize`, which SQLite calls only for a statement that is not cached. The
    cache would otherwise decide whether a deep call exceeds the recursion limit.
    """
    if not is_last:
        _reserve_frames(True)


def _uncached(sql: str) -> str:
    """A cached statement would continue the step count of its earlier executions, which differ between nodes."""
    return f"/* {next(_statement_numbers)} */ " + sql


class _Cursor(sqlite3.Cursor):
    connection: _Connection

    def execute(self, sql: str, parameters: Any = (), /) -> Self:
        return self._start(sqlite3.Cursor.execute, sql, parameters)

    def executemany(self, sql: str, parameters: Any, /) -> Self:
        return self._start(sqlite3.Cursor.executemany, sql, parameters)

    def _start(self, method: Callable[..., object], sql: str, parameters: Any) -> Self:
        guard = self.connection.guard
        guard.observe(method, self, sql if self.connection.step_limit is None else _uncached(sql), parameters)
        if self.description is not None:
            guard.track(self)
        return self

    def executescript(self, script: str, /) -> Self:
        self.connection.guard.observe(sqlite3.Cursor.executescript, self, script)
        return self

    def fetchone(self) -> Any:
        return self.connection.guard.observe(sqlite3.Cursor.fetchone, self)

    def fetchmany(self, size: int | None = None) -> Any:
        return self.connection.guard.observe(sqlite3.Cursor.fetchmany, self, self.arraysize if size is None else size)

    def fetchall(self) -> Any:
        return self.connection.guard.observe(sqlite3.Cursor.fetchall, self)

    def __next__(self) -> Any:
        return self.connection.guard.observe(sqlite3.Cursor.__next__, self)


class _Connection(sqlite3.Connection):
    guard: Guard
    # Whether an interrupt comes from the application's progress handler, which like all its code is deterministic.
    is_limited_by_steps = False
    # The arguments of `set_progress_handler`, if there is one.
    step_limit: tuple[Callable[[], int | None], int] | None = None

    def cursor(self, factory: Any = None) -> Any:
        if factory is not None:
            raise RefusedSql("a cursor's class would hide errors from the adapter; set `row_factory` in `configure`")
        return super().cursor(_Cursor)

    def execute(self, sql: str, parameters: Any = (), /) -> sqlite3.Cursor:
        """Like `_Cursor.execute`, without its further calls, because every request comes here."""
        guard = self.guard
        if not guard.is_usable:
            guard.refuse_use()
        _reserve_frames()
        cursor = _create_cursor(self, _Cursor)
        try:
            _execute(cursor, sql if self.step_limit is None else _uncached(sql), parameters)
        except (sqlite3.Error, MemoryError) as error:
            raise guard.note(error) from None
        if cursor.description is not None:
            guard.track(cursor)
        return cursor

    def executemany(self, sql: str, parameters: Any, /) -> sqlite3.Cursor:
        return super().cursor(_Cursor).executemany(sql, parameters)

    def executescript(self, script: str, /) -> sqlite3.Cursor:
        return super().cursor(_Cursor).executescript(script)

    def commit(self) -> None:
        raise RefusedSql(TRANSACTION)

    def rollback(self) -> None:
        raise RefusedSql(TRANSACTION)

    def set_progress_handler(self, progress_handler: Callable[[], int | None] | None, /, n: int) -> None:
        self.is_limited_by_steps = progress_handler is not None
        self.step_limit = None if progress_handler is None else (progress_handler, n)
        super().set_progress_handler(progress_handler, n)

    def interrupt(self) -> None:
        self.is_limited_by_steps = False
        super().interrupt()

    def __enter__(self) -> Self:
        """As in any other program, the block is atomic."""
        self.execute("savepoint block")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None, /
    ) -> Literal[False]:
        if not self.in_transaction:
            return False
        if error is not None:
            self.execute("rollback to block")
        self.execute("release block")
        return False
