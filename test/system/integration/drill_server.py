"""An HTTP service for the tests of paxosd drill. POST /PLACE/WORD stores a word, and GET /WORD finds it.

The places are "saved" in the replicated directory, "outside" next to it, and "late" in memory until SIGTERM.
The program does not start while a file named "broken" is next to the directory.
"""

import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

PORT, DATA = int(sys.argv[1]), Path(sys.argv[2])
PLACES = {"saved": DATA, "outside": DATA.parent / "uploads"}
unsaved = set()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        _, place, word = self.path.split("/")
        if place == "late":
            unsaved.add(word)
        else:
            (PLACES[place] / word).write_text(word)
        self.respond(200)

    def do_GET(self):
        word = self.path[1:]
        is_found = word in unsaved or any((place / word).exists() for place in PLACES.values())
        self.respond(200 if is_found else 404)

    def respond(self, status):
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def save_and_exit(*_):
    for word in unsaved:
        (DATA / word).write_text(word)
    sys.exit(0)


if (DATA.parent / "broken").exists():
    sys.exit("cannot start here")
for directory in PLACES.values():
    directory.mkdir(exist_ok=True)
signal.signal(signal.SIGTERM, save_and_exit)
HTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
