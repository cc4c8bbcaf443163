"""Replaces SQL's clock with the request's time, and refuses the other functions that differ between nodes."""

import re
import sqlite3
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, NoReturn

_RANDOM = ("random", "randomblob")

_LOCAL = (
    "fts3_tokenizer",
    "fts5_source_id",
    "load_extension",
    "sqlite_compileoption_get",
    "sqlite_compileoption_used",
    "sqlite_source_id",
    "sqlite_version",
    "total_changes",
)

# Each keyword equals a date function without arguments.
_KEYWORDS = {"current_date": "date", "current_time": "time", "current_timestamp": "datetime"}

# The positions of the time values among the arguments of each date function.
_TIME_ARGUMENTS = {
    "date": (0,),
    "time": (0,),
    "datetime": (0,),
    "julianday": (0,),
    "unixepoch": (0,),
    "strftime": (1,),
    "timediff": (0, 1),
}

_DATE_CALL = rf"\b({'|'.join(_TIME_ARGUMENTS)})\s*\("
_STORED_DATE = re.compile(rf"(?is)create (unique )?index.*{_DATE_CALL}|create table(?>.*?\bas\s*\().*{_DATE_CALL}")

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def stores_dates(definition: str) -> bool:
    """Whether the definition may be that of an index or a generated column that calls a date function."""
    return _STORED_DATE.match(definition) is not None


class SqlFunctions:
    def __init__(self, db: sqlite3.Connection, refuse: Callable[[str], NoReturn]) -> None:
        # The time of the current request; 0 in a migration.
        self.time_ms = 0
        # An index entry that was computed from the current time could not be found again, which is corruption.
        self.has_stored_dates = False
        self._refuse = refuse
        # Another connection, which still has the built-in functions.
        self._builtins = sqlite3.connect(":memory:")
        for name in _RANDOM:
            db.create_function(name, -1, partial(self._refused, name, "use request.entry, or have the client send a random value"))
        for name in _LOCAL:
            db.create_function(name, -1, partial(self._refused, name, "call it in `configure`"))
        for keyword, name in _KEYWORDS.items():
            db.create_function(keyword, 0, partial(self._keyword, name))
        for name in _TIME_ARGUMENTS:
            db.create_function(name, -1, partial(self._date, name), deterministic=True)

    def _refused(self, name: str, remedy: str, *_: object) -> NoReturn:
        self._refuse(f"{name}() differs between nodes; {remedy}")

    def _now(self) -> str:
        if not self.time_ms:
            self._refuse("a migration has no current time; write a fixed date")
        return (_EPOCH + timedelta(milliseconds=self.time_ms)).isoformat(timespec="milliseconds")

    def _keyword(self, name: str) -> Any:
        return self._builtin(name, [self._now()])

    def _date(self, name: str, *given: object) -> Any:
        positions = _TIME_ARGUMENTS[name]
        values = [*given, "now"] if len(given) == positions[0] else [*given]
        for i, word in enumerate([_word_of(value) for value in values]):
            if i > positions[0] and word in ("localtime", "utc"):
                self._refuse(f"the modifier '{word}' depends on the node's time zone; add a fixed offset")
            if i not in positions or word not in ("now", "subsec", "subsecond"):
                continue
            if self.has_stored_dates:
                self._refuse("'now' is refused, because an index or a generated column uses a date function; use current_timestamp")
            values[i] = self._now()
            if word != "now" and name != "timediff":
                values.append("subsec")
        return self._builtin(name, values)

    def _builtin(self, name: str, values: list[object]) -> Any:
        return self._builtins.execute(f"select {name}({','.join('?' * len(values))})", values).fetchone()[0]

    def close(self) -> None:
        self._builtins.close()


def _word_of(value: object) -> str:
    """SQLite reads a blob as text, and either up to the first NUL."""
    text = value.decode("latin-1") if isinstance(value, bytes) else value
    return text.partition("\0")[0].lower() if isinstance(text, str) else ""
