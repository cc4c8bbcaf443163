"""Applies migrations, and records them in the database. The TypeScript SDK stores the same tables.

A migration runs only on an empty database, or on a snapshot that is being loaded. All nodes start a new
version from the same snapshot, so they apply its migrations at the same entry.
"""

import hashlib
import re
import sqlite3
from collections.abc import Callable, Sequence

from .sqlite_connection import Guard

# A SQL script, or a function that changes the database.
type Migration = str | Callable[[sqlite3.Connection], object]


def _checksum_of(migration: Migration) -> str:
    """Identifies a script, whatever its white space. A function cannot be identified."""
    if not isinstance(migration, str):
        return ""
    return hashlib.sha256(re.sub("[ \t\r\n]", "", migration).encode()).hexdigest()


def has_table(guard: Guard, name: str) -> bool:
    return guard.value(f"select 1 from sqlite_schema where name = '{name}'") is not None


def is_empty(guard: Guard) -> bool:
    return guard.value("select 1 from sqlite_schema limit 1") is None


def _count_applied(guard: Guard, migrations: Sequence[Migration]) -> int:
    """Returns the number of applied migrations, which after a rollback exceeds that of the program's."""
    applied = guard.values("select checksum from paxosd_migrations order by number")
    for number, (migration, checksum) in enumerate(zip(migrations, applied, strict=False), 1):
        if _checksum_of(migration) != checksum:
            raise RuntimeError(
                f"migration {number} differs from the one that was applied to the data; "
                "restore it, and append a new migration for the change"
            )
    return len(applied)


def require_migrated(guard: Guard, migrations: Sequence[Migration]) -> None:
    """Fails unless a database from which the application resumes has all its migrations."""
    if not has_table(guard, "paxosd_migrations") or _count_applied(guard, migrations) < len(migrations):
        raise RuntimeError(
            "the program has new migrations but the same version, so each node would apply them at another entry; "
            "give it a new --app-version"
        )


def migrate(guard: Guard, migrations: Sequence[Migration], token: str) -> None:
    """Creates the adapter's tables, applies the missing migrations, and stores the token, in one transaction."""
    # Otherwise a migration that rebuilds a table would delete the rows that refer to it.
    has_foreign_keys = guard.value("pragma foreign_keys")
    guard.run("pragma foreign_keys = off")
    guard.run("begin immediate")
    if not has_table(guard, "paxosd_migrations"):
        _create_tables(guard, migrations)
    applied = _count_applied(guard, migrations)
    for number, migration in enumerate(migrations[applied:], applied + 1):
        _apply(guard, migration, number)
    if has_foreign_keys and applied < len(migrations):
        _check_foreign_keys(guard)
    guard.run("replace into paxosd values (1, ?)", token)
    guard.run("commit")
    if has_foreign_keys:
        guard.run("pragma foreign_keys = on")


def _create_tables(guard: Guard, migrations: Sequence[Migration]) -> None:
    is_adopted = not is_empty(guard)
    # The token in this table of earlier programs differs between nodes, and audits would no longer omit it.
    guard.run("drop table if exists paxosd_token")
    guard.run("create table if not exists paxosd (id integer primary key, token text)")
    guard.run("create table paxosd_migrations (number integer primary key, checksum text)")
    if is_adopted and migrations:
        _record(guard, migrations[0], 1)


def _apply(guard: Guard, migration: Migration, number: int) -> None:
    _, error = guard.lend(0, lambda db: db.executescript(migration) if isinstance(migration, str) else migration(db))
    if error is not None:
        raise RuntimeError(f"migration {number} failed: {error}") from error
    _record(guard, migration, number)


def _record(guard: Guard, migration: Migration, number: int) -> None:
    guard.run("insert into paxosd_migrations values (?, ?)", number, _checksum_of(migration))


def _check_foreign_keys(guard: Guard) -> None:
    table = guard.value('select "table" from pragma_foreign_key_check limit 1')
    if table is not None:
        raise RuntimeError(
            f"after the migrations, a row of {table} violates a foreign key; delete or correct it in the last migration"
        )
