"""Statement-based replication of SQLite: each value is SQL, which every node executes on its own database
file.

The node decides when the database is committed, and a restarted process resumes from there. The response
texts are replicated state and must not change.
"""

import json
import sqlite3
import sys
from collections.abc import Callable
from contextlib import closing
from typing import Any

from deterministic import Connection, Refused
from paxosd_client import MAX_VALUE_COST, AppError, AppRequest, Database, run_app, value_cost

OWN_TABLE = "paxosd_token"

path = next((word for word in sys.argv[1:] if not word.startswith("-")), "store.db")


class Transaction:
    """The transaction that stays open until the node requests a commit.

    A statement of a client can make SQLite roll all of it back, as `insert or rollback` and an interrupted
    write do. Its values are therefore retained, so that they can be executed again.
    """

    def __init__(self) -> None:
        self.values: list[str] = []
        self.stored = ""

    def token(self) -> str:
        row = db.execute("select token from paxosd_token").fetchone()
        if row is not None:
            return str(row[0])
        # Only an empty database may return an empty token.
        return "unknown" if db.execute("select 1 from sqlite_schema where name != ?", (OWN_TABLE,)).fetchone() else ""

    def store(self, token: str) -> None:
        if not db.in_transaction:
            db.execute("begin immediate")
        db.execute("replace into paxosd_token values (1, ?)", (token,))
        self.stored = token

    def commit(self) -> None:
        db.execute("commit")
        self.values.clear()

    def undo_value(self) -> None:
        """Returns to the state before the current value."""
        if db.in_transaction:
            db.execute("rollback to value")
            db.execute("release value")
            return
        for value in self.values:
            self.store(self.stored)  # also resets last_insert_rowid(), as it did before the first execution
            execute(db, value)
        self.store(self.stored)


def execute(on: Connection, value: str) -> str:
    """Executes `SQL`, `["SQL", ARGUMENT, …]` or a list of those, and returns the results as JSON."""
    try:
        given: Any = json.loads(value) if value.lstrip().startswith("[") else [value]
        is_list = isinstance(given[0], list)
        statements = [(str(sql), args) for sql, *args in (given if is_list else [given])]
    except (ValueError, LookupError, TypeError, RecursionError):
        raise Refused('say SQL, or ["SQL", ARGUMENT, ...], or a list of such') from None
    found = on.guarded(statements)
    try:
        answer = json.dumps(found if is_list else found[0], ensure_ascii=False, allow_nan=False, default=bytes.hex)
    except ValueError as error:
        raise Refused(str(error)) from None  # infinity
    if value_cost(answer) > MAX_VALUE_COST:
        raise Refused("it finds more than 1 MiB: ask for less")
    return answer


def schema_version() -> int:
    return int(db.execute("pragma schema_version").fetchone()[0])


def may_fail_at_commit(version_before: int) -> bool:
    """Deferred foreign keys and virtual tables report some errors only when the transaction is committed."""
    found = db.execute("select 1 from sqlite_schema where sql like '%deferred%' or sql like 'create virtual%'")
    return found.fetchone() is not None or schema_version() != version_before


def handle(value: str, request: AppRequest) -> str:
    version = schema_version()
    db.execute("savepoint value")
    try:
        answer = execute(db, value)
        if may_fail_at_commit(version):
            # This is safe, but the process must load a snapshot if it crashes before the node's next commit.
            transaction.commit()
        else:
            db.execute("release value")
            transaction.values.append(value)
        return answer
    except (Refused, sqlite3.IntegrityError) as error:
        transaction.undo_value()
        raise AppError(error) from None


def read(value: str, request: AppRequest) -> str:
    # Another connection would not see the open transaction.
    db.execute("pragma query_only = on")
    try:
        return execute(db, value)
    except Refused as error:
        raise AppError(error) from None
    finally:
        db.execute("pragma query_only = off")


def save(file_path: str) -> Callable[[], None]:
    # The node has just requested a commit. This read transaction retains that state while later values change it.
    view = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
    view.executescript("begin; select * from paxosd_token")

    def write() -> None:
        # The backup API preserves rowids, which "vacuum into" would change.
        with closing(view), closing(sqlite3.connect(file_path)) as file:
            view.backup(file)
            # The copy inherits WAL mode, in which a later change would bypass the snapshot's checksum.
            file.execute("pragma journal_mode = delete")

    return write


def load(file_path: str) -> None:
    with closing(sqlite3.connect(file_path)) as file:
        file.backup(db)
    create_own_table()  # the snapshot may come from a version without it


def create_own_table() -> None:
    db.execute("create table if not exists paxosd_token (id integer primary key, token text)")


if __name__ == "__main__":
    db = Connection(path, OWN_TABLE)
    # Commits need no fsync, because transactions lost in a power failure are replayed from the log.
    for pragma in ("busy_timeout = 5000", "journal_mode = wal", "synchronous = normal", "foreign_keys = on"):
        db.execute("pragma " + pragma)
    create_own_table()
    transaction = Transaction()
    database = Database(token=transaction.token, store=transaction.store, commit=transaction.commit)
    run_app(handle, read=read, save=save, load=load, database=database)
