"""A notebook web application: python3 notes.py PORT [DATABASE]. The default is data.db next to this file.

Uploaded files are stored in the directory "uploads" next to the database.
"""

import html
import sqlite3
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, quote, unquote

DATABASE = Path(sys.argv[2]) if len(sys.argv) > 2 else Path(__file__).with_name("data.db")
UPLOADS = DATABASE.with_name("uploads")

PAGE = """<!doctype html>
<title>Notes</title>
<style>body {{ font: 1.1em sans-serif; max-width: 30em; margin: 3em auto }}</style>
<h1>Notes</h1>
<form method="post"><input name="text" autofocus required> <button>Keep</button></form>
<ul>{notes}</ul>
<h2>Files</h2>
<input type="file" onchange="fetch('/files/' + encodeURIComponent(this.files[0].name),
  {{ method: 'PUT', body: this.files[0] }}).then(() => location.reload())">
<ul>{files}</ul>
"""


def connect() -> closing[sqlite3.Connection]:
    return closing(sqlite3.connect(DATABASE))


class Notes(BaseHTTPRequestHandler):
    def upload_path(self) -> Path:
        return UPLOADS / Path(unquote(self.path)).name

    def do_PUT(self) -> None:
        contents = self.rfile.read(int(self.headers.get("content-length", 0)))
        UPLOADS.mkdir(exist_ok=True)
        self.upload_path().write_bytes(contents)
        self.answer(201, b"")

    def do_GET(self) -> None:
        if self.path.startswith("/files/"):
            path = self.upload_path()
            found = path.is_file()
            self.answer(200 if found else 404, path.read_bytes() if found else b"", "application/octet-stream")
            return
        with connect() as db:
            rows = db.execute("select written, text from notes order by id desc").fetchall()
        notes = "".join(f"<li><small>{written}</small> {html.escape(text)}</li>\n" for written, text in rows)
        names = sorted(path.name for path in UPLOADS.glob("*"))
        files = "".join(f'<li><a href="/files/{quote(name)}">{html.escape(name)}</a></li>\n' for name in names)
        self.answer(200, PAGE.format(notes=notes, files=files).encode())

    def do_POST(self) -> None:
        length = int(self.headers.get("content-length", 0))
        form = parse_qs(self.rfile.read(length).decode())
        with connect() as db, db:
            db.execute("insert into notes (written, text) values (datetime(), ?)", form.get("text", [""]))
        self.send_response(303)
        self.send_header("location", "/")
        self.send_header("content-length", "0")
        self.end_headers()

    def answer(self, status: int, body: bytes, content_type: str = "text/html; charset=utf-8") -> None:
        self.send_response(status)
        self.send_header("content-type", content_type)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


DATABASE.parent.mkdir(parents=True, exist_ok=True)
with connect() as db:
    db.execute("create table if not exists notes (id integer primary key, written text, text text)")
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Notes).serve_forever()
