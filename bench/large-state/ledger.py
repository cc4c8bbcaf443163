"""The application of the `large-state` measurement: a ledger in SQLite that resumes with `first`, as every release can.

Without an argument it serves a node. `digest` prints a hash of the database, and `time` the seconds of a bare save and load.
"""

import hashlib
import os
import random
import sqlite3
import sys
import time
from contextlib import closing

from paxosd_client import AppRequest, run_app

# The measurement replaces this line to create another version.
HAS_AMOUNT_INDEX = False

MEMO_BYTES = 980
REPLAYED_ENTRIES = 5000

db = sqlite3.connect("ledger.db", isolation_level=None)
db.executescript("""
    pragma journal_mode = wal;
    pragma synchronous = normal;
    pragma journal_size_limit = 16777216;
    create table if not exists balances (name text primary key, amount integer);
    create table if not exists postings (id integer primary key, account integer, amount integer, memo blob);
    create table if not exists answers (entry integer primary key, answer text);
""")


def balance_of(name: str) -> str:
    row = db.execute("select amount from balances where name = ?", (name,)).fetchone()
    return str(row[0] if row else 0)


def execute(value: str) -> str:
    """Any other command only lengthens the log."""
    command, _, argument = value.partition(" ")
    if command == "add":
        db.execute("insert or ignore into balances (name, amount) values (?, 0)", (argument,))
        db.execute("update balances set amount = amount + 1 where name = ?", (argument,))
        return balance_of(argument)
    if command == "fill":
        seed, count = map(int, argument.split())
        source = random.Random(seed)
        rows = ((source.getrandbits(20), source.getrandbits(16), source.randbytes(MEMO_BYTES)) for _ in range(count))
        db.executemany("insert into postings (account, amount, memo) values (?, ?, ?)", rows)
    if command == "migrate":
        db.execute("alter table balances add column currency text default 'EUR'")
    return "ok"


def handle(value: str, request: AppRequest) -> str:
    db.execute("begin immediate")
    known = db.execute("select answer from answers where entry = ?", (request.entry,)).fetchone()
    answer: str = known[0] if known else execute(value)
    db.execute("insert or ignore into answers values (?, ?)", (request.entry, answer))
    db.execute("delete from answers where entry < ?", (request.entry - 2 * REPLAYED_ENTRIES,))
    db.execute("commit")
    return answer


def read(value: str, request: AppRequest) -> str:
    return balance_of(value)


def save(path: str) -> None:
    db.execute("vacuum into ?", (path,))


def load(path: str) -> None:
    with closing(sqlite3.connect(path)) as saved:
        saved.backup(db)
    if HAS_AMOUNT_INDEX:
        db.execute("create index if not exists by_amount on postings (amount)")
    # In WAL mode with `synchronous = normal`, only a checkpoint makes the commit durable.
    db.execute("pragma wal_checkpoint(truncate)")


def digest() -> str:
    total = hashlib.sha1()
    for row in db.execute("select * from balances order by name"):
        total.update(repr(row).encode())
    for *numbers, memo in db.execute("select * from postings order by id"):
        total.update(repr(numbers).encode() + memo)
    return f"{balance_of('writer')} {total.hexdigest()}"


def time_save_and_load() -> str:
    began = time.monotonic()
    save("bare.db")
    saved = time.monotonic()
    load("bare.db")
    loaded = time.monotonic()
    os.remove("bare.db")
    return f"{saved - began} {loaded - saved}"


if sys.argv[1:] == ["digest"]:
    print(digest())
elif sys.argv[1:] == ["time"]:
    print(time_save_and_load())
else:
    (last,) = db.execute("select max(entry) from answers").fetchone()
    run_app(handle, read=read, save=save, load=load, first=0 if last is None else max(1, last - REPLAYED_ENTRIES))
