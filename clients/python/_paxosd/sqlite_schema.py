"""Compares the schema of an adopted database with the one that the first migration creates."""

import json
import re
from collections.abc import Iterator

from .sqlite_connection import Guard

# The definition of each object, by its type and name, as in `table words`.
type Schema = dict[str, str]

# Omits the tables of the token, of SQLite itself, and of the modules of virtual tables.
_OBJECTS = """select json_array(type || ' ' || lower(name), sql) from sqlite_schema
    where name not glob 'sqlite_*' and lower(tbl_name) not in ('paxosd', 'paxosd_token')
    and tbl_name not in (select name from pragma_table_list where type = 'shadow') order by rowid"""

_TOKEN = re.compile(r"""(?s)--[^\n]*|/\*.*?(?:\*/|\Z)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|[\w$]+|\S""")


def schema_of(guard: Guard) -> Schema:
    return dict(json.loads(row) for row in guard.values(_OBJECTS))


def differences(existing: Schema, created: Schema) -> Iterator[str]:
    """Describes each difference, other than in white space, comments, case and the quoting of names."""
    for name in existing | created:
        if name not in existing:
            yield f"the database lacks the {name}"
        elif name not in created:
            yield f"migration 1 does not create the {name}, which is <{_one_line(existing[name])}>"
        elif _normalize(existing[name]) != _normalize(created[name]):
            found = _one_line(existing[name])
            expected = _one_line(created[name])
            yield f"the {name} is <{found}> in the database, but <{expected}> in migration 1"


def _normalize(sql: str) -> list[str]:
    return [_normalize_token(token) for token in _TOKEN.findall(sql) if not token.startswith(("--", "/*"))]


def _normalize_token(token: str) -> str:
    if token.startswith("'"):
        return token
    return (token[1:-1] if token[0] in '"`[' else token).lower()


def _one_line(sql: str) -> str:
    return re.sub(r"\s*\n\s*", " ", sql)
