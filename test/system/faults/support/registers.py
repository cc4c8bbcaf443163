"""A key-value store that accepts the requests of kvapp over HTTP: python3 registers.py PORT PATH.

If PATH is a directory, the keys are divided among four stores that write in different ways, because paxosd captures
each of them differently. Otherwise PATH is the only database.

A store also retains every value that was put. The "values" request lists those of a key.
"""

import contextlib
import json
import os
import sqlite3
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

SCHEMA = """
create table if not exists registers (key text primary key, value text);
create table if not exists visits (id integer primary key, key text, value text, at text);
create index if not exists visits_by_key on visits (key, at);
create table if not exists ballast (id integer primary key, bytes blob);
"""

BUSY_TIMEOUT_S = 20

# The thread of each connection that has sent a "mark" request, by key.
marked = {}


class Database:
    """A SQLite database, with a connection for each thread."""

    def __init__(self, path, journal_mode=None):
        self.path = path
        self.local = threading.local()
        if journal_mode is not None:
            self.connection().execute(f"pragma journal_mode = {journal_mode}")
        self.connection().executescript(SCHEMA)

    def connection(self):
        if not hasattr(self.local, "db"):
            self.local.db = sqlite3.connect(self.path, timeout=BUSY_TIMEOUT_S, isolation_level=None)
        return self.local.db

    def put(self, key, value):
        db = self.connection()
        db.execute("begin immediate")
        db.execute("insert or replace into registers values (?, ?)", (key, value))
        db.execute("insert into visits (key, value, at) values (?, ?, datetime())", (key, value))
        db.execute("commit")

    def get(self, key):
        row = self.connection().execute("select value from registers where key = ?", (key,)).fetchone()
        return None if row is None else row[0]

    def values(self, key):
        return [value for (value,) in self.connection().execute("select value from visits where key = ?", (key,))]

    def fill(self, size):
        self.connection().execute("insert or replace into ballast values (1, randomblob(?))", (size,))


class ReplacedFiles:
    """A file for each key. A write renames a temporary file over it, and leaves a copy in a new file."""

    def __init__(self, directory):
        self.directory = directory
        directory.mkdir(exist_ok=True)

    def replace(self, name, contents):
        temporary = self.directory / f"{threading.get_ident()}.new"
        temporary.write_bytes(contents)
        temporary.replace(self.directory / name)

    def put(self, key, value):
        copies = self.directory / f"{key}.values"
        copies.mkdir(exist_ok=True)
        (copies / uuid.uuid4().hex).write_text(value)
        self.replace(key, value.encode())

    def get(self, key):
        with contextlib.suppress(FileNotFoundError):
            return (self.directory / key).read_text()
        return None

    def values(self, key):
        return [path.read_text() for path in self.directory.glob(f"{key}.values/*")]

    def fill(self, size):
        self.replace("ballast", os.urandom(size))


class AppendedFiles:
    """A file of JSON lines for each key. The last complete line is the value."""

    def __init__(self, directory):
        self.directory = directory
        directory.mkdir(exist_ok=True)

    def append(self, name, contents):
        with (self.directory / name).open("ab") as file:
            file.write(contents)

    def put(self, key, value):
        # The newline comes first, so that it ends a line that a crash has left incomplete.
        self.append(key, f"\n{json.dumps(value)}".encode())

    def get(self, key):
        values = self.values(key)
        return values[-1] if values else None

    def values(self, key):
        values = []
        with contextlib.suppress(FileNotFoundError):
            for line in (self.directory / key).read_text().splitlines():
                with contextlib.suppress(json.JSONDecodeError):
                    values.append(json.loads(line))
        return values

    def fill(self, size):
        (self.directory / "ballast").unlink(missing_ok=True)
        self.append("ballast", os.urandom(size))


def open_stores(path):
    if not path.is_dir():
        return [Database(path)]
    return [
        Database(path / "rollback.db"),
        Database(path / "wal.db", "wal"),
        ReplacedFiles(path / "replaced"),
        AppendedFiles(path / "appended"),
    ]


def answer(request):
    key = request["key"]
    if request["op"] == "mark":
        marked[key] = threading.current_thread()
        return {"ok": True}
    if request["op"] == "is-open":
        return {"ok": key in marked and marked[key].is_alive()}
    # The keys of the load end in consecutive digits.
    store = stores[ord(key[-1]) % len(stores)]
    if request["op"] == "put":
        store.put(key, request["value"])
        return {"ok": True, "value": request["value"]}
    if request["op"] == "values":
        return store.values(key)
    if request["op"] == "fill":
        store.fill(request["bytes"])
        return {"ok": True}
    value = store.get(key)
    return {"ok": False, "error": "not found"} if value is None else {"ok": True, "value": value}


class Registers(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        body = json.dumps(answer(request), separators=(",", ":")).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 100


stores = open_stores(Path(sys.argv[2]))
Server(("127.0.0.1", int(sys.argv[1])), Registers).serve_forever()
