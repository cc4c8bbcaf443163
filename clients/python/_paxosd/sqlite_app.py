"""An application whose state is a SQLite database (docs/reference/sqlite-adapter.md)."""

import inspect
import os
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import NoReturn

from .app import Database, run_app
from .messages import MAX_VALUE_COST, value_cost
from .requests import AppRequest
from .sqlite_files import default_path

# Clients do not need SQLite, and Python may be built without it.
lazy from sqlite3 import Connection

lazy from .sqlite_migrations import Migration
lazy from .sqlite_store import SqliteStore
lazy from .sqlite_transaction import OpenTransaction

type SqliteHandler[Result] = Callable[[Connection, str, AppRequest], Result]

# No character costs more in a value.
_MAX_CHARACTER_COST = 12


class SqliteApp:
    """Runs handlers on a SQLite database, and manages its transactions, migrations, snapshots and recovery.
    A handler receives `(db, value, request)`, is deterministic, and keeps all its state in `db`.

    migrations: SQL scripts, or functions of `db`, that create the schema and the initial rows. Each runs
    once, so append new ones, and never edit one.

    handle: executes a write. If it raises an exception, its changes, alarms and calls are undone, and the
    service continues.

    read: executes a value from `Client.read`, and fails if it changes the database.

    later: receives an expired alarm (`request.later`) or the result of a call (`request.call`).

    path: the database file. Default: `app.db` in the directory that the node passes in PAXOSD_APP_DIR.

    configure: sets functions, pragmas or a `row_factory` on each new connection.
    """

    def __init__(
        self,
        *,
        migrations: Sequence[Migration],
        handle: SqliteHandler[str],
        read: SqliteHandler[str] | None = None,
        later: SqliteHandler[object] | None = None,
        path: str | os.PathLike[str] | None = None,
        configure: Callable[[Connection], object] | None = None,
    ) -> None:
        if isinstance(migrations, str) or not all(isinstance(each, str) or callable(each) for each in migrations):
            raise TypeError("SqliteApp needs `migrations`, a list of SQL scripts or functions")
        if not callable(handle):
            raise TypeError("SqliteApp needs `handle`, a function")
        if any(inspect.iscoroutinefunction(each) for each in (handle, read, later, *migrations)):
            raise TypeError("the handlers and migrations of a SqliteApp must be synchronous; remove `async`")
        if path in ("", ":memory:"):
            raise TypeError("the `path` of a SqliteApp must name a file; omit it, or use TestDriver in a test")
        self._migrations = list(migrations)
        self._handle = handle
        self._read = read
        # SQL's clock needs the time, which the node sends only to an application with this handler.
        self._later = later or _without_later
        self._path = None if path is None else os.fspath(path)
        self._configure = configure

    def run(self) -> NoReturn:
        """Serves the node that has started this process, and exits, like `run_app`."""
        try:
            path = self._path or default_path()
        except ValueError as error:
            sys.exit(str(error))
        bound = BoundApp(self, path)
        store = bound.store
        run_app(bound.handle, read=bound.read, later=bound.later, save=store.save, load=store.load, database=bound.database)


class BoundApp:
    """The arguments of `run_app` for one database, which is in memory if `path` is None."""

    def __init__(self, app: SqliteApp, path: str | None) -> None:
        self.store = store = SqliteStore(path, app._migrations, app._configure)
        self.handle = partial(store.execute, OpenTransaction.write, partial(_respond, app._handle))
        self.read = None if app._read is None else partial(store.execute, OpenTransaction.read, partial(_respond, app._read))
        self.later = partial(store.execute, OpenTransaction.write, app._later)
        self.database = Database(token=store.token, store=store.store, commit=store.commit)
        self.database._on_idle = store.check
        self.database._before_load = store.before_load


def _without_later(db: Connection, value: str, request: AppRequest) -> NoReturn:
    raise RuntimeError("the application has no handler for alarms and the results of calls; pass `later`")


def _respond(handler: SqliteHandler[str], db: Connection, value: str, request: AppRequest) -> str:
    """Checks the response while the request can still be undone."""
    response: object = handler(db, value, request)
    if not isinstance(response, str):
        raise TypeError(f"the handler returned {type(response).__name__}, not a str")
    if _MAX_CHARACTER_COST * len(response) > MAX_VALUE_COST and value_cost(response) > MAX_VALUE_COST:
        raise ValueError("the response exceeds 1 MiB; return it in pages")
    return response
