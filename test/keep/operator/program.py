"""The program of the careless operator test. It uses three SQLite databases, each in a different way.

program.py DIRECTORY create      creates the databases
program.py DIRECTORY serve PORT  GET /directory returns DIRECTORY, which identifies the machine
                                 GET /audit returns the contents of the databases and the names of the intact uploads
                                 POST /DATABASE/ID inserts a row, and stores a file if there is an "uploads" directory
                                 POST /scatter updates rows all over the largest database
program.py DIRECTORY audit       prints the result of GET /audit
"""

import hashlib
import json
import sqlite3
import sys
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DIRECTORY, COMMAND, *ARGUMENTS = sys.argv[1:]
UPLOADS = Path(DIRECTORY, "uploads")

# The program keeps a connection to "wal-open", and opens the others for each request.
JOURNAL_MODES = {"wal-open": "wal", "wal-closed": "wal", "rollback": "delete"}

BUSY_TIMEOUT_S = 0.5

# Each of these rows fills a page. They make a replica's update of the file last for several milliseconds.
SCATTERED_ROWS = 1500

LOCKS = {name: threading.Lock() for name in JOURNAL_MODES}
OPEN_CONNECTIONS = {}


def connect(name):
    path = Path(DIRECTORY, "db", f"{name}.db")
    return sqlite3.connect(path, timeout=BUSY_TIMEOUT_S, isolation_level=None, check_same_thread=False)


def execute(name, statement, *parameters):
    with LOCKS[name]:
        if name in OPEN_CONNECTIONS:
            return [row[0] for row in OPEN_CONNECTIONS[name].execute(statement, parameters)]
        with closing(connect(name)) as db:
            return [row[0] for row in db.execute(statement, parameters)]


def create():
    for name, mode in JOURNAL_MODES.items():
        execute(name, f"pragma journal_mode = {mode}")
        execute(name, "create table writes (id text primary key, padding blob)")
        # A replica also copies the pages around a change, which could undo the operator's write by chance.
        execute(name, "create table first_gap as select zeroblob(40000)")
        execute(name, "create table manual_writes (id text, padding blob)")
        execute(name, "create table second_gap as select zeroblob(40000)")
    execute("rollback", "create table counters (id integer primary key, value integer, padding blob)")
    execute(
        "rollback",
        """with recursive ids(id) as (select 1 union all select id + 1 from ids where id < ?)
           insert into counters select id, 2, zeroblob(3900) from ids""",
        SCATTERED_ROWS,
    )


def contents(write_id):
    return hashlib.shake_128(write_id.encode()).digest(1500)


def write(name, write_id):
    if UPLOADS.is_dir():
        (UPLOADS / write_id).write_bytes(contents(write_id))
    execute(name, "insert into writes values (?, ?)", write_id, contents(write_id))


def scatter():
    execute("rollback", "update counters set value = value + 1 where id % 5 = 0")


def audit_database(name):
    try:
        return {
            "integrity": "; ".join(execute(name, "pragma integrity_check(3)")),
            "writes": execute(name, "select id from writes"),
            "manual_writes": execute(name, "select id from manual_writes"),
        }
    except sqlite3.DatabaseError as error:
        if "locked" in str(error):
            raise
        return {"integrity": str(error), "writes": [], "manual_writes": []}


def audit():
    uploads = list(UPLOADS.iterdir()) if UPLOADS.is_dir() else []
    return {
        "directory": DIRECTORY,
        "databases": {name: audit_database(name) for name in JOURNAL_MODES},
        "uploads": [path.name for path in uploads if path.read_bytes() == contents(path.name)],
    }


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.respond(audit if self.path == "/audit" else lambda: DIRECTORY)

    def do_POST(self):
        self.respond(scatter if self.path == "/scatter" else lambda: write(*self.path[1:].split("/")))

    def respond(self, action):
        try:
            body = json.dumps(action()).encode()
            self.send_response(200)
        except sqlite3.DatabaseError as error:
            body = str(error).encode()
            self.send_response(500)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if COMMAND == "create":
    create()
elif COMMAND == "audit":
    print(json.dumps(audit()))
else:
    OPEN_CONNECTIONS["wal-open"] = connect("wal-open")
    ThreadingHTTPServer(("127.0.0.1", int(ARGUMENTS[0])), Handler).serve_forever()
