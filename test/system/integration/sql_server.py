"""An HTTP server that executes each POSTed SQL statement: sql_server.py PORT DATABASE STARTUP.

If the file STARTUP exists, it is executed first, with `connect` and `options` in scope.
"""

import json
import os
import socket
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

options = {"host": "127.0.0.1", "path": sys.argv[2]}


def connect():
    return sqlite3.connect(options["path"], timeout=10, isolation_level=None)


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        statement = self.rfile.read(int(self.headers["content-length"])).decode()
        db = connect()
        body = json.dumps([row[0] for row in db.execute(statement)]).encode()
        db.close()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if os.path.exists(sys.argv[3]):
    with open(sys.argv[3]) as startup:
        exec(startup.read())
connect().execute("create table if not exists t (v)").connection.close()
ThreadingHTTPServer.address_family = socket.AF_INET6 if ":" in options["host"] else socket.AF_INET
ThreadingHTTPServer((options["host"], int(sys.argv[1])), Handler).serve_forever()
