"""A notebook web application: python3 notes.py PORT [DATABASE]. The default is data.db next to this file."""

import html
import sqlite3
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs

DATABASE = Path(sys.argv[2]) if len(sys.argv) > 2 else Path(__file__).with_name("data.db")

PAGE = """<!doctype html>
<title>Notes</title>
<style>body {{ font: 1.1em sans-serif; max-width: 30em; margin: 3em auto }}</style>
<h1>Notes</h1>
<form method="post"><input name="text" autofocus required> <button>Keep</button></form>
<ul>{notes}</ul>
"""


def connect() -> "closing[sqlite3.Connection]":
    return closing(sqlite3.connect(DATABASE))


class Notes(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        with connect() as db:
            rows = db.execute("select written, text from notes order by id desc").fetchall()
        notes = "".join(f"<li><small>{written}</small> {html.escape(text)}</li>\n" for written, text in rows)
        self.answer(200, PAGE.format(notes=notes))

    def do_POST(self) -> None:
        length = int(self.headers.get("content-length", 0))
        form = parse_qs(self.rfile.read(length).decode())
        with connect() as db, db:
            db.execute("insert into notes (written, text) values (datetime(), ?)", form.get("text", [""]))
        self.send_response(303)
        self.send_header("location", "/")
        self.send_header("content-length", "0")
        self.end_headers()

    def answer(self, status: int, text: str) -> None:
        body = text.encode()
        self.send_response(status)
        self.send_header("content-type", "text/html; charset=utf-8")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


with connect() as db:
    db.execute("create table if not exists notes (id integer primary key, written text, text text)")
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Notes).serve_forever()
