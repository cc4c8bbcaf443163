"""A key-value store on SQLite that accepts the requests of kvapp over HTTP: python3 registers.py PORT."""

import json
import sqlite3
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DATABASE = Path(__file__).with_name("data.db")

SCHEMA = """
create table if not exists registers (key text primary key, value text);
create table if not exists visits (id integer primary key, key text, value text, at text);
create index if not exists visits_by_key on visits (key, at);
create table if not exists ballast (id integer primary key, bytes blob);
"""

BUSY_TIMEOUT_S = 20

own = threading.local()

# The thread of each connection that has sent a "mark" request, by key.
marked = {}


def database():
    if not hasattr(own, "db"):
        own.db = sqlite3.connect(DATABASE, timeout=BUSY_TIMEOUT_S, isolation_level=None)
    return own.db


def answer(request):
    if request["op"] == "mark":
        marked[request["key"]] = threading.current_thread()
        return {"ok": True}
    if request["op"] == "is-open":
        return {"ok": request["key"] in marked and marked[request["key"]].is_alive()}
    db = database()
    if request["op"] == "put":
        db.execute("begin immediate")
        db.execute("insert or replace into registers values (?, ?)", (request["key"], request["value"]))
        db.execute("insert into visits (key, value, at) values (?, ?, datetime())", (request["key"], request["value"]))
        db.execute("commit")
        return {"ok": True, "value": request["value"]}
    if request["op"] == "fill":
        db.execute("insert or replace into ballast values (1, randomblob(?))", (request["bytes"],))
        return {"ok": True}
    row = db.execute("select value from registers where key = ?", (request["key"],)).fetchone()
    return {"ok": False, "error": "not found"} if row is None else {"ok": True, "value": row[0]}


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


with database() as db:
    db.executescript(SCHEMA)
Server(("127.0.0.1", int(sys.argv[1])), Registers).serve_forever()
