"""Refuses the statements that would end the adapter's transaction, or have an effect outside the replicated
state.
"""

import sqlite3

TRANSACTION = "a handler cannot begin, commit or roll back; raise AppError, or use a savepoint"

# These pragmas only describe the schema, or change the database within the transaction.
_PRAGMAS = {
    "application_id",
    "foreign_key_check",
    "foreign_key_list",
    "index_info",
    "index_list",
    "index_xinfo",
    "integrity_check",
    "quick_check",
    "table_info",
    "table_list",
    "table_xinfo",
    "user_version",
}

# SQLite's own modules, such as fts5, read these.
_READABLE_PRAGMAS = {"page_size", "data_version"}

_RESERVED_NAMES = {"paxosd", "paxosd_migrations"}
_STATISTICS = {"dbstat", "sqlite_stmt", "sqlite_dbpage"}

_OTHER_FILES = "attach, detach and vacuum are not replicated; keep all state in this database"

_REFUSED_ACTIONS = {
    sqlite3.SQLITE_TRANSACTION: TRANSACTION,
    sqlite3.SQLITE_ATTACH: _OTHER_FILES,
    sqlite3.SQLITE_DETACH: _OTHER_FILES,
    sqlite3.SQLITE_ANALYZE: 'analyze can change the order of rows on one node; choose an index with "indexed by"',
}


def refusal_of(action: int, first: str | None, second: str | None, database: str | None) -> str | None:
    """Returns why a handler may not take an action, given the arguments of SQLite's authorizer."""
    if action in _REFUSED_ACTIONS:
        return _REFUSED_ACTIONS[action]
    names = [(first or "").lower(), (second or "").lower()]
    if action == sqlite3.SQLITE_PRAGMA:
        is_permitted = names[0] in _PRAGMAS or (names[0] in _READABLE_PRAGMAS and second is None)
        return None if is_permitted else f"pragma {names[0]} is not replicated; set it in `configure`"
    # Each temporary object begins with a row in the temporary schema.
    if action == sqlite3.SQLITE_INSERT and database == "temp":
        return "a temporary table is lost at a restart; use an ordinary table"
    if _RESERVED_NAMES.intersection(names):
        return "the names paxosd and paxosd_migrations are reserved; choose another"
    if _STATISTICS.intersection(names):
        return "statistics of the file or the connection differ between nodes; query your own tables"
    return None
