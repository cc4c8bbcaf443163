"""Statement-based replication of SQLite: each value is SQL, which every node executes on its own database.

`SqliteApp` makes each value atomic and deterministic. This program adds the limits that SQL from clients needs.
"""

import json
import sqlite3
from typing import Any

from paxosd_client import MAX_VALUE_COST, AppError, AppRequest, SqliteApp, value_cost

# A limit on SQLite's virtual machine steps, so that an endless statement fails at the same point on every node.
MAX_STEPS = 10_000_000  # about a second
STEPS_AT_A_TIME = MAX_STEPS // 10

# A cell that is too large to read would crash the application.
MAX_CELL_BYTES = 16 * MAX_VALUE_COST

TOO_LARGE = "it finds more than 1 MiB: ask for less"


def configure(db: sqlite3.Connection) -> None:
    db.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_CELL_BYTES)


def execute(db: sqlite3.Connection, value: str, request: AppRequest) -> str:
    """Executes `SQL`, `["SQL", ARGUMENT, …]` or a list of those, and returns the results as JSON."""
    try:
        given: Any = json.loads(value) if value.lstrip().startswith("[") else [value]
        is_list = isinstance(given[0], list)
        statements = [(str(sql), args) for sql, *args in (given if is_list else [given])]
    except (ValueError, LookupError, TypeError, RecursionError):
        raise AppError('say SQL, or ["SQL", ARGUMENT, ...], or a list of such') from None
    budget = Budget()
    db.set_progress_handler(budget.count_steps, STEPS_AT_A_TIME)
    try:
        found = [run(db, sql, args, budget) for sql, args in statements]
        answer = json.dumps(found if is_list else found[0], ensure_ascii=False, allow_nan=False, default=bytes.hex)
    except (sqlite3.Error, ValueError, OverflowError) as error:
        # If the error depends on this node, as with a full disk, the adapter exits instead of responding.
        raise AppError("it takes too long" if budget.steps >= MAX_STEPS else error) from None
    if value_cost(answer) > MAX_VALUE_COST:
        raise AppError(TOO_LARGE)
    return answer


class Budget:
    """The work and the memory that the statements of one value have used."""

    steps = 0
    size = 0

    def count_steps(self) -> bool:
        self.steps += STEPS_AT_A_TIME
        return self.steps >= MAX_STEPS


def run(db: sqlite3.Connection, sql: str, args: list[Any], budget: Budget) -> Any:
    """Returns a statement's rows by column name, or its number of changes."""
    cursor = db.execute(sql, args)
    if cursor.description is None:
        return {"changes": max(0, cursor.rowcount)}
    names = [column[0] for column in cursor.description]
    size_of_names = len(json.dumps(names))
    rows = []
    for row in cursor:
        rows.append(dict(zip(names, row, strict=True)))
        budget.size += size_of_names + sum(len(cell) for cell in row if isinstance(cell, (str, bytes)))
        if budget.size > MAX_VALUE_COST:
            raise AppError(TOO_LARGE)
    return rows


# The clients create the tables.
app = SqliteApp(migrations=[], handle=execute, read=execute, configure=configure)

if __name__ == "__main__":
    app.run()
