"""Executes requests in the transaction that stays open until the node requests a commit.

Each request runs in a savepoint, which is rolled back if it fails. Invariants:

- A request's outcome does not depend on where the commits were.
- The stored token names a checkpoint only if the database is at exactly that entry.
- No request sees or overwrites another process's write.
"""

import re
import sqlite3
import sys
from collections.abc import Callable

from .requests import AppRequest, PendingActions
from .sqlite_connection import Guard, Outcome
from .sqlite_errors import result_code_of
from .sqlite_functions import stores_dates

# Above this size of the retained writes, the transaction is committed early. A crash then costs a load.
_MAX_RETAINED_BYTES = 32 * 1024 * 1024

# The approximate memory of a retained write, apart from its text.
_WRITE_OVERHEAD_BYTES = 512

# The frames of `_undo` and `_repeat_writes`, which a write did not have below it the first time.
_REPETITION_FRAMES = 2

_DEFERRED_KEY = re.compile(r"(?is)(?>.*?\binitially\b).*\bdeferred\b")

type Handler = Callable[[sqlite3.Connection, str, AppRequest], object]


class ForeignWrite(Exception):
    """Another process has written to the database, or holds its write lock."""


class OpenTransaction:
    def __init__(self, guard: Guard) -> None:
        self._guard = guard
        self._data_version = guard.value("pragma data_version")
        self._replace_token = guard.prepared("replace into paxosd values (1, ?)")
        self._savepoint = guard.prepared("savepoint paxosd")
        self._release = guard.prepared("release paxosd")
        self._token = ""
        # The writes since the last commit. `insert or rollback` undoes them all, and they are then repeated.
        self._writes: list[tuple[Handler, str, AppRequest]] = []
        self._retained_bytes = 0
        self._schema_version = None
        self._has_deferred_keys = False
        self._inspect_schema()

    def store(self, token: str) -> None:
        """Also resets `last_insert_rowid()` and `changes()`, which would otherwise reveal a restart."""
        if not self._guard.db.in_transaction:
            self._begin()
        self._replace_token((token,))
        self._token = token

    def _begin(self) -> None:
        try:
            self._guard.run("begin immediate")
        except sqlite3.Error as error:
            # The other process could commit while this one restarts, which nothing would notice.
            if result_code_of(error) == sqlite3.SQLITE_BUSY:
                raise ForeignWrite("another process holds its write lock") from None
            raise
        self.require_unchanged()

    def require_unchanged(self) -> None:
        """Fails if another connection has committed since this one was opened."""
        if self._guard.value("pragma data_version") != self._data_version:
            raise ForeignWrite("another process has written to it")

    def commit(self) -> None:
        self._guard.run("commit")
        self._writes.clear()
        self._retained_bytes = 0

    def write(self, handler: Handler, value: str, request: AppRequest) -> Outcome:
        """Executes a write, an alarm or a call's result. `store` must precede it."""
        self._savepoint()
        result, error = self._guard.lend(request.time_ms, handler, value, request)
        if error is None:
            error = self._retain(handler, value, request)
        if error is not None:
            self._undo()
        return result, error

    def _retain(self, handler: Handler, value: str, request: AppRequest) -> Exception | None:
        """Returns the error if the write violates a deferred foreign key, which only a commit reveals."""
        if self._guard.has_compiled_ddl:
            self._inspect_schema()
        self._retained_bytes += 2 * (len(value) + len(request.answer)) + _WRITE_OVERHEAD_BYTES
        if not self._has_deferred_keys and self._retained_bytes < _MAX_RETAINED_BYTES:
            self._release()
            self._writes.append((handler, value, request))
            return None
        try:
            self.commit()
        except sqlite3.IntegrityError as error:
            return error
        return None

    def read(self, handler: Handler, value: str, request: AppRequest) -> Outcome:
        """Executes a read. `pragma query_only` would make SQLite compile every statement again."""
        guard = self._guard
        self._savepoint()
        self.require_unchanged()
        changes = guard.db.total_changes
        result, error = guard.lend(request.time_ms, handler, value, request)
        has_written = guard.db.total_changes != changes or guard.value("pragma schema_version") != self._schema_version
        self._undo()
        if has_written and error is None:
            error = RuntimeError("a read cannot change the database; send the value as a write")
        return result, error

    def _undo(self) -> None:
        if self._guard.db.in_transaction:
            self._guard.run("rollback to paxosd")
            self._release()
        else:
            limit = sys.getrecursionlimit()
            sys.setrecursionlimit(limit + _REPETITION_FRAMES)
            try:
                self._repeat_writes()
            finally:
                sys.setrecursionlimit(limit)
        self._inspect_schema()

    def _repeat_writes(self) -> None:
        for handler, value, request in self._writes:
            self.store(self._token)
            self._inspect_schema()
            request._actions = PendingActions()  # the node already has them
            _, error = self._guard.lend(request.time_ms, handler, value, request)
            request._actions = None
            if error is not None:
                raise RuntimeError("a request failed when it was repeated") from error

    def _inspect_schema(self) -> None:
        self._guard.has_compiled_ddl = False
        version = self._guard.value("pragma schema_version")
        if version == self._schema_version:
            return
        definitions = self._guard.values("select sql from sqlite_schema where sql is not null")
        self._schema_version = version
        self._has_deferred_keys = any(_DEFERRED_KEY.match(sql) for sql in definitions)
        self._guard.functions.has_stored_dates = any(stores_dates(sql) for sql in definitions)
