"""Statement-based replication of SQLite: each value is SQL, which every node executes on its own database
file.

The changes of a value are committed together with its log position, so a restarted process resumes from
there. The response texts are replicated state and must not change.
"""

import json
import sqlite3
import sys
import zlib
from contextlib import closing, contextmanager
from typing import Any, Iterator, Optional

from deterministic import Connection, Refused
from paxosd_client import MAX_VALUE_COST, AppError, AppRequest, run_app, value_cost

OWN_TABLE = "paxosd_entries"
MAX_ANSWERS = 1000  # recent responses are retained across a restart, because clients may still wait for them

path = next((word for word in sys.argv[1:] if not word.startswith("-")), "store.db")


def connect(*pragmas: str) -> Connection:
    db = Connection(path, OWN_TABLE)
    # Commits need no fsync, because transactions lost in a power failure are replayed from the log.
    for pragma in ("busy_timeout = 5000", "journal_mode = wal", "synchronous = normal", "foreign_keys = on", *pragmas):
        db.execute("pragma " + pragma)
    return db


@contextmanager
def transaction() -> Iterator[None]:
    db.execute("begin immediate")
    try:
        yield
        db.execute("commit")
    finally:
        if db.in_transaction:
            db.execute("rollback")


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


def recall(request: AppRequest, sign: str) -> Optional[str]:
    """Returns the stored response if this entry was executed before a restart."""
    (last,) = db.execute("select max(entry) from paxosd_entries").fetchone()
    if last is None or request.entry > last:
        return None
    known = db.execute("select sign, answer from paxosd_entries where entry = ?", (request.entry,)).fetchone()
    if known is not None and known[0] != sign:
        raise RuntimeError("%s belongs to another cluster: name another file, or remove it" % path)
    return known[1] if known else "error: it was executed, and its answer isn't kept any more"


def handle(value: str, request: AppRequest) -> str:
    sign = "%d:%d:%d" % (request.id, request.no, zlib.crc32(value.encode(errors="surrogatepass")))
    try:
        with transaction():
            known = recall(request, sign)
            if known is not None:
                return known
            # Insert first, so that last_insert_rowid() starts from the same value after a restart.
            note(request, sign, "")
            answer = execute(db, value)
            note(request, sign, answer)
    except (Refused, sqlite3.IntegrityError) as error:
        answer = "error: %s" % error
        with transaction():
            note(request, sign, answer)
    return answer


def note(request: AppRequest, sign: str, answer: str) -> None:
    again = "on conflict do update set answer = excluded.answer"
    db.execute("insert into paxosd_entries values (?, ?, ?) " + again, (request.entry, sign, answer))
    db.execute("delete from paxosd_entries where entry <= ?", (request.entry - MAX_ANSWERS,))


def read(value: str, request: AppRequest) -> str:
    # With an outdated schema, SQLite reports an invalid statement as a change of the schema.
    reader.execute("select 1 from paxosd_entries limit 1").fetchall()
    try:
        return execute(reader, value)
    except Refused as error:
        raise AppError(error) from None


def save(path: str) -> None:
    # The backup API preserves rowids, which "vacuum into" would change.
    with closing(sqlite3.connect(path)) as file:
        db.backup(file)
        # The copy inherits WAL mode, in which a later change would bypass the snapshot's checksum.
        file.execute("pragma journal_mode = delete")


def load(path: str) -> None:
    # The node trusts the database once this returns, so a power failure must not undo it.
    db.execute("pragma synchronous = full")
    with closing(sqlite3.connect(path)) as file:
        file.backup(db)
    db.execute("pragma synchronous = normal")


if __name__ == "__main__":
    db = connect()
    db.execute("create table if not exists paxosd_entries (entry integer primary key, sign text, answer text)")
    reader = connect("query_only = on")
    (first,) = db.execute("select min(entry) from paxosd_entries").fetchone()
    # Entry 0 declares that the database is empty.
    run_app(handle, read=read, save=save, load=load, first=0 if first is None else max(1, first))
