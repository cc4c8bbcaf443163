"""Applies migrations, and records them in the database. The TypeScript SDK stores the same tables.

A migration runs only on an empty database, or on a snapshot that is being loaded. All nodes start a new
version from the same snapshot, so they apply its migrations at the same entry. `sqlite_activation.py` refuses
any other load that would apply one.
"""

import hashlib
import re
import sqlite3
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .sqlite_connection import Guard
from .sqlite_schema import differences, schema_of

# A SQL script, or a function that changes the database.
type Migration = str | Callable[[sqlite3.Connection], object]

CHANGED_MIGRATIONS = (
    "the program has changed its migrations but not its version, so the nodes would apply them at different "
    "entries; give it a new --app-version, or restore its migrations"
)


class MigrationPlan(NamedTuple):
    """The checksums of a database's migrations, before and after `migrate`."""

    applied: list[str]
    planned: list[str]


def _checksum_of(migration: Migration) -> str:
    """Identifies a script, whatever its white space. A function cannot be identified."""
    if not isinstance(migration, str):
        return ""
    return hashlib.sha256(re.sub("[ \t\r\n]", "", migration).encode()).hexdigest()


def has_table(guard: Guard, name: str) -> bool:
    return guard.value(f"select 1 from sqlite_schema where name = '{name}'") is not None


def is_empty(guard: Guard) -> bool:
    return guard.value("select 1 from sqlite_schema limit 1") is None


def plan_migrations(guard: Guard, migrations: Sequence[Migration]) -> MigrationPlan:
    """Fails if an applied migration was edited. After a rollback, the database has more than the program."""
    has_record = has_table(guard, "paxosd_migrations")
    applied = guard.values("select checksum from paxosd_migrations order by number") if has_record else []
    own = [_checksum_of(migration) for migration in migrations]
    for number, (checksum, recorded) in enumerate(zip(own, applied, strict=False), 1):
        if checksum != recorded:
            raise RuntimeError(
                f"migration {number} differs from the one that was applied to the data; "
                "restore it, and append a new migration for the change"
            )
    return MigrationPlan(applied, applied + own[len(applied) :])


def require_migrated(guard: Guard, migrations: Sequence[Migration]) -> None:
    """Fails unless a database from which the application resumes has all its migrations."""
    applied, planned = plan_migrations(guard, migrations)
    if len(applied) < len(planned) or not has_table(guard, "paxosd_migrations"):
        raise RuntimeError(CHANGED_MIGRATIONS)


def is_adopted(guard: Guard) -> bool:
    """Whether `migrate` would regard the first migration as applied, because another program has created the tables."""
    return not has_table(guard, "paxosd_migrations") and not is_empty(guard) and bool(schema_of(guard))


def require_same_schema(adopted: Guard, scratch: Guard, first: Migration) -> None:
    """Fails unless `first`, applied to the empty database `scratch`, creates the schema of the adopted database."""
    scratch.run("pragma foreign_keys = off")
    scratch.run("begin")
    _execute(scratch, first, 1)
    if found := "; ".join(differences(schema_of(adopted), schema_of(scratch))):
        raise RuntimeError(
            f"cannot adopt the database, because migration 1 creates another schema: {found}. "
            "Make migration 1 create the existing schema, and append a migration for any change"
        )


def migrate(guard: Guard, migrations: Sequence[Migration], token: str) -> None:
    """Creates the adapter's tables, applies the missing migrations, and stores the token, in one transaction."""
    # Otherwise a migration that rebuilds a table would delete the rows that refer to it.
    has_foreign_keys = guard.value("pragma foreign_keys")
    guard.run("pragma foreign_keys = off")
    guard.run("begin immediate")
    if not has_table(guard, "paxosd_migrations"):
        _create_tables(guard, migrations)
    applied = len(plan_migrations(guard, migrations).applied)
    for number, migration in enumerate(migrations[applied:], applied + 1):
        _execute(guard, migration, number)
        _record(guard, migration, number)
    if has_foreign_keys and applied < len(migrations):
        _check_foreign_keys(guard)
    guard.run("replace into paxosd values (1, ?)", token)
    guard.run("commit")
    if has_foreign_keys:
        guard.run("pragma foreign_keys = on")


def _create_tables(guard: Guard, migrations: Sequence[Migration]) -> None:
    has_first = is_adopted(guard)
    # The token in this table of earlier programs differs between nodes, and audits would no longer omit it.
    guard.run("drop table if exists paxosd_token")
    guard.run("create table if not exists paxosd (id integer primary key, token text)")
    guard.run("create table paxosd_migrations (number integer primary key, checksum text)")
    if has_first and migrations:
        _record(guard, migrations[0], 1)


def _execute(guard: Guard, migration: Migration, number: int) -> None:
    _, error = guard.lend(0, lambda db: db.executescript(migration) if isinstance(migration, str) else migration(db))
    if error is not None:
        raise RuntimeError(f"migration {number} failed: {error}") from error


def _record(guard: Guard, migration: Migration, number: int) -> None:
    guard.run("insert into paxosd_migrations values (?, ?)", number, _checksum_of(migration))


def _check_foreign_keys(guard: Guard) -> None:
    table = guard.value('select "table" from pragma_foreign_key_check limit 1')
    if table is not None:
        raise RuntimeError(
            f"after the migrations, a row of {table} violates a foreign key; delete or correct it in the last migration"
        )
