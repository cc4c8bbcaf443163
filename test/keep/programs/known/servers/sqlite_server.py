"""sqlite_server.py FILE PORT: SQLite in WAL mode, with a connection per client, a commit per row and one long reader."""

import contextlib
import sqlite3
import sys
import threading
import time

from line_server import serve

# The reader's snapshot prevents a reset of the WAL, which grows meanwhile. The gap lets a checkpoint reset it.
SNAPSHOT_SECONDS = 5
GAP_SECONDS = 1

# SQLite's busy handler polls, which would leave the database idle between writers.
write_lock = threading.Lock()


def connect():
    db = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=30)
    db.execute("pragma synchronous = normal")
    return db


class Store:
    def __init__(self):
        self.db = connect()

    def put(self, rows):
        for text, value in rows:
            with write_lock:
                self.db.execute("insert into notes values (?, ?)", (text.decode(), value))

    def rows(self):
        return self.db.execute("select cast(text as blob), value from notes").fetchall()

    def close(self):
        self.db.close()


def hold_snapshots():
    db = connect()
    while True:
        db.execute("begin")
        db.execute("select count(*) from notes").fetchall()
        time.sleep(SNAPSHOT_SECONDS)
        db.execute("commit")
        time.sleep(GAP_SECONDS)


first = connect()
first.executescript("pragma journal_mode = wal; create table if not exists notes (text, value)")
threading.Thread(target=hold_snapshots, daemon=True).start()
serve(int(sys.argv[2]), lambda: contextlib.closing(Store()))
