"""Continues the database of 1.1.0's `examples/sqlite`, with the same token and responses: `token_store.py FILE`."""

import json
import sqlite3
import sys
from contextlib import closing

from paxosd_client import AppRequest, Database, run_app

db = sqlite3.connect(sys.argv[1])


def execute(sql: str, request: AppRequest) -> str:
    cursor = db.execute(sql)
    return json.dumps({"changes": max(0, cursor.rowcount)} if cursor.description is None else cursor.fetchall())


def save(path: str) -> None:
    db.execute("vacuum into ?", (path,))


def load(path: str) -> None:
    with closing(sqlite3.connect(path)) as saved:
        saved.backup(db)


database = Database(
    token=lambda: db.execute("select token from paxosd_token").fetchone()[0],
    store=lambda token: db.execute("replace into paxosd_token values (1, ?)", (token,)),
    commit=db.commit,
)
run_app(execute, read=execute, save=save, load=load, database=database)
