"""A bank that commits each request itself, and passes `first` (docs/reference/applications.md)."""

import sqlite3
from contextlib import closing
from paxosd_client import run_app

db = sqlite3.connect("bank.db", isolation_level=None)
db.execute("create table if not exists balances (name text primary key, amount integer)")
db.execute("create table if not exists answers (entry integer primary key, answer text)")


def deposit(value):
    name, _, amount = value.partition(" ")
    if not (name.isalpha() and amount.isdecimal() and len(amount) < 10):
        return "usage: NAME AMOUNT"  # must be recorded too, so not an AppError
    db.execute("insert or ignore into balances values (?, 0)", (name,))
    db.execute("update balances set amount = amount + ? where name = ?", (int(amount), name))
    (balance,) = db.execute("select amount from balances where name = ?", (name,)).fetchone()
    return f"{name} has {balance}"


def handle(value, request):
    db.execute("begin immediate")
    known = db.execute("select answer from answers where entry = ?", (request.entry,)).fetchone()
    answer = known[0] if known else deposit(value)
    db.execute("insert or ignore into answers values (?, ?)", (request.entry, answer))
    db.execute("delete from answers where entry < ?", (request.entry - 10000,))
    db.execute("commit")
    return answer


def save(path):
    db.execute("vacuum into ?", (path,))


def load(path):
    # The backup API uses one transaction, so an interrupted load leaves the old state.
    with closing(sqlite3.connect(path)) as saved:
        saved.backup(db)


(last,) = db.execute("select max(entry) from answers").fetchone()
run_app(handle, save=save, load=load, first=0 if last is None else max(1, last - 5000))
