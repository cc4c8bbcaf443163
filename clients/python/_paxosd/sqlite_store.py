"""The database file of a `SqliteApp`: its token, its snapshots, and its replacement after damage."""

import sqlite3
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from typing import Any

from .app import EMPTY_DATABASE
from .app_failures import STATE_DAMAGED_EXIT_CODE, HandlerFailure, LocalFailure
from .errors import AppError
from .messages import Received
from .requests import AppRequest
from .sqlite_activation import SnapshotOrigin, record_migrations, require_same_migrations
from .sqlite_connection import Configure, Guard, Outcome
from .sqlite_errors import kind_of
from .sqlite_files import create_draft, inode_of, install_draft, remove_database, set_aside
from .sqlite_migrations import (
    Migration,
    has_table,
    is_adopted,
    is_empty,
    migrate,
    plan_migrations,
    require_migrated,
    require_same_schema,
)
from .sqlite_transaction import ForeignWrite, Handler, OpenTransaction

# A token that names no checkpoint, so that the node loads a snapshot.
_UNKNOWN_TOKEN = "unknown"

# `OpenTransaction.write` or `OpenTransaction.read`.
type Method = Callable[[OpenTransaction, Handler, str, AppRequest], Outcome]


class SqliteStore:
    """`path` is None for a test's database in memory."""

    def __init__(self, path: str | None, migrations: Sequence[Migration], configure: Configure | None) -> None:
        self._is_in_memory = path is None
        self._path = path or ":memory:"
        self._migrations = migrations
        self._configure = configure
        self._guard: Guard | None = None
        # None until the node has loaded a snapshot, or has accepted the database as it is.
        self._transaction: OpenTransaction | None = None
        self._token: str | None = None
        self._inode: int | None = None
        self._origin = SnapshotOrigin()

    def token(self) -> str:
        """Only the first call reads the database, because `OpenTransaction` itself detects a rollback."""
        if self._token is None:
            try:
                self._token = self._start()
            except Exception as error:
                raise self._failure(error) from error
        return self._token

    def _start(self) -> str:
        guard = self._connect()
        if self._is_in_memory:
            migrate(guard, self._migrations, EMPTY_DATABASE)
            return EMPTY_DATABASE
        token = _stored_token(guard)
        if token == EMPTY_DATABASE:
            # No request has changed this database, so its migrations may still be edited.
            self._replace(None, EMPTY_DATABASE)
        return token

    def _connect(self) -> Guard:
        if self._guard is None:
            self._guard = Guard(self._path, self._configure)
            self._guard.value("pragma journal_mode = wal")
            # Commits need no flush, because the node repeats the entries that a power failure undoes.
            self._guard.run("pragma synchronous = normal")
        return self._guard

    def _use(self) -> OpenTransaction:
        if self._transaction is None:
            guard = self._connect()
            require_migrated(guard, self._migrations)
            self._transaction = OpenTransaction(guard)
            self._inode = inode_of(self._path)
        return self._transaction

    def store(self, token: str) -> None:
        try:
            (self._transaction or self._use()).store(token)
        except Exception as error:
            raise self._failure(error) from error
        self._token = token

    def commit(self) -> None:
        try:
            self._use().commit()
        except Exception as error:
            raise self._failure(error) from error

    def check(self) -> None:
        """Fails if another process has written to the database."""
        if self._transaction is None:
            return
        try:
            self._require_unchanged()
        except Exception as error:
            raise self._failure(error) from error

    def _require_unchanged(self) -> None:
        self._use().require_unchanged()
        # The connection would not notice this, but a snapshot would be a copy of the other file.
        if inode_of(self._path) != self._inode:
            raise ForeignWrite("another process has removed or replaced it")

    def execute(self, method: Method, handler: Handler, value: str, request: AppRequest) -> Any:
        """Returns the handler's result, or undoes its changes and raises the error for the SDK."""
        try:
            result, error = method(self._transaction or self._use(), handler, value, request)
        except Exception as failure:
            raise self._failure(failure) from failure
        if error is None:
            return result
        if isinstance(error, AppError):
            raise error
        if kind_of(error) == "deterministic":
            raise HandlerFailure(error)
        raise LocalFailure(f"the handler failed at entry {request.entry}, for a reason local to this node") from error

    def save(self, path: str) -> Callable[[], None]:
        """The node has just requested a commit. A read transaction retains that state while requests change it."""
        view = sqlite3.connect(self._path, autocommit=True, check_same_thread=False)
        try:
            view.executescript("begin; select count(*) from sqlite_schema")
            self._require_unchanged()
        except Exception as error:
            view.close()
            if _is_untrusted(error):
                raise self._failure(error) from error
            raise
        return partial(_write_snapshot, view, path)

    def before_load(self, message: Received) -> None:
        self._origin = SnapshotOrigin(message.origin, message.activation)

    def load(self, snapshot: str) -> None:
        self._replace(snapshot, _UNKNOWN_TOKEN)

    def _replace(self, snapshot: str | None, token: str) -> None:
        """Migrates a copy, so that a failure leaves the database as it was."""
        draft = create_draft(self._path, snapshot)
        try:
            with closing(Guard(draft, self._configure)) as guard:
                guard.value("pragma journal_mode = delete")
                self._migrate_draft(guard, token)
            self.close()
            install_draft(draft, self._path)
        finally:
            remove_database(draft)
        self._token = token
        self._use()

    def _migrate_draft(self, draft: Guard, token: str) -> None:
        plan = plan_migrations(draft, self._migrations)
        require_same_migrations(self._path, self._origin, plan)
        if self._migrations and is_adopted(draft):
            with closing(Guard(":memory:", self._configure)) as scratch:
                require_same_schema(draft, scratch, self._migrations[0])
        migrate(draft, self._migrations, token)
        record_migrations(self._path, self._origin.activation, plan.planned)

    def close(self) -> None:
        if self._guard is not None:
            self._guard.close()
        self._guard = None
        self._transaction = None

    def _failure(self, error: Exception) -> LocalFailure:
        """Turns any error of an action on the live database into one that ends the process."""
        if self._is_in_memory or not _is_untrusted(error):
            return LocalFailure(f"the SQLite adapter cannot continue: {error}")
        # Closing could write to the file, so it stays open.
        damaged = set_aside(self._path)
        return LocalFailure(
            f"the database cannot be trusted ({error}), so it was moved to {damaged}, and the node rebuilds it. "
            "Change data only through requests",
            STATE_DAMAGED_EXIT_CODE,
        )


def _is_untrusted(error: Exception) -> bool:
    return isinstance(error, ForeignWrite) or kind_of(error) == "damage"


def _stored_token(guard: Guard) -> str:
    if is_empty(guard):
        return EMPTY_DATABASE
    token = guard.value("select token from paxosd") if has_table(guard, "paxosd") else None
    return str(token or _UNKNOWN_TOKEN)


def _write_snapshot(view: sqlite3.Connection, path: str) -> None:
    # Unlike `vacuum into`, a copy of the pages preserves rowids.
    with closing(view), closing(sqlite3.connect(path)) as copy:
        view.backup(copy)
        # The copy inherits WAL mode, in which a later change would bypass the snapshot's checksum.
        copy.execute("pragma journal_mode = delete")
