"""Stores one value at the start of a large log. Release 0.4.0 replicates only the end of that file."""

import os
import shutil
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

PORT, PATH = int(sys.argv[1]), os.path.join(sys.argv[2], "log")
LOG = os.open(PATH, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
if os.fstat(LOG).st_size == 0:
    os.write(LOG, b"old".ljust(2 << 20))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        value = self.path[1:].encode()
        if value == b"rotate":
            value = b""
            os.replace(shutil.copy(PATH, PATH + ".new"), PATH)
            rotated = os.open(PATH, os.O_WRONLY | os.O_APPEND)
            os.dup2(rotated, LOG)
            os.close(rotated)
        with open(PATH, "r+b", buffering=0) as file:
            file.write(value)
            file.seek(0)
            body = file.read(3)
        os.write(LOG, b"request\n")
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


HTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
