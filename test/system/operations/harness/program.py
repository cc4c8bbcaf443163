"""The SQLite program of the operations test. It stores one row for each write.

If there is a directory "uploads" next to the database, a write also stores a file, without which it does not count.
Every tenth write is large enough to become an attachment.

program.py DATABASE serve PORT   POST /ID inserts a row; GET / returns all IDs as JSON;
                                 after POST /hang the program still listens, but never responds
program.py DATABASE insert ID    inserts a row and exits, like an administrative command
program.py DATABASE uploads      creates that directory
program.py DATABASE list         prints all IDs as JSON
program.py DATABASE rows         also prints those without their file, for a copy of only the database
"""

import hashlib
import json
import sqlite3
import sys
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DATABASE, COMMAND, *ARGUMENTS = sys.argv[1:]
UPLOADS = Path(DATABASE).with_name("uploads")

LARGE_BYTES = 200_000

RESPONSIVE = threading.Event()
RESPONSIVE.set()


def execute(statement: str, *parameters: str | bytes) -> list[str]:
    with closing(sqlite3.connect(DATABASE, isolation_level=None)) as db:
        return [row[0] for row in db.execute(statement, parameters)]


def contents(write_id: str) -> bytes:
    size = LARGE_BYTES if write_id.endswith("9") else 1000
    return write_id.encode() + hashlib.shake_128(write_id.encode()).digest(size)


def is_intact(upload: Path) -> bool:
    return upload.is_file() and upload.read_bytes() == contents(upload.name)


def insert(write_id: str) -> list[str]:
    if UPLOADS.is_dir():
        (UPLOADS / write_id).write_bytes(contents(write_id))
        return execute("insert into writes values (?, null)", write_id)
    return execute("insert into writes values (?, ?)", write_id, contents(write_id))


def list_ids() -> list[str]:
    uploads = execute("select id from writes where padding is null")
    complete = [name for name in uploads if is_intact(UPLOADS / name)]
    return execute("select id from writes where padding is not null") + complete


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.respond(list_ids())

    def do_POST(self) -> None:
        if self.path == "/hang":
            RESPONSIVE.clear()
            return
        self.respond(insert(self.path[1:]))

    def respond(self, ids: list[str]) -> None:
        RESPONSIVE.wait()
        body = json.dumps(ids).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


if COMMAND == "list":
    print(json.dumps(list_ids()))
elif COMMAND == "rows":
    print(json.dumps(execute("select id from writes")))
elif COMMAND == "uploads":
    UPLOADS.mkdir()
else:
    execute("create table if not exists writes (id text, padding blob)")
    if COMMAND == "insert":
        insert(ARGUMENTS[0])
    else:
        server = ThreadingHTTPServer(("127.0.0.1", int(ARGUMENTS[0])), Handler)
        print("listening", flush=True)
        server.serve_forever()
