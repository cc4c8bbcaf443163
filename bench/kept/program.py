"""An ordinary SQLite web application: python3 program.py DATABASE PORT. The request path selects the
action.
"""

import os
import sqlite3
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DATABASE, PORT = sys.argv[1], int(sys.argv[2])

SCHEMA = """
pragma journal_mode = wal;
create table if not exists notes (id integer primary key, text text, written text);
create index if not exists notes_by_text on notes (text);
create table if not exists files (id integer primary key, bytes blob);
"""

# Rows of 100,000 bytes, half of them incompressible.
FILES = """
with recursive numbers (n) as (select 1 union all select n + 1 from numbers where n < 10 * ?)
insert into files (bytes) select randomblob(50000) || zeroblob(50000) from numbers
"""

PATIENCE_S = 600

own = threading.local()


def database() -> sqlite3.Connection:
    if not hasattr(own, "db"):
        own.db = sqlite3.connect(DATABASE, timeout=PATIENCE_S, isolation_level=None)
    db: sqlite3.Connection = own.db
    return db


def new_file() -> Path:
    """Returns an unused path in one of 256 directories next to the database."""
    name = uuid.uuid4().hex
    directory = Path(DATABASE).with_name("files") / name[:2]
    directory.mkdir(parents=True, exist_ok=True)
    return directory / name


def answer(action: str, argument: str = "", size: str = "") -> object:
    db = database()
    if action == "write":
        db.execute("insert into notes (text, written) values (hex(randomblob(16)), datetime())")
    elif action == "megabytes":
        db.execute(FILES, (int(argument),))
    elif action == "files":
        for _ in range(int(argument)):
            new_file().write_bytes(os.urandom(int(size)))
    return db.execute("select max(id) from notes").fetchone()[0]


class Requests(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def do_POST(self) -> None:
        self.respond(str(answer(*self.path.split("/")[1:])).encode())

    def do_PUT(self) -> None:
        left = int(self.headers["content-length"])
        with new_file().open("wb") as file:
            while chunk := self.rfile.read(min(left, 65536)):
                left -= file.write(chunk)
        self.respond(b"stored")

    def respond(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


class Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 100


os.makedirs(os.path.dirname(DATABASE), exist_ok=True)
database().executescript(SCHEMA)
Server(("127.0.0.1", PORT), Requests).serve_forever()
