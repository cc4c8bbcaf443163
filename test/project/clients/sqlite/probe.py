"""Like probe.ts: `python3 probe.py MIGRATIONS`."""

import gzip
import json
import os
import sqlite3
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

from paxosd_client import AppError, AppRequest, SqliteApp

abandoned: list[sqlite3.Cursor] = []


def configure(db: sqlite3.Connection) -> None:
    db.execute("pragma max_page_count = 1000")
    db.row_factory = sqlite3.Row


def recurse() -> str:
    return recurse() + "."


def handle(db: sqlite3.Connection, value: str, request: AppRequest) -> Any:
    step = json.loads(value)
    if "later" in step:
        request.later(json.dumps(step["later"]), request.time_ms + 1000)
    if "call" in step:
        request.call("pay", json.dumps(step["call"]))
    rows = []
    for sql in step.get("sql", []):
        try:
            rows = [list(row) for row in db.execute(sql)]
        except Exception:
            if "ignore" not in step:
                raise
    if "abandon" in step:
        abandoned.append(db.execute(step["abandon"]))
    if "meanwhile" in step:
        db.execute(step["meanwhile"])
    match step.get("end"):
        case "time-zone":
            return str(ZoneInfo("Europe/Pariss"))
        case "timestamp":
            return str(datetime.fromtimestamp(1.8e18, UTC))
        case "gzip":
            return gzip.decompress(b"plain text").decode()
        case "reject":
            raise AppError("rejected")
        case "throw":
            raise TypeError(f"a bug in process {os.getpid()}")
        case "number":
            return 7
        case "huge":
            return "x" * 2_000_000
        case "recurse":
            return recurse()
        case "overflow":
            return json.loads("[" * 10_000_000)
        case "missing-file":
            return Path("missing-file").read_text()
    return json.dumps(rows, separators=(",", ":"))


SqliteApp(migrations=json.loads(sys.argv[1]), handle=handle, read=handle, later=handle, configure=configure).run()
