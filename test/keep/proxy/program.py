"""A SQLite web program for tests of the proxy: program.py DATABASE PORT

POST /ID inserts a row. GET / returns all IDs, and GET /address the client's address.
PUT /values/NAME stores the body, DELETE removes it, and GET returns it. GET /pid returns the program's pid.
GET /stream sends the program's pid in a response without a length, and never finishes it.
GET /whole completes such a response. GET /crash sends one until the connection's buffers are full, and exits.
A request with the header X-Wait-For creates the file NAME.waiting, and responds once the file NAME exists.
"""

import os
import sqlite3
import sys
import time
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

DATABASE, PORT = sys.argv[1:]


def execute(statement: str, *parameters: str) -> str:
    with closing(sqlite3.connect(DATABASE, isolation_level=None, timeout=60)) as db:
        return " ".join(row[0] for row in db.execute(statement, parameters))


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        if self.path == "/address":
            self.respond(self.headers.get("X-Forwarded-For", "none"))
        elif self.path == "/pid":
            self.respond(str(os.getpid()))
        elif self.path.startswith("/values/"):
            self.respond(execute("select value from named where name = ?", self.path))
        elif self.path == "/stream":
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{os.getpid()}".encode())
            self.rfile.read()
        elif self.path == "/whole":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\nwhole")
            self.close_connection = True
        elif self.path == "/crash":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
            self.connection.settimeout(1)
            with suppress(OSError):
                while True:
                    self.wfile.write(bytes(65536))
            os._exit(1)
        else:
            self.respond(execute("select id from writes"))

    def do_POST(self) -> None:
        self.respond(execute("insert into writes values (?)", self.path[1:]))

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.respond(execute("replace into named values (?, ?)", self.path, value))

    def do_DELETE(self) -> None:
        self.respond(execute("delete from named where name = ?", self.path))

    def respond(self, text: str) -> None:
        name = self.headers.get("X-Wait-For")
        if name is not None:
            Path(f"{name}.waiting").touch()
            while not os.path.exists(name):
                time.sleep(0.01)
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None:
        pass


execute("create table if not exists writes (id text)")
execute("create table if not exists named (name text primary key, value text)")
ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
