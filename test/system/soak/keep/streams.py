"""The program of the soak test: streams.py serve DIRECTORY PORT [DATABASE...], or streams.py check DIRECTORY.

Each client appends numbered records to its own stream, which is a table in one of two SQLite databases, or a directory.
A stream retains only its newest records, so the size of the data stays level. The deletions cannot hide a loss, because
each append checks that its predecessor exists, and that the record that it deletes is intact.
"""

import base64
import hashlib
import json
import sqlite3
import sys
import threading
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DIRECTORY = Path(sys.argv[2])
JOURNAL_MODES = {"rollback": "delete", "wal": "wal"}
BUSY_TIMEOUT_S = 20


class Table:
    def __init__(self, db, name):
        self.db = db
        self.name = name

    def last(self):
        return self.db.execute(f"select coalesce(max(number), 0) from {self.name}").fetchone()[0]

    def records_up_to(self, number):
        return self.db.execute(f"select * from {self.name} where number <= ? order by 1", (number,)).fetchall()

    def insert(self, number, data):
        self.db.execute(f"insert into {self.name} values (?, ?)", (number, data))

    def delete(self, number):
        self.db.execute(f"delete from {self.name} where number = ?", (number,))


class Uploads:
    def __init__(self, name):
        self.name = name
        self.path = DIRECTORY / name

    def numbers(self):
        return sorted(int(file.name) for file in self.path.iterdir() if file.name.isdigit())

    def last(self):
        return max(self.numbers(), default=0)

    def records_up_to(self, number):
        return [(n, (self.path / str(n)).read_bytes()) for n in self.numbers() if n <= number]

    def insert(self, number, data):
        (self.path / "partial").write_bytes(data)
        (self.path / "partial").rename(self.path / str(number))

    def delete(self, number):
        (self.path / str(number)).unlink()


def connect(kind):
    db = sqlite3.connect(DIRECTORY / f"{kind}.db", timeout=BUSY_TIMEOUT_S, isolation_level=None, check_same_thread=False)
    db.execute(f"pragma journal_mode = {JOURNAL_MODES[kind]}")
    return db


locks = {kind: threading.Lock() for kind in [*JOURNAL_MODES, "uploads"]}
databases = {}


@contextmanager
def open_stream(kind, name):
    with locks[kind]:
        if kind == "uploads":
            (DIRECTORY / name).mkdir(exist_ok=True)
            yield Uploads(name)
            return
        with databases[kind] as db:
            db.execute("begin immediate")
            db.execute(f"create table if not exists {name} (number integer primary key, data blob)")
            yield Table(db, name)


def damage_in(stream, records):
    """The contents of a record follow from its stream, number and length."""
    return [
        f"record {number} of {stream.name} is damaged"
        for number, data in records
        if not data or data != hashlib.shake_128(f"{stream.name}/{number}/{len(data)}".encode()).digest(len(data))
    ]


def append(kind, name, number, retained, data):
    """Returns the losses that it finds. A repeated or late request adds nothing."""
    with open_stream(kind, name) as stream:
        last = stream.last()
        expired = stream.records_up_to(number - retained)
        problems = damage_in(stream, expired)
        if last < number - 1:
            problems.append(f"{name} ends at record {last}, but {number - 1} was acknowledged")
        if last < number:
            if number > retained and len(expired) != 1:
                problems.append(f"{name} has {len(expired)} records up to {number - retained} instead of one")
            stream.insert(number, base64.b64decode(data))
        for old, _ in expired:
            stream.delete(old)
        return problems


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        body = json.dumps(append(**request)).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 100

    def handle_error(self, *_):
        print(f"request failed: {sys.exc_info()[1]!r}", file=sys.stderr)


def check():
    """Prints the range of each stream, and the damage. It checkpoints the databases, so run it on a copy."""
    ranges = {}
    problems = []

    def examine(stream):
        last = stream.last()
        records = stream.records_up_to(last)
        ranges[stream.name] = {"last": last, "count": len(records)}
        problems.extend(damage_in(stream, records))
        if records and records[0][0] != last - len(records) + 1:
            problems.append(f"{stream.name} has a gap")

    for kind in JOURNAL_MODES:
        with closing(connect(kind)) as db:
            problems.extend(text for (text,) in db.execute("pragma integrity_check") if text != "ok")
            for (name,) in db.execute("select name from sqlite_master").fetchall():
                examine(Table(db, name))
    for path in DIRECTORY.glob("uploads*"):
        examine(Uploads(path.name))
    print(json.dumps({"ranges": ranges, "problems": problems}))


if sys.argv[1] == "check":
    check()
else:
    databases.update({kind: connect(kind) for kind in sys.argv[4:] or JOURNAL_MODES})
    Server(("127.0.0.1", int(sys.argv[3])), Handler).serve_forever()
