"""An HTTP service for the tests of --keep DIR: uploads in files, and their names in a SQLite database."""

import contextlib
import hashlib
import json
import os
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT, TOP = int(sys.argv[1]), Path(sys.argv[2])


def connect():
    db = sqlite3.connect(TOP / "data.db", timeout=30, isolation_level=None)
    db.execute("pragma wal_autocheckpoint = 16")
    return contextlib.closing(db)


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        name = self.path[1:]
        remaining = int(self.headers["Content-Length"])
        (TOP / "uploads" / name[0]).mkdir(parents=True, exist_ok=True)
        with open(TOP / "uploads" / name[0] / name, "wb") as file:
            while remaining > 0:
                piece = self.rfile.read(min(remaining, 65536))
                if not piece:
                    return
                remaining -= file.write(piece)
        with connect() as db:
            db.execute("insert or ignore into uploads values (?)", [name])
        self.respond(True)

    def do_GET(self):
        """Returns the secret, and the digest of the file of each row."""
        with connect() as db:
            assert db.execute("pragma integrity_check").fetchone()[0] == "ok"
            names = [name for (name,) in db.execute("select name from uploads")]
        paths = {name: TOP / "uploads" / name[0] / name for name in names}
        digests = {name: hashlib.sha1(p.read_bytes()).hexdigest() if p.exists() else None for name, p in paths.items()}
        self.respond({"secret": SECRET, "uploads": digests})

    def respond(self, value):
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


TOP.mkdir(exist_ok=True)
if not (TOP / "secret").exists():
    (TOP / "secret").write_text(os.urandom(8).hex())
SECRET = (TOP / "secret").read_text()
with connect() as first:
    first.execute("create table if not exists uploads (name primary key)")
if "WAL_BYTES" in os.environ:
    # WAL mode. An open connection retains the WAL between requests, which is extended to at least this size.
    HOLDER = sqlite3.connect(TOP / "data.db")
    HOLDER.execute("pragma journal_mode = wal")
    HOLDER.execute("select count(*) from uploads").fetchall()
    WAL = TOP / "data.db-wal"
    os.truncate(WAL, max(WAL.stat().st_size, int(os.environ["WAL_BYTES"])))
ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
