"""Deterministic SQLite: statements whose result depends on more than the data are rejected.

The error texts are responses, which are replicated state, and must not change.
"""

import json
import sqlite3
from collections.abc import Iterable, Sequence
from contextlib import closing
from functools import partial
from typing import Any, NoReturn

# Functions that depend on randomness, the clock, the SQLite version or the history of this process.
NONDETERMINISTIC = (
    "random randomblob current_date current_time current_timestamp total_changes load_extension sqlite_version "
    "sqlite_source_id sqlite_compileoption_get sqlite_compileoption_used fts3_tokenizer fts5_source_id"
).split()

# These read the clock or the local time zone only for certain arguments.
DATES = "date time datetime julianday unixepoch strftime timediff".split()
CLOCKS = {"now", "subsec", "subsecond", "localtime", "utc"}

# Statements that affect something outside the database, or the enclosing transaction.
ACTIONS = {getattr(sqlite3, "SQLITE_" + name): name for name in "ATTACH DETACH PRAGMA TRANSACTION SAVEPOINT".split()}
HARMLESS_PRAGMAS = {"table_list", "table_info", "table_xinfo", "index_list", "index_info", "foreign_key_list"}
HARMLESS_PRAGMAS |= {"page_size", "data_version"}  # SQLite's own modules, such as fts5, use these

# Tables that describe the file or the process.
INNER_TABLES = {"dbstat", "sqlite_stmt"}

# A limit on SQLite's virtual machine steps, so that an endless statement fails at the same point on every
# node.
MAX_STEPS = 10_000_000  # about a second
STEPS_AT_A_TIME = MAX_STEPS // 10

# A response is limited to 1 MiB. A cell that is too large to read would crash the application.
MAX_ANSWER_BYTES = 1024 * 1024
MAX_CELL_BYTES = 16 * MAX_ANSWER_BYTES

# Errors caused by the statement. All others, such as a full disk, are local to this node.
STATEMENT_ERRORS = {sqlite3.SQLITE_ERROR, sqlite3.SQLITE_TOOBIG, sqlite3.SQLITE_CONSTRAINT, sqlite3.SQLITE_MISMATCH}
STATEMENT_ERRORS |= {sqlite3.SQLITE_AUTH, sqlite3.SQLITE_RANGE, sqlite3.SQLITE_INTERRUPT, sqlite3.SQLITE_READONLY}


def is_statement_error(error: sqlite3.Error) -> bool:
    code = getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR)
    # Writing to the shadow tables of an fts5 index corrupts only that index.
    return code & 0xFF in STATEMENT_ERRORS or code == sqlite3.SQLITE_CORRUPT_VTAB


class Refused(Exception):
    """The statement is rejected on every node. The message is the reason."""


class Connection(sqlite3.Connection):
    """`guarded` executes statements from clients. `execute` is for the application's own statements."""

    def __init__(self, path: str, own_table: str) -> None:
        super().__init__(path, isolation_level=None, cached_statements=0)
        self.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_CELL_BYTES)
        self.closed_tables = {own_table, *INNER_TABLES}
        self.reason: str | None = None
        self.steps: int | None = None  # None unless a client's statement is running
        self.size = 0
        self.clean = sqlite3.connect(":memory:")
        known = {name for (name,) in self.execute("select name from pragma_function_list")}
        for name in known.intersection(NONDETERMINISTIC):
            self.create_function(name, -1, partial(self.refuse, f"{name} isn't the same on every node"))
        for name in known.intersection(DATES):
            self.create_function(name, -1, partial(self.date, name), deterministic=True)
        self.set_authorizer(self.authorize)
        self.set_progress_handler(self.count, STEPS_AT_A_TIME)

    def guarded(self, statements: Iterable[tuple[str, Sequence[Any]]]) -> list[Any]:
        """Executes statements and returns, for each, its rows by column name or its number of changes."""
        self.reason, self.steps, self.size = None, 0, 0
        try:
            return [self.run(sql, args) for sql, args in statements]
        except sqlite3.Error as error:
            if self.reason is None and not is_statement_error(error):
                raise
            raise Refused(self.reason or str(error)) from None
        except (sqlite3.Warning, ValueError, OverflowError, TypeError) as error:
            raise Refused(str(error)) from None
        finally:
            self.steps = None

    def run(self, sql: str, args: Sequence[Any]) -> Any:
        # A statement whose rows were not all read would prevent the next commit.
        with closing(self.cursor()) as cursor:
            return self.find(cursor.execute(sql, args))

    def find(self, found: sqlite3.Cursor) -> Any:
        if found.description is None:
            return {"changes": max(0, found.rowcount)}
        names = [column[0] for column in found.description]
        rows, size_of_names = [], len(json.dumps(names))
        for row in found:
            rows.append(dict(zip(names, row, strict=True)))
            self.size += size_of_names + sum(len(cell) for cell in row if isinstance(cell, (str, bytes)))
            if self.size > MAX_ANSWER_BYTES:
                raise Refused("it finds more than 1 MiB: ask for less")
        return rows

    def refuse(self, reason: str, *_: Any) -> NoReturn:
        self.reason = self.reason or reason
        raise Refused(reason)  # SQLite converts this to its own error

    def date(self, name: str, *args: Any) -> Any:
        time = args[1:] if name == "strftime" else args
        if not time or CLOCKS.intersection(str(arg).lower() for arg in args):
            self.refuse(f"{name} without a given time, or in a time zone, isn't the same on every node")
        return self.clean.execute(f"select {name}({','.join('?' * len(args))})", args).fetchone()[0]

    def authorize(
        self, action: int, first: str | None, second: str | None, database: str | None, _: str | None
    ) -> int:
        if self.steps is None:
            return sqlite3.SQLITE_OK
        closed = self.closed_tables.intersection((first, second))
        if action == sqlite3.SQLITE_ANALYZE:
            # A rollback leaves the statistics in memory, where they affect the order of rows until a restart.
            self.reason = "ANALYZE isn't possible here"
        elif closed:
            self.reason = f"{closed.pop()} is not for guests"
        elif database == "temp":
            self.reason = "temporary tables aren't possible here"  # they are lost at a restart
        elif action in ACTIONS and first not in HARMLESS_PRAGMAS:
            self.reason = f"{ACTIONS[action]} isn't possible here"
        return sqlite3.SQLITE_OK if self.reason is None else sqlite3.SQLITE_DENY

    def count(self) -> int:
        if self.steps is None:
            return 0
        self.steps += STEPS_AT_A_TIME
        if self.steps < MAX_STEPS:
            return 0
        self.reason = "it takes too long"
        return 1
